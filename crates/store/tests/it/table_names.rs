//! Table names that need quoting, or that do not match a table.

use consign_conformance::store::request::{claim, ids, request};
use consign_core::ports::{OutboxStore, StoreError};
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::{Outbox, PayloadColumn, Schema};

use crate::site::{Place, Site};

on_every_database!(
    a_name_with_a_dot_is_reported_until_it_is_quoted,
    a_table_added_later_is_found_without_a_restart
);

/// The table `cap.published` of `dotnetcore/CAP`.
async fn a_name_with_a_dot_is_reported_until_it_is_quoted(place: Place) {
    let site = Site::empty(place).await;
    // Simulate a database that is also named `cap`.
    let name = match &site {
        Site::Server(bench) => format!("{}.published", bench.name),
        Site::File(_) => "cap.published".into(),
        Site::Postgres(_) => "public.published".into(),
    };
    let quoted = if place == Place::Postgres { format!("\"{name}\"") } else { format!("`{name}`") };
    site.run(&format!(
        "CREATE TABLE {quoted} (event_id VARCHAR(64) PRIMARY KEY, event_type VARCHAR(64), payload TEXT, status VARCHAR(16));
         INSERT INTO {quoted} VALUES ('e-1', 'T', '{{}}', 'NEW')"
    ))
    .await;
    let database = site.database().await;
    let open = |table: &str| {
        let mapping = OutboxMapping::new(Identifier::table(table).unwrap());
        let schema = Schema::new(database.clone()).with_outbox(mapping.clone(), PayloadColumn::Json);
        (schema, Outbox::new(database.clone(), mapping, "relay-test"))
    };
    let advice = format!("table = \"`{name}`\"");
    let (schema, outbox) = open(&name);

    let refusal = outbox.status().await.unwrap_err().to_string();

    assert!(refusal.contains(&advice), "{refusal}");
    if place != Place::File {
        let [dotted, created] = &schema.migration().await.unwrap().notes[..] else {
            panic!("expected two notes")
        };
        assert!(dotted.contains(&advice) && created.contains("is created empty"), "{dotted}; {created}");
        schema.apply().await.unwrap();
        let faults = outbox.faults().await.unwrap();
        assert!(faults.iter().any(|fault| fault.code == "table-name-dotted" && fault.fix.contains(&advice)));
    }
    let (schema, outbox) = open(&format!("`{name}`"));
    schema.apply().await.unwrap();
    assert!(outbox.findings().await.unwrap().iter().all(|finding| finding.code != "table-name-dotted"));
    assert_eq!(ids(&claim(&outbox, 10).await), ["e-1"]);
}

/// The table is inspected again after a schema error, so relays need no restart after `consign migrate`.
async fn a_table_added_later_is_found_without_a_restart(place: Place) {
    let site = Site::empty(place).await;
    let outbox = site.outbox().await;
    let before = outbox.claim(request(1)).await;
    let Err(StoreError::Schema(text)) = before else { panic!("{before:?}") };
    assert!(text.contains("outbox_event") && text.contains("consign migrate"), "{text}");

    site.schema(PayloadColumn::Json).await.apply().await.unwrap();

    assert!(outbox.claim(request(1)).await.unwrap().claims.is_empty());
}
