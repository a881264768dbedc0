//! Migrations of existing tables, as applications and their ORMs create them.

use consign_conformance::store::request::{claim, settle};
use consign_conformance::store::settlement::sent;
use consign_core::finding::Severity;
use consign_core::settle::Settled;
use consign_store::Rebuilds;
use consign_store::ids::IdSettings;
use consign_store::mapping::{Identifier, OutboxMapping, Statuses};
use consign_store::postgres::{Database, Outbox, PayloadColumn, Schema};
use consign_testkit::postgres::TestDatabase;

use super::server::{CONTRACT, open, options};
use crate::ordered::BLOCK;
use crate::site::{Place, in_parallel};

on!(postgres:
    existing_tables_are_migrated_checked_and_relayed,
    wrong_names_and_missing_labels_are_explained,
    migrations_through_a_pooler_replace_an_invalid_index_and_leave_no_state,
);

/// Each table, its mapping as `standard=actual`, how `migrate` builds the index, and the remaining findings.
const TABLES: [(&str, &str, &str, &[&str]); 5] = [
    (
        r#"CREATE TYPE "State" AS ENUM ('PENDING', 'SENDING', 'SENT', 'DEAD', 'DISCARDED');
        CREATE TABLE "Prisma" (aggregate_id UUID, id UUID PRIMARY KEY DEFAULT gen_random_uuid(), "eventType" TEXT DEFAULT 'T', payload JSONB DEFAULT '{}',
        status "State" DEFAULT 'PENDING', "createdAt" TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP)"#,
        "outbox_event=Prisma event_id=id event_type=eventType created_at=createdAt NEW=PENDING",
        "CREATE INDEX CONCURRENTLY",
        &["outbox-payload-json"],
    ),
    (
        r#"CREATE SCHEMA "Shop"; CREATE TABLE "Shop"."EfCore" (aggregate_id TEXT, "Id" BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        "Type" TEXT DEFAULT 'T', "Payload" BYTEA DEFAULT '{}', "Status" INT DEFAULT 0)"#,
        "outbox_event=Shop.EfCore event_id=Id event_type=Type payload=Payload status=Status NEW=0 SENDING=1 SENT=2 DEAD=3 DISCARDED=4",
        "CREATE INDEX CONCURRENTLY",
        &[],
    ),
    (
        "CREATE DOMAIN word AS VARCHAR(40); CREATE DOMAIN short AS word; CREATE DOMAIN document AS JSON;
        CREATE TABLE partial (event_id short PRIMARY KEY DEFAULT 'e', event_type word DEFAULT 'T', payload document DEFAULT '{}',
        status word DEFAULT 'NEW', available_at TIMESTAMPTZ DEFAULT now());
        CREATE INDEX ON partial (available_at, event_id) WHERE status IN ('NEW', 'SENDING')",
        "outbox_event=partial",
        "",
        &["outbox-index"],
    ),
    (
        "CREATE TABLE unrelated (event_id TEXT PRIMARY KEY DEFAULT 'e', event_type TEXT DEFAULT 'T', payload TEXT DEFAULT '{}',
        status TEXT DEFAULT 'NEW', available_at TIMESTAMP DEFAULT now());
        CREATE INDEX ON unrelated (available_at, event_id) WHERE status = 'DEAD';
        CREATE INDEX ON unrelated (status, available_at DESC, event_id)",
        "outbox_event=unrelated",
        "CREATE INDEX CONCURRENTLY",
        &[],
    ),
    (
        "CREATE TABLE parted (event_id UUID DEFAULT gen_random_uuid(), event_type TEXT DEFAULT 'T', payload JSON DEFAULT '{}',
        status TEXT DEFAULT 'NEW', created_at TIMESTAMPTZ DEFAULT now(), PRIMARY KEY (event_id, created_at)) PARTITION BY RANGE (created_at);
        CREATE TABLE earlier PARTITION OF parted FOR VALUES FROM (MINVALUE) TO ('2020-01-01'); CREATE TABLE rest PARTITION OF parted DEFAULT",
        "outbox_event=parted",
        "CREATE INDEX ON",
        &["outbox-key"],
    ),
];

fn mapping(pairs: &str) -> OutboxMapping {
    let mut pairs = pairs.split(' ').map(|pair| pair.split_once('=').unwrap());
    let table = OutboxMapping::new(Identifier::table(pairs.next().unwrap().1).unwrap());
    let (statuses, columns): (Vec<_>, Vec<_>) =
        pairs.partition(|(name, _)| name.starts_with(char::is_uppercase));
    let rename = |table: OutboxMapping, (name, actual)| {
        table.with_column(name, Identifier::column(actual).unwrap()).unwrap()
    };
    let ids = IdSettings { prefix: Some("shop-".into()), ..IdSettings::default() };
    columns.into_iter().fold(table, rename).with_statuses(Statuses::new(statuses).unwrap()).with_ids(ids)
}

fn stores(database: &Database, pairs: &str) -> (Schema, Outbox) {
    let schema = Schema::new(database.clone()).with_outbox(mapping(pairs), PayloadColumn::Json);
    (schema, Outbox::new(database.clone(), mapping(pairs), "relay-test"))
}

async fn existing_tables_are_migrated_checked_and_relayed(_: Place) {
    let site = TestDatabase::new().await;
    let database = open(&site);
    for (create, pairs, index, codes) in TABLES {
        let (schema, outbox) = stores(&database, pairs);
        let table = outbox.mapping().table().quoted('"');
        site.run(&format!("{create}; INSERT INTO {table} DEFAULT VALUES")).await;

        let online = schema.apply_with(Rebuilds::Refused).await;

        assert_eq!(online.is_err(), create.contains("PARTITION"), "{pairs}: {online:?}");
        let ran = [online.unwrap_or_default(), schema.apply().await.unwrap()].concat().join("\n");
        let built = ran.lines().find(|line| line.contains("INDEX") && line.contains("available_at"));
        assert!(built.map_or(index.is_empty(), |line| !index.is_empty() && line.starts_with(index)), "{ran}");
        assert_eq!(schema.plan().await, Ok(vec![]));
        let mut found = outbox.findings().await.unwrap();
        found.retain(|finding| finding.severity != Severity::Fine);
        assert_eq!(found.iter().map(|finding| finding.code).collect::<Vec<_>>(), codes, "{found:#?}");
        schema.with_order().apply().await.unwrap();
        let ordered = outbox.clone().ordered(BLOCK).ordered_findings().await.unwrap();
        assert!(
            ordered.iter().all(|it| it.severity == Severity::Fine || it.code == "outbox-order-sequence"),
            "{ordered:#?}"
        );
        let settlements = claim(&outbox, 5).await.claims.into_iter().map(sent).collect();
        assert_eq!(settle(&outbox, settlements).await, [Settled::Applied], "{pairs}");
    }
}

async fn wrong_names_and_missing_labels_are_explained(_: Place) {
    let site = TestDatabase::new().await;
    let database = open(&site);
    let (create, pairs, ..) = TABLES[0];
    site.run(create).await;
    stores(&database, pairs).0.apply().await.unwrap();
    for (right, wrong, explanation) in [
        ("Prisma", "prisma", r#"write table = "Prisma""#),
        ("createdAt", "createdat", r#"write "createdAt" in the config"#),
        ("Prisma", &"a".repeat(64), "at most 63 bytes"),
    ] {
        let (schema, outbox) = stores(&database, &pairs.replace(right, wrong));
        for error in [schema.plan().await.unwrap_err(), outbox.shape().await.unwrap_err()] {
            assert!(error.to_string().contains(explanation), "{error}");
        }
    }
    let (_, outbox) = stores(&database, &pairs.replace("PENDING", "pending"));

    let error = outbox.shape().await.unwrap_err().to_string();

    site.run(&error[error.find("ALTER TYPE").expect(&error)..]).await;
    outbox.shape().await.unwrap();
}

async fn migrations_through_a_pooler_replace_an_invalid_index_and_leave_no_state(_: Place) {
    let site = TestDatabase::new().await;
    site.run(&format!(
            "CREATE SCHEMA shop; SET LOCAL search_path = shop; {CONTRACT}; INSERT INTO outbox_event (event_id) VALUES ('e');
             UPDATE pg_index SET indisvalid = FALSE WHERE indexrelid = 'idx_pending'::regclass"
        ))
        .await;
    let schema = |name: &str| {
        let mut options = options(site.pooled_url());
        options.pooled = true;
        options.schema = Some(name.into());
        stores(&Database::open(&options).unwrap(), "outbox_event=outbox_event").0
    };
    let plan = schema("shop").plan().await.unwrap();

    let migrate = |schema: Schema| async move { schema.apply_with(Rebuilds::Refused).await.unwrap() };
    let ran = in_parallel([schema("shop"), schema("shop")].map(migrate)).await;

    assert_eq!(ran.concat(), plan);
    assert!(plan.contains(&"DROP INDEX CONCURRENTLY shop.idx_pending".into()), "{plan:#?}");
    // A printed plan needs no settings in the session that runs it.
    for statement in schema("New").plan().await.unwrap() {
        site.run(&statement).await;
    }
    assert_eq!((schema("shop").plan().await, schema("New").plan().await), (Ok(vec![]), Ok(vec![])));
    let leftovers =
        "SELECT (SELECT COUNT(*) FROM pg_tables WHERE schemaname = 'public') + COUNT(*) FROM pg_locks
            JOIN pg_database ON oid = database WHERE datname = current_database() AND locktype = 'advisory'";
    assert_eq!(site.number(leftovers).await, 0);
}
