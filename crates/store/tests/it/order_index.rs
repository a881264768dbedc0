//! The order index: which tables get it, how it is recognised, and which statements read it.

use consign_core::finding::Severity;
use consign_core::ports::{OutboxStore, StoreError};
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping, Statuses};
use consign_store::outbox::order_index::exclusive_order_finding;
use consign_store::{Outbox, PayloadColumn, Rebuilds, Schema};

use crate::mysql::server::{claim, ids, request};
use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_server!(
    a_migration_adds_the_index_to_a_filled_table_online,
    a_similar_index_does_not_count,
    the_index_is_not_enough_without_a_unique_sequence_from_the_database,
);
on!(mysql, mariadb:
    the_earlier_definition_counts_and_the_suggested_statement_replaces_it,
);
// On MySQL, the claim's hint overrides its IGNORE INDEX.
on!(mariadb: a_competing_relay_continues_after_the_index_is_dropped);
on!(postgres:
    a_migration_replaces_the_index_of_an_interrupted_build,
    the_statistics_do_not_change_which_index_a_statement_reads,
    the_listing_shows_that_the_leader_settles_by_sequence,
    a_cached_sequence_is_reported_until_the_suggested_statement_has_run,
);

const KEEPS_ORDER: &str = "keeps the order";
const LACKS_INDEX: &str = "lacks the order index";
const UNSUPPORTED: &str = "needs a table with";

async fn migrate(site: &Site) {
    let schema = Schema::new(site.database().await).with_exclusive();
    schema.with_outbox(OutboxMapping::default(), PayloadColumn::Json).apply().await.unwrap();
}

async fn new_exclusive_outbox(place: Place) -> (Site, Outbox) {
    let site = Site::empty(place).await;
    migrate(&site).await;
    let outbox = site.outbox().await;
    assert_reported(&outbox, KEEPS_ORDER).await;
    (site, outbox)
}

/// Asserts that `doctor` reports `part`, with the severity of that text. Returns the fix.
async fn assert_reported(outbox: &Outbox, part: &str) -> String {
    let finding = exclusive_order_finding(outbox).await.unwrap().expect("the table exists");
    let severity = match part {
        KEEPS_ORDER => Severity::Fine,
        LACKS_INDEX | UNSUPPORTED => Severity::Error,
        _ => Severity::Warning,
    };
    assert!(finding.severity == severity && finding.text.contains(part), "{finding:?}");
    finding.fix
}

async fn the_earlier_definition_counts_and_the_suggested_statement_replaces_it(place: Place) {
    let (site, outbox) = new_exclusive_outbox(place).await;
    site.run("ALTER TABLE outbox_event DROP KEY idx_order, ADD KEY idx_order (status, sequence)").await;

    let fix = assert_reported(&outbox, "lacks available_at").await;
    site.run(&fix[fix.find("ALTER TABLE").unwrap()..]).await;

    assert_reported(&outbox, KEEPS_ORDER).await;
}

async fn a_competing_relay_continues_after_the_index_is_dropped(place: Place) {
    let (site, outbox) = new_exclusive_outbox(place).await;
    site.insert_all(&["a", "b"]).await;
    assert_eq!(ids(&claim(&outbox, 1).await), ["a"]);

    site.run("ALTER TABLE outbox_event DROP KEY idx_order").await;

    assert!(matches!(outbox.claim(request(1)).await, Err(StoreError::Schema(_))));
    assert_eq!(ids(&claim(&outbox, 1).await), ["b"]);
}

async fn a_migration_adds_the_index_to_a_filled_table_online(place: Place) {
    let site = Site::empty(place).await;
    let mut mapping = OutboxMapping::new(Identifier::table("events").unwrap())
        .with_statuses(Statuses::new([("NEW", "not sent (yet)")]).unwrap());
    for (standard, actual) in [("sequence", "Position"), ("status", "State")] {
        mapping = mapping.with_column(standard, Identifier::column(actual).unwrap()).unwrap();
    }
    let database = site.database().await;
    let schema = Schema::new(database.clone()).with_outbox(mapping.clone(), PayloadColumn::Json);
    schema.apply().await.unwrap();
    let outbox = Outbox::new(database, mapping, "relay-test");

    site.run("INSERT INTO events (event_id, event_type, payload) VALUES ('a', 'T', '{}')").await;
    assert!(assert_reported(&outbox, LACKS_INDEX).await.contains("consign migrate"));
    let schema = schema.with_exclusive();

    let statements = schema.apply_with(Rebuilds::Refused).await.unwrap();

    let online = if place == Place::POSTGRES { "CONCURRENTLY" } else { "LOCK = NONE" };
    assert!(matches!(&statements[..], [only] if only.contains(online)), "{statements:?}");
    assert_reported(&outbox, KEEPS_ORDER).await;
    assert_eq!(schema.plan().await.unwrap(), Vec::<String>::new());
}

async fn a_migration_replaces_the_index_of_an_interrupted_build(place: Place) {
    let (site, outbox) = new_exclusive_outbox(place).await;
    site.insert_all(&["a"]).await;
    site.run("UPDATE pg_index SET indisvalid = FALSE WHERE indexrelid = 'outbox_event_expr_available_at_idx'::regclass").await;
    assert_reported(&outbox, LACKS_INDEX).await;

    migrate(&site).await;

    assert_reported(&outbox, KEEPS_ORDER).await;
    let invalid = "SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid";
    assert_eq!(site.lines(invalid).await, [""; 0]);
}

async fn a_similar_index_does_not_count(place: Place) {
    let (site, outbox) = new_exclusive_outbox(place).await;
    let changes = if place == Place::POSTGRES {
        [
            "DROP INDEX outbox_event_expr_available_at_idx;
             CREATE INDEX ON outbox_event (sequence) WHERE (status = 'NEW') IS TRUE",
            "CREATE INDEX ON outbox_event ((sequence + 0)) WHERE (status = 'DEAD') IS TRUE",
            "CREATE INDEX ON outbox_event (available_at, (sequence + 0)) WHERE (status = 'NEW') IS TRUE",
        ]
    } else {
        [
            "ALTER TABLE outbox_event ALTER INDEX idx_order /*M! IGNORED */ /*!80000 INVISIBLE */",
            "ALTER TABLE outbox_event DROP KEY idx_order, ADD KEY idx_order (sequence, status)",
            "ALTER TABLE outbox_event DROP KEY idx_order, ADD KEY idx_order (status(2), sequence)",
        ]
    };

    for change in changes {
        site.run(change).await;
        assert_reported(&outbox, LACKS_INDEX).await;
    }

    migrate(&site).await;
    assert_reported(&outbox, KEEPS_ORDER).await;
}

async fn the_index_is_not_enough_without_a_unique_sequence_from_the_database(place: Place) {
    let changes = if place == Place::POSTGRES {
        ["ALTER sequence DROP IDENTITY", "DROP CONSTRAINT outbox_event_sequence_key"]
    } else {
        ["MODIFY sequence BIGINT NOT NULL", "DROP KEY idx_sequence, ADD KEY (sequence)"]
    };
    for change in changes {
        let (site, outbox) = new_exclusive_outbox(place).await;

        site.run(&format!("ALTER TABLE outbox_event {change}")).await;

        assert_reported(&outbox, UNSUPPORTED).await;
    }
}

async fn the_statistics_do_not_change_which_index_a_statement_reads(place: Place) {
    const BACKLOG: &str = "INSERT INTO outbox_event (event_id, event_type, payload)
        SELECT gen_random_uuid(), 'T', '{}' FROM generate_series(1, 3000)";
    const ORDER_INDEX: &str = "outbox_event_expr_available_at_idx";
    const PENDING_INDEX: &str = "outbox_event_status_available_at_event_id_idx";
    let (site, outbox) = new_exclusive_outbox(place).await;
    site.run("ALTER TABLE outbox_event SET (autovacuum_enabled = off)").await;
    let statements = outbox.statements(&MarkerMapping::default(), &[]).await.unwrap();
    let analyze = "ANALYZE outbox_event";

    for change in [BACKLOG, analyze, "UPDATE outbox_event SET status = 'SENT'", analyze, BACKLOG, analyze] {
        site.run(change).await;
        for (name, index) in [("sequence_horizon", ORDER_INDEX), ("claim_select", PENDING_INDEX)] {
            // These are the settings of a relay's transactions.
            let explain = format!(
                "SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; EXPLAIN {}",
                statements[name].sql.replace("$1", "100")
            );
            let plan = site.lines(&explain).await.join("\n");
            assert!(plan.contains(index) && !plan.contains("Sort"), "{name} after {change}: {plan}");
        }
    }
}

async fn the_listing_shows_that_the_leader_settles_by_sequence(place: Place) {
    let (_site, outbox) = new_exclusive_outbox(place).await;

    let statements = outbox.statements(&MarkerMapping::default(), &[]).await.unwrap();

    for name in ["leader_sent", "leader_delete"] {
        let sql = &statements[name].sql;
        assert!(sql.contains(r#""sequence" = ANY"#), "{name}: {sql}");
    }
}

async fn a_cached_sequence_is_reported_until_the_suggested_statement_has_run(place: Place) {
    let (site, outbox) = new_exclusive_outbox(place).await;
    site.run("ALTER TABLE outbox_event ALTER sequence SET CACHE 20").await;

    let finding = exclusive_order_finding(&outbox).await.unwrap().unwrap();

    assert!(finding.severity == Severity::Warning && finding.text.contains("CACHE 20"), "{finding:?}");
    let ordered = site.outbox().await.ordered(BLOCK).ordered_findings().await.unwrap();
    assert!(ordered.contains(&finding), "{ordered:?}");
    site.run(&finding.fix).await;
    assert_reported(&outbox, KEEPS_ORDER).await;
}
