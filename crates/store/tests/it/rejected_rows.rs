//! A row or delivery that the database permanently rejects does not block the others.

use std::time::Duration;

use consign_conformance::store::request::sweeping;
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::OutboxStore;
use consign_core::settle::{Settled, Swept};
use consign_store::PayloadColumn;

use crate::deliveries::{award, first_step, process, refused};
use crate::findings::errors;
use crate::mysql::server::{claim, ids, released, settle};
use crate::site::{Place, Site};

on_every_database!(
    an_extra_unique_key_fails_only_one_delivery_of_a_batch,
    a_loose_collation_fails_only_one_delivery_of_a_batch,
    an_extra_unique_key_on_the_progress_table_fails_only_one_delivery,
    keys_that_would_reject_deliveries_are_errors_and_the_fix_works,
    rows_that_cannot_be_claimed_do_not_block_the_others,
    rows_that_cannot_be_swept_do_not_block_the_others,
);

/// Processes `batch`, and asserts that only its second delivery fails, with `cause` in the reason.
pub async fn assert_second_fails(
    site: &Site,
    batch: &[Operation],
    cause: &str,
) -> Vec<Result<Processed, ProcessError>> {
    let results = process(site.inbox().await, batch.to_vec()).await;
    let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
    assert!(reason.contains(cause), "{reason}");
    results
}

async fn an_extra_unique_key_fails_only_one_delivery_of_a_batch(place: Place) {
    let keys = match place {
        // The second name contains characters that servers use to quote and qualify names.
        Place::Server(_) | Place::Postgres => [("uq_event", "event_id"), ("odd.na'me", "event_id")],
        // The second index shares a column with the markers' own key, and SQLite's error names that column.
        Place::File => [("uq", "event_id"), ("uq", "business_key")],
    };
    for (name, column) in keys {
        let site = Site::migrated(place).await;
        let quote = if place == Place::Postgres { '"' } else { '`' };
        site.run(&format!("CREATE UNIQUE INDEX {quote}{name}{quote} ON consumed_operation ({column})")).await;
        for earlier in [award("sms", "order:2", "e2"), award("points", "order:0", "e0")] {
            assert_eq!(process(site.inbox().await, vec![earlier]).await, [Ok(Processed::Applied)]);
        }
        // The fourth is a true duplicate, so the batch has both kinds of key violation.
        let batch =
            [1, 2, 3, 0, 4].map(|order| award("points", &format!("order:{order}"), &format!("e{order}")));

        let results =
            assert_second_fails(&site, &batch, if place == Place::File { column } else { name }).await;

        assert_eq!(results[3], Ok(Processed::Duplicate));
        let applied = "SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = 'points'";
        assert_eq!(site.number(applied).await, 4);
    }
}

async fn a_loose_collation_fails_only_one_delivery_of_a_batch(place: Place) {
    let site = Site::migrated(place).await;
    site.run(match place {
        Place::Server(_) => "ALTER TABLE consumed_operation MODIFY business_key VARCHAR(128) COLLATE utf8mb4_general_ci NOT NULL",
        Place::File => crate::markers::IGNORE_CASE_ON_SQLITE,
        Place::Postgres => "CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
            ALTER TABLE consumed_operation ALTER business_key TYPE TEXT COLLATE nocase",
    })
    .await;
    process(site.inbox().await, vec![award("points", "order:a", "e1")]).await;
    let batch = ["order:1", "order:A", "order:2"].map(|key| award("points", key, "e"));

    assert_second_fails(&site, &batch, "collation").await;
}

async fn an_extra_unique_key_on_the_progress_table_fails_only_one_delivery(place: Place) {
    let site = Site::migrated(place).await;
    site.run("CREATE UNIQUE INDEX uq_aggregate ON consign_progress (aggregate)").await;
    process(site.inbox().await, vec![first_step(award("sms", "a", "e"), "order:2")]).await;
    let batch = ["order:1", "order:2", "order:3"].map(|key| first_step(award("points", key, "e"), key));

    assert_second_fails(&site, &batch, if place == Place::File { "aggregate" } else { "uq_aggregate" }).await;
}

async fn keys_that_would_reject_deliveries_are_errors_and_the_fix_works(place: Place) {
    let alter = |change: &str| format!("ALTER TABLE consumed_operation {change}");
    let keys = match place {
        Place::Server(_) => vec![
            (alter("ADD UNIQUE KEY uq_event (event_id)"), "uq_event"),
            (alter("ADD UNIQUE KEY `odd``name` (event_id(7), amount)"), "odd`name"),
            (alter("DROP PRIMARY KEY, ADD PRIMARY KEY (consumer_name, business_key(10))"), "business_key"),
            (alter("ADD UNIQUE KEY short (business_key(20), consumer_name)"), "short"),
        ],
        Place::Postgres | Place::File => {
            let named = if place == Place::File { "event_id" } else { "odd\"name" };
            vec![(r#"CREATE UNIQUE INDEX "odd""name" ON consumed_operation (event_id)"#.into(), named)]
        }
    };
    for (key, named) in keys {
        let site = Site::migrated(place).await;
        site.run(&key).await;

        let found = errors(site.inbox().await.findings().await);

        let [finding] = &found[..] else { panic!("{key}: {found:#?}") };
        assert!(finding.code == "marker-key" && finding.text.contains(named), "{key}: {finding:#?}");
        site.run(&finding.fix).await;
        assert_eq!(errors(site.inbox().await.findings().await), [], "{key}");
    }
}

/// Returns the statements that each make the database reject updates of outbox rows: a constraint that requires
/// `check`, and triggers that fire if `condition` holds.
fn rejections(place: Place, check: &str, condition: &str) -> Vec<String> {
    let trigger = format!("CREATE TRIGGER frozen BEFORE UPDATE ON outbox_event WHEN {condition}");
    match place {
        Place::Server(_) => vec![format!("ALTER TABLE outbox_event ADD CHECK ({check})")],
        Place::File => ["ABORT", "ROLLBACK"]
            .map(|how| format!("{trigger} BEGIN SELECT RAISE({how}, 'frozen'); END"))
            .into(),
        // The trigger fails with a schema error, which only some rows cause.
        Place::Postgres => vec![format!("ALTER TABLE outbox_event ADD CHECK ({check})"), format!(
            "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN DELETE FROM missing; END';
             CREATE TRIGGER frozen BEFORE UPDATE ON outbox_event FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION fail()"
        )],
    }
}

/// Creates an outbox with these due events, then runs `rejection`.
async fn rejecting(place: Place, ids: &[&str], rejection: &str) -> Site {
    let site = match place {
        Place::Server(_) | Place::Postgres => Site::contract(place).await,
        Place::File => Site::ordered(place, PayloadColumn::LongBlob).await,
    };
    site.insert_all(ids).await;
    site.run(rejection).await;
    site
}

/// Six rejected rows at the head of the queue are more than one claim takes.
async fn rows_that_cannot_be_claimed_do_not_block_the_others(place: Place) {
    const TRIGGER: &str = "CREATE TRIGGER frozen BEFORE UPDATE ON outbox_event FOR EACH ROW IF OLD.event_id < 'b' THEN \
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'this event is frozen'; END IF";
    // A claim increments `attempts`.
    let rejections = rejections(place, "event_id >= 'b' OR attempts = 0", "OLD.event_id < 'b'");
    for rejection in rejections.into_iter().chain(matches!(place, Place::Server(_)).then(|| TRIGGER.into())) {
        let site =
            rejecting(place, &["a1", "a2", "a3", "a4", "a5", "a6", "b1", "b2", "b3"], &rejection).await;
        let outbox = site.outbox().await;

        let first = claim(&outbox, 2).await;
        let second = claim(&outbox, 2).await;

        assert_eq!([ids(&first), ids(&second)].concat(), ["b1", "b2", "b3"], "{rejection}");
        assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW'").await, 6);
        assert_eq!(settle(&outbox, released(first.claims)).await, [Settled::Applied; 2]);
    }
}

async fn rows_that_cannot_be_swept_do_not_block_the_others(place: Place) {
    let condition = "OLD.event_id < 'b' AND OLD.status = 'SENDING' AND NEW.status = 'NEW'";
    for rejection in rejections(place, "event_id >= 'b' OR status <> 'NEW' OR attempts = 0", condition) {
        let site = rejecting(place, &["a1", "a2", "a3", "b1", "b2"], &rejection).await;
        let outbox = site.outbox().await;
        assert_eq!(claim(&outbox, 5).await.claims.len(), 5);
        site.update(&format!("locked_until = {}", site.at(-1000))).await;

        let swept = outbox.sweep(sweeping(2, Duration::ZERO)).await;

        assert_eq!(swept, Ok(Swept { returned: 2, dead: 0 }), "{rejection}");
        let returned = "SELECT event_id FROM outbox_event WHERE status = 'NEW' ORDER BY 1";
        assert_eq!(site.lines(returned).await, ["b1", "b2"]);
        assert_eq!(outbox.sweep(sweeping(2, Duration::ZERO)).await, Ok(Swept::default()));
    }
}
