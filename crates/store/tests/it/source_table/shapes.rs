//! Source tables with composite keys, partitions, and no columns for the type or the payload.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_conformance::store::settlement::sent;
use consign_core::event::EventId;
use consign_core::json::Json;
use consign_core::relay::Order;
use consign_store::{ColumnValue, SourceTable, TypeSource, WhenSent};

use super::{HOUR, migrate, name, relay_of};
use crate::append_only::{send, settle, take};
use crate::site::{Place, Site};

on!(mysql, mariadb, postgres, sqlite:
    a_composite_key_and_a_payload_of_columns_survive_the_retry_table,
    the_type_and_the_route_come_from_the_row,
    rows_that_share_an_id_are_both_published,
);
on_every_server!(
    payloads_stay_whole_when_their_size_changes,
    a_retry_follows_its_row_if_the_key_has_further_columns
);
on!(mysql, mariadb: binary_uuids_become_text_and_large_payloads_are_not_sorted);

async fn create(place: Place, columns: &str, rest: &str) -> (Site, SourceTable) {
    let site = Site::empty(place).await;
    site.run(&format!("CREATE TABLE jobs (done BOOLEAN NOT NULL DEFAULT FALSE, {columns}) {rest}")).await;
    let sent = WhenSent::Set(vec![(name("done"), ColumnValue::Boolean(true))]);
    let table =
        SourceTable::minimal(name("jobs"), vec![(name("done"), vec![ColumnValue::Boolean(false)])], sent);
    migrate(&site, &table).await;
    (site, table)
}

async fn unsent(site: &Site) -> i64 {
    site.number("SELECT COUNT(*) FROM jobs WHERE NOT done").await
}

async fn a_composite_key_and_a_payload_of_columns_survive_the_retry_table(place: Place) {
    let columns =
        "stream VARCHAR(9) NOT NULL, version BIGINT NOT NULL, total INT, PRIMARY KEY (stream, version)";
    let (site, mut table) = create(place, columns, "").await;
    table.event_id = name("stream");
    table.more_id_columns = vec![name("version")];
    table.payload_columns = vec![name("stream"), name("total")];
    site.run("INSERT INTO jobs VALUES (FALSE, 'a:%', 1, 5), (FALSE, 'b', 1, NULL), (FALSE, 'b', 2, 7), (TRUE, 'a:%', 2, 0)").await;
    let relay = relay_of(&site, table, Order::Pipelined).await;

    let [first] = take(&relay, 1).await.try_into().unwrap();
    assert_eq!(send(&relay, 1).await, "b:1");
    assert_eq!(send(&relay, 1).await, "b:2");

    let event = first.event().clone();
    let payload = Json::parse(event.payload.as_deref().unwrap()).unwrap().canonical();
    assert_eq!(
        (event.id.as_str(), &*event.event_type, &*payload),
        ("a%3A%25:1", "jobs", r#"{"stream":"a:%","total":5}"#)
    );
    settle(&relay, [first.release(Duration::ZERO, "later")]).await;
    assert_eq!(send(&relay, 9).await, "a%3A%25:1*");
    assert_eq!(unsent(&site).await, 0);
    assert_eq!(relay.outbox().trace(&event.id).await.unwrap().unwrap().event.unwrap().payload, event.payload);
}

async fn the_type_and_the_route_come_from_the_row(place: Place) {
    let (site, mut table) = create(place, "id BIGINT PRIMARY KEY, payload TEXT, topic VARCHAR(9)", "").await;
    table.ids.prefix = Some("n".into());
    table.type_source = TypeSource::PayloadField("meta.type".into());
    table.route_key = Some(name("topic"));
    let large = format!(r#"{{"meta": {{"type": "Large"}}, "text": "{}"}}"#, "x".repeat(5000));
    site.run(&format!(
        r#"INSERT INTO jobs VALUES (FALSE, 1, '{{"meta": {{"type": "Paid"}}}}', 'orders'), (FALSE, 2, 'no JSON', NULL),
           (FALSE, 3, '{large}', '')"#
    ))
    .await;
    let relay = relay_of(&site, table, Order::Pipelined).await;

    let claims = take(&relay, 9).await;
    settle(&relay, claims.into_iter().map(|claim| claim.release(Duration::ZERO, "later"))).await;
    let claims = take(&relay, 9).await;

    let events: Vec<_> =
        claims.iter().map(|it| (&*it.event().event_type, it.event().route_key.as_deref())).collect();
    assert_eq!(events, [("Paid", Some("orders")), ("Large", None)]);
    assert!(relay.intake().passed_by(Some("n2"), 1).await.unwrap()[0].reason.contains("not JSON"));
    settle(&relay, claims.into_iter().map(super::sent)).await;
    let traced = relay.outbox().trace(&EventId::stored("n1")).await.unwrap().unwrap();
    assert_eq!((&*traced.status, &*traced.event.unwrap().event_type), ("SENT", "Paid"));
}

/// After rows of medium size, the relay reads payloads without measuring them, up to a fixed length.
async fn payloads_stay_whole_when_their_size_changes(place: Place) {
    const LENGTHS: [usize; 9] = [9_000, 9_000, 9_000, 2, 140_000, 9_000, 9_000, 131_072, 131_071];
    let long_text = if place == Place::POSTGRES { "TEXT" } else { "MEDIUMTEXT" };
    for kind in ["JSON", long_text] {
        let (site, table) = create(place, &format!("id VARCHAR(9) PRIMARY KEY, payload {kind}"), "").await;
        let payloads = LENGTHS.map(|length| format!("\"{}\"", "x".repeat(length - 2)));
        for (id, payload) in payloads.iter().enumerate() {
            site.run(&format!("INSERT INTO jobs (id, payload) VALUES ('{id}', '{payload}')")).await;
        }
        let relay = relay_of(&site, table, Order::Pipelined).await;

        let mut read = BTreeMap::new();
        while read.len() < payloads.len() {
            let claims = take(&relay, 2).await;
            read.extend(claims.iter().map(|it| (it.event().id.clone(), it.event().payload.clone().unwrap())));
            settle(&relay, claims.into_iter().map(super::sent)).await;
        }

        assert_eq!(read.values().map(bytes::Bytes::len).collect::<Vec<_>>(), LENGTHS, "{kind}");
        assert!(read.values().eq(&payloads), "{kind}");
        assert_eq!(unsent(&site).await, 0, "{kind}");
    }
}

async fn rows_that_share_an_id_are_both_published(place: Place) {
    let partitions = match place {
        Place::POSTGRES => "PARTITION BY RANGE (day); CREATE TABLE all_days PARTITION OF jobs DEFAULT",
        Place::SQLITE => "",
        _ => "PARTITION BY HASH (day) PARTITIONS 2",
    };
    let columns = "id VARCHAR(9) NOT NULL, day INT NOT NULL, payload TEXT, PRIMARY KEY (id, day)";
    let (site, table) = create(place, columns, partitions).await;
    site.run(
        "INSERT INTO jobs VALUES (FALSE, 'a', 1, 'one'), (FALSE, 'a', 2, 'two'), (FALSE, 'b', 1, 'three')",
    )
    .await;
    if place == Place::SQLITE {
        // Its UPDATE would mark both rows, and it has no partitions that call for such a key.
        let error = site.outbox().await.intake(table).status(1).await.unwrap_err();
        return assert!(error.to_string().contains("name all columns of its primary key"), "{error}");
    }
    let relay = relay_of(&site, table, Order::Pipelined).await;

    assert_eq!((send(&relay, 9).await.as_str(), unsent(&site).await), ("ab", 1));
    assert_eq!((send(&relay, 9).await.as_str(), unsent(&site).await), ("a", 0));
}

async fn a_retry_follows_its_row_if_the_key_has_further_columns(place: Place) {
    let columns = "id VARCHAR(9) NOT NULL, day INT NOT NULL, payload TEXT, PRIMARY KEY (id, day)";
    let (site, table) = create(place, columns, "").await;
    site.run("INSERT INTO jobs VALUES (FALSE, 'a', 1, '1'), (FALSE, 'b', 1, '2'), (FALSE, 'c', 1, '3')")
        .await;
    let relay = relay_of(&site, table, Order::Pipelined).await;
    settle(&relay, take(&relay, 9).await.into_iter().map(|claim| claim.release(HOUR, "later"))).await;

    site.run("UPDATE jobs SET payload = '9' WHERE id = 'a'; UPDATE jobs SET done = TRUE WHERE id = 'b'")
        .await;
    site.run(
        "INSERT INTO jobs VALUES (FALSE, 'c', 2, '4'); UPDATE outbox_event SET available_at = '2020-01-01'",
    )
    .await;

    let mut payloads = Vec::new();
    while unsent(&site).await > 0 {
        let claims = take(&relay, 9).await;
        payloads.extend(claims.iter().map(|claim| claim.event().payload.clone().unwrap()));
        settle(&relay, claims.into_iter().map(sent)).await;
    }
    payloads.sort();
    assert_eq!(payloads, ["3", "4", "9"]);
}

async fn binary_uuids_become_text_and_large_payloads_are_not_sorted(place: Place) {
    const UUID: &str = "0198c0de-0000-7000-8000-00000000002a";
    let columns = "id BINARY(16) PRIMARY KEY, owner BINARY(16), payload JSON,
        made TIMESTAMP NOT NULL DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP, tries INT";
    let (site, mut table) = create(place, columns, "").await;
    for (standard, column) in
        [("aggregate_id", "owner"), ("sequence", "made"), ("created_at", "made"), ("attempts", "tries")]
    {
        assert!(table.set_column(standard, name(column)));
    }
    let bytes = format!("X'{}'", UUID.replace('-', ""));
    site.run(&format!(
        "INSERT INTO jobs (id, owner, payload) VALUES ({bytes}, {bytes}, JSON_ARRAY(REPEAT('x', 2000000)))"
    ))
    .await;
    let relay = relay_of(&site, table, Order::Pipelined).await;

    let [claim] = take(&relay, 9).await.try_into().unwrap();

    assert_eq!((claim.event().id.as_str(), claim.event().aggregate.id.as_deref()), (UUID, Some(UUID)));
    settle(&relay, [super::retry(claim, Duration::ZERO)]).await;
    assert_eq!(send(&relay, 9).await, format!("{UUID}*"));
    assert_eq!(
        site.number("SELECT COUNT(*) FROM jobs WHERE done AND tries = 1 AND made < '2021-01-01'").await,
        1
    );
}
