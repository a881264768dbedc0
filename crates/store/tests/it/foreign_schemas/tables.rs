//! Existing outbox tables: every row is sent, counted or reported, and the suggested fixes work.

use std::time::Duration;

use consign_core::event::EventId;
use consign_core::finding::{Finding, Severity};
use consign_core::ports::OutboxStore;
use consign_store::mapping::{OutboxMapping, Statuses};
use consign_store::record::{Audit, DeadFilter};
use consign_store::retention::Retention;
use consign_store::status::{UNTAKEN_MAX, UntakenRows};
use consign_store::{Outbox, PayloadColumn, Schema};

use crate::mysql::server::request;
use crate::site::{Place, Site};

on_every_database!(
    rows_with_an_unknown_status_are_reported_until_it_is_mapped,
    unclaimable_rows_are_reported_and_the_fix_works,
    operator_commands_work_with_mapped_statuses,
    missing_columns_are_added,
    a_table_with_other_column_names_is_mapped_not_extended,
);
on!(sqlite: the_count_of_unclaimable_rows_is_capped);

async fn outbox(site: &Site, words: &[(&str, &str)]) -> Outbox {
    let statuses = Statuses::new(words.iter().copied()).expect("valid statuses");
    Outbox::new(site.database().await, OutboxMapping::default().with_statuses(statuses), "relay-test")
}

async fn untaken(outbox: &Outbox) -> Vec<UntakenRows> {
    outbox.status().await.expect("a status").untaken
}

async fn named(outbox: &Outbox) -> Vec<Finding> {
    let mut findings = outbox.faults().await.expect("findings");
    findings.retain(|finding| finding.code != "outbox-claim-plan");
    findings
}

async fn claimed(outbox: &Outbox) -> Vec<String> {
    let claimed = outbox.claim(request(100)).await.expect("a claim");
    let mut ids: Vec<_> = claimed.claims.iter().map(|claim| claim.event().id.as_str().to_owned()).collect();
    ids.sort();
    ids
}

/// `TryGhost/Ghost#25286` and `#30691`.
async fn rows_with_an_unknown_status_are_reported_until_it_is_mapped(place: Place) {
    let site = Site::migrated(place).await;
    site.insert_all(&["m-1", "m-2", "m-3"]).await;
    site.update("status = 'pending' WHERE event_id <> 'm-3'").await;
    site.update("status = 'new' WHERE event_id = 'm-3'").await;
    let plain = outbox(&site, &[]).await;

    let found = untaken(&plain).await;

    let [new, pending] = &found[..] else { panic!("{found:#?}") };
    assert_eq!((pending.rows, pending.example.as_deref()), (2, Some("m-1")));
    assert!(pending.finding.text.contains("2 rows with the status \"pending\""), "{pending:#?}");
    assert!(pending.finding.fix.contains("statuses = { NEW = \"pending\" }"), "{pending:#?}");
    // A misspelled known status is an error. An unknown status may be a deliberate way to hold rows back.
    assert_eq!((new.finding.severity, pending.finding.severity), (Severity::Error, Severity::Warning));
    assert_eq!(named(&plain).await, found.into_iter().map(|rows| rows.finding).collect::<Vec<_>>());
    assert_eq!(claimed(&plain).await, Vec::<String>::new());

    let mapped = outbox(&site, &[("NEW", "pending")]).await;
    site.update("status = 'pending' WHERE status = 'new'").await;
    assert_eq!(named(&mapped).await, []);
    assert_eq!(claimed(&mapped).await, ["m-1", "m-2", "m-3"]);
}

async fn unclaimable_rows_are_reported_and_the_fix_works(place: Place) {
    let site = Site::migrated(place).await;
    if let Place::Server(_) = place {
        // Real tables often lack column constraints.
        site.run(
            "ALTER TABLE outbox_event DROP PRIMARY KEY, ADD UNIQUE KEY (event_id), \
             MODIFY event_id VARCHAR(64) COLLATE utf8mb4_bin NULL, MODIFY status VARCHAR(16) NULL, \
             MODIFY available_at DATETIME(6) NULL, ALGORITHM = COPY",
        )
        .await;
    } else if place == Place::Postgres {
        site.run("ALTER TABLE outbox_event DROP CONSTRAINT outbox_event_pkey, ADD UNIQUE (event_id); ALTER TABLE outbox_event
            ALTER event_id DROP NOT NULL, ALTER status DROP NOT NULL, ALTER available_at DROP NOT NULL").await;
    }
    let outbox = site.outbox().await;
    let far = site.at(2 * 86_400_000);
    for (number, (broken, code)) in [
        ("available_at = NULL", "outbox-date-null"),
        ("status = NULL", "outbox-status-null"),
        ("event_id = NULL", "outbox-key-type"),
        ("available_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now')", "outbox-date-form"),
        ("event_id = CAST(event_id AS BLOB)", "outbox-key-type"),
        (&*format!("available_at = {far}"), "outbox-due-far"),
        (&*format!("locked_until = {far}, status = 'SENDING'"), "outbox-lease-far"),
        (&*format!("available_at = {0}, created_at = {0}", site.at(5 * 3_600_000)), "outbox-time-zone"),
    ]
    .into_iter()
    .enumerate()
    {
        // consign's SQLite table rejects NULL, and servers reject values of the wrong type.
        let refused = match place {
            Place::File => broken.ends_with("NULL"),
            Place::Server(_) | Place::Postgres => broken.contains("strftime") || broken.contains("BLOB"),
        };
        if refused {
            continue;
        }
        site.run("DELETE FROM outbox_event").await;
        let id = format!("e-{number}");
        site.insert(&id).await;
        site.insert("other").await;
        site.update(&format!("{broken} WHERE event_id = '{id}'")).await;

        let found = named(&outbox).await;

        let [finding] = &found[..] else { panic!("{broken}: {found:#?}") };
        assert_eq!(finding.code, code, "{finding:#?}");
        assert!(finding.text.contains("1 row "), "{finding:#?}");
        assert!(
            code == "outbox-key-type" || finding.text.ends_with(&format!("for example, event {id:?}")),
            "{finding:#?}"
        );
        assert_eq!(claimed(&outbox).await, ["other"], "{broken}");
        if let Some(statement) = finding.fix.find("UPDATE ") {
            site.run(&finding.fix[statement..]).await;
            assert_eq!(named(&outbox).await, [], "{broken}");
        }
    }
}

async fn operator_commands_work_with_mapped_statuses(place: Place) {
    let numbers = [("NEW", "0"), ("SENDING", "1"), ("SENT", "2"), ("DEAD", "3"), ("DISCARDED", "4")];
    let texts = [("NEW", "pending"), ("SENDING", "processing"), ("SENT", "done"), ("DEAD", "failed")];
    for (kind, words) in [("TINYINT", &numbers[..]), ("ENUM", &texts[..]), ("", &texts[..])] {
        let site = Site::migrated(place).await;
        let outbox = outbox(&site, words).await;
        let word = |status| outbox.mapping().statuses().word(status).to_owned();
        match (place, kind) {
            (_, "") => {}
            (Place::File, _) => continue,
            (Place::Server(_), "ENUM") => {
                let all = outbox.mapping().statuses().words().join("', '");
                site.run(&format!("ALTER TABLE outbox_event MODIFY status ENUM('{all}') NOT NULL")).await;
            }
            (Place::Server(_), _) => {
                site.run("ALTER TABLE outbox_event MODIFY status TINYINT NOT NULL").await;
            }
            (Place::Postgres, _) => {
                let all = outbox.mapping().statuses().words().join("', '");
                let to = if kind == "ENUM" { "state" } else { "SMALLINT" };
                site.run(&format!(
                    "CREATE TYPE state AS ENUM ('{all}');
                     ALTER TABLE outbox_event ALTER status DROP DEFAULT, ALTER status TYPE {to} USING NULL"
                ))
                .await;
            }
        }
        for (id, status) in [("dead", "DEAD"), ("dead-too", "DEAD"), ("sent", "SENT"), ("new", "NEW")] {
            let due = site.ago(Duration::from_hours(48));
            let status = word(status);
            site.run(&format!(
                "INSERT INTO outbox_event (event_id, event_type, payload, status, available_at, created_at)
                 VALUES ('{id}', 'T', '{{}}', '{status}', {due}, {due})"
            ))
            .await;
        }
        let audit = Audit { actor: "ada".into(), detail: None };
        let id = |id: &str| vec![EventId::stored(id)];

        let dead = outbox.dead(&DeadFilter::default()).await.expect("dead events");
        assert_eq!(dead.iter().map(|event| event.status.as_str()).collect::<Vec<_>>(), ["DEAD", "DEAD"]);
        assert_eq!(outbox.requeue_dead(&id("dead"), &audit).await, Ok(id("dead")));
        assert_eq!(outbox.discard(&id("dead-too"), &audit).await, Ok(id("dead-too")));
        assert_eq!(outbox.replay(&id("sent"), &audit).await, Ok(id("sent")));
        let status = outbox.status().await.expect("a status");
        assert_eq!(
            (status.new, status.dead, status.discarded, status.untaken.len()),
            (Some(3), Some(0), Some(1), 0)
        );
        site.update(&format!("status = '{}' WHERE event_id = 'new'", word("SENT"))).await;
        let before = outbox.before(Duration::from_hours(1)).await.expect("a date");
        let purged = outbox.purge_sent(&before, None, 100).await.expect("a purge");
        assert_eq!((purged.purged, claimed(&outbox).await), (1, vec!["dead".to_owned(), "sent".to_owned()]));
    }
}

/// `TryGhost/Ghost#25286`.
async fn missing_columns_are_added(place: Place) {
    let site = Site::empty(place).await;
    site.run(
        "CREATE TABLE outbox_event (event_id VARCHAR(24) NOT NULL PRIMARY KEY, event_type VARCHAR(50) NOT NULL,
         payload TEXT NOT NULL)",
    )
    .await;
    site.run("INSERT INTO outbox_event VALUES ('before', 'T', '{}')").await;
    let outbox = site.outbox().await;
    let refusal = outbox.status().await.expect_err("columns are missing").to_string();
    assert!(refusal.ends_with("run `consign migrate`"), "{refusal}");

    let schema =
        Schema::new(site.database().await).with_outbox(OutboxMapping::default(), PayloadColumn::Json);
    schema.apply().await.expect("the migration succeeds");
    assert_eq!(schema.plan().await, Ok(Vec::new()));
    site.run("INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('after', 'T', '{}')").await;

    // A row that had no status may or may not have been published.
    let found = untaken(&outbox).await;
    let [row] = &found[..] else { panic!("{found:#?}") };
    assert_eq!((row.finding.code, row.example.as_deref()), ("outbox-status-null", Some("before")));
    assert_eq!(claimed(&outbox).await, ["after"]);
    let (_, update) = row.finding.fix.split_once(": ").expect("a statement");
    // The fix must not resend a row that an earlier poller has marked.
    let columns = "event_id, event_type, payload, status, sent_at";
    site.run(&format!(
        "INSERT INTO outbox_event ({columns}) VALUES ('sent', 'T', '{{}}', NULL, {})",
        site.at(0)
    ))
    .await;
    site.run(update).await;
    assert_eq!(claimed(&outbox).await, ["before"]);
}

async fn a_table_with_other_column_names_is_mapped_not_extended(place: Place) {
    let site = Site::contract(place).await;
    site.run("ALTER TABLE outbox_event RENAME COLUMN event_type TO kind").await;
    let remedy = "in `columns` of this outbox, set the table's own column names for: event_type";
    let schema =
        Schema::new(site.database().await).with_outbox(OutboxMapping::default(), PayloadColumn::Json);

    let answers = [
        site.outbox().await.status().await.expect_err("a column is missing").to_string(),
        schema.plan().await.expect_err("a column is missing").to_string(),
        site.outbox().await.findings().await.expect("findings")[0].fix.clone(),
    ];

    assert!(answers.iter().all(|answer| answer.contains(remedy)), "{answers:#?}");
    let kind = consign_store::mapping::Identifier::column("kind").expect("a name");
    let mapping = OutboxMapping::default().with_column("event_type", kind).expect("a column");
    assert!(Outbox::new(site.database().await, mapping, "relay-test").status().await.is_ok());
}

async fn the_count_of_unclaimable_rows_is_capped(place: Place) {
    let site = Site::migrated(place).await;
    let numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)";
    let insert = "INSERT INTO outbox_event (event_id, event_type, status)";
    site.run(&format!("{insert} {numbers} SELECT 'e-' || i, 'T', 'pending' FROM n")).await;

    let [rows] = &untaken(&site.outbox().await).await[..] else { panic!("expected one reason") };

    assert_eq!(rows.rows, u64::from(UNTAKEN_MAX));
    assert!(rows.finding.text.contains("1000 rows or more"), "{rows:#?}");
}
