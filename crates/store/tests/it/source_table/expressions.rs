//! SQL expressions in place of a source table's columns.

use std::time::Duration;

use consign_conformance::store::settlement::{retry, sent};
use consign_core::event::EventId;
use consign_core::relay::{DeadHead, Order};
use consign_store::criteria::Criteria;
use consign_store::outbox::source::latest::latest_events;
use consign_store::walk::Position;
use consign_store::{SourceOutbox, SourceTable, SqlExpression, WhenSent};

use super::{HOUR, assert_idle, audit, finding, insert, relay_of, site, states, table};
use crate::append_only::{names, send, settle, take};
use crate::site::{Place, Site};

on!(mysql, mariadb, postgres, sqlite:
    every_part_can_be_computed_and_its_copy_is_the_same,
    a_row_on_which_an_expression_fails_is_reported_and_stops_no_other,
    in_ordered_mode_a_failing_row_holds_back_only_its_aggregate,
    a_changing_value_is_no_edit_but_a_changed_input_is,
    large_computed_payloads_stay_within_the_byte_limit_and_their_rows_can_be_deleted,
    a_trigger_on_the_relays_own_write_is_no_edit,
    a_copy_from_an_earlier_expression_is_reported_and_never_published,
    an_invalid_expression_is_named_at_the_start,
);

fn computing(parts: &[(&str, &str)]) -> SourceTable {
    let mut table = table();
    for (standard, sql) in parts {
        assert!(table.set_expression(standard, SqlExpression::new(sql).unwrap()));
    }
    table
}

/// An expression that gives the payload, and raises an error if that is `bad`.
fn failing(place: Place) -> &'static str {
    match place {
        Place::SQLITE => "CASE WHEN payload = 'bad' THEN json(payload) ELSE payload END",
        _ => "CASE WHEN payload = 'bad' THEN (SELECT jobs.id UNION ALL SELECT jobs.id) ELSE payload END",
    }
}

async fn correct_rows(site: &Site) {
    site.run("UPDATE jobs SET payload = '{}' WHERE state = 'open'; UPDATE consign_passed_by SET retry_at = '2020-01-01'").await;
}

async fn passed_by(relay: &SourceOutbox, id: &str) -> String {
    relay.intake().passed_by(Some(id), 1).await.unwrap().pop().expect(id).reason
}

async fn every_part_can_be_computed_and_its_copy_is_the_same(place: Place) {
    // None of this may be taken for consign's own template syntax.
    const TEXT: &str = "é? :limit @now {value} \"key_index\"\n-- ? x: NEW";
    let site = site(place).await;
    site.run("CREATE TABLE owners (id VARCHAR(9), name VARCHAR(9)); INSERT INTO owners VALUES ('a', 'Ann')")
        .await;
    let mut table = computing(&[
        ("payload", if place == Place::POSTGRES { "decode('00ff', 'hex')" } else { "X'00ff'" }),
        ("event_type", "LOWER(kind) -- a comment"),
        ("aggregate_id", "(SELECT name FROM owners WHERE owners.id = jobs.owner)"),
        ("aggregate_version", "place + 7"),
        ("route_key", "CASE kind WHEN 'T' THEN 'topic' END"),
        ("headers", r#"'{"a": "b"}'"#),
    ]);
    for (header, sql) in [("absent", "NULL"), ("text", &format!("'{TEXT}'"))] {
        table.header_expressions.push((header.into(), SqlExpression::new(sql).unwrap()));
    }
    let relay = relay_of(&site, table, Order::Pipelined).await;
    insert(&site, "a1").await;

    for is_copy in [false, true] {
        let [claim] = take(&relay, 9).await.try_into().unwrap();

        let event = claim.event();
        assert_eq!(event.payload.as_deref(), Some(&[0, 0xff][..]));
        assert_eq!((&*event.event_type, event.route_key.as_deref()), ("t", Some("topic")));
        assert_eq!((event.aggregate.id.as_deref(), event.aggregate.version), (Some("Ann"), Some(7)));
        assert_eq!(event.headers[..2], [("a".into(), "b".into()), ("text".into(), TEXT.into())]);
        settle(&relay, [if is_copy { sent(claim) } else { claim.release(Duration::ZERO, "later") }]).await;
    }
    assert_eq!(states(&site).await, ["done"]);
    assert_eq!(relay.outbox().revisit(&["a1"]).await.unwrap()[0].event.event_type, "t");
}

async fn a_row_on_which_an_expression_fails_is_reported_and_stops_no_other(place: Place) {
    let site = site(place).await;
    let relay = relay_of(&site, computing(&[("payload", failing(place))]), Order::Pipelined).await;
    let outbox = relay.outbox();
    insert(&site, "a b c d e").await;
    site.run("UPDATE jobs SET payload = 'bad' WHERE id = 'b'; UPDATE jobs SET payload = NULL WHERE id = 'd'")
        .await;

    assert_eq!(send(&relay, 9).await, "ace");

    assert_eq!(states(&site).await, ["done", "open", "done", "open", "done"]);
    assert!(passed_by(&relay, "b").await.contains("an SQL expression fails on this row"));
    assert!(passed_by(&relay, "d").await.contains("columns.payload gives NULL"));
    assert!(finding(&relay, "append-only-passed-by").await.is_some());
    assert_eq!(outbox.trace(&EventId::stored("b")).await.unwrap().unwrap().status, "NEW");
    assert_eq!(outbox.find(&Criteria::new("NEW"), false, None, 9).await.unwrap().items.len(), 2);
    assert_eq!(outbox.walk_rows(&Position::new(), 9, |_| Some(())).await.unwrap().rows, 5);
    let latest = latest_events(outbox, Some(relay.table()), None).await.unwrap().rows;
    assert_eq!(
        latest.iter().map(|row| row.event.is_ok()).collect::<Vec<_>>(),
        [true, false, true, false, true]
    );

    correct_rows(&site).await;
    assert_eq!(send(&relay, 9).await, "b*d*");
    site.run("UPDATE jobs SET payload = 'bad' WHERE id = 'a'").await;
    assert_eq!(
        outbox.replay(&["a", "c"].map(EventId::stored), &audit()).await.unwrap(),
        [EventId::stored("c")]
    );
}

async fn in_ordered_mode_a_failing_row_holds_back_only_its_aggregate(place: Place) {
    let site = site(place).await;
    let order = Order::PerAggregate { dead: DeadHead::Block };
    let relay = relay_of(&site, computing(&[("payload", failing(place))]), order).await;
    insert(&site, "a1 a2 b1").await;
    site.run("UPDATE jobs SET payload = 'bad' WHERE id = 'a1'").await;

    assert_eq!(send(&relay, 9).await, "b1");

    assert_idle(&relay).await;
    correct_rows(&site).await;
    assert_eq!(send(&relay, 9).await, "a1*a2");
}

async fn a_changing_value_is_no_edit_but_a_changed_input_is(place: Place) {
    let site = site(place).await;
    let random = if [Place::POSTGRES, Place::SQLITE].contains(&place) { "random()" } else { "RAND()" };
    // The relay itself changes `tries` and `state`.
    let payload = format!("CONCAT(payload, {random}, COALESCE(tries, 0), state)");
    let relay =
        relay_of(&site, computing(&[("payload", &payload), ("business_key", random)]), Order::Pipelined)
            .await;
    insert(&site, "a b c").await;
    let [plain, failing, edited] = take(&relay, 9).await.try_into().unwrap();
    site.run("UPDATE jobs SET payload = 'new' WHERE id = 'c'").await;

    settle(&relay, [sent(plain), retry(failing, HOUR), sent(edited)]).await;

    assert_eq!(states(&site).await, ["done", "open", "open"]);
    site.run("UPDATE outbox_event SET available_at = '2037-01-01'").await;
    assert_eq!(send(&relay, 9).await, "c");
    site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;
    assert_eq!(send(&relay, 9).await, "b*");
    assert_eq!(states(&site).await, ["done"; 3]);
    assert!(latest_events(relay.outbox(), Some(relay.table()), None).await.unwrap().payload_varies);
}

async fn large_computed_payloads_stay_within_the_byte_limit_and_their_rows_can_be_deleted(place: Place) {
    let site = site(place).await;
    let payload = match place {
        Place::SQLITE => format!("json_array({}, hex(zeroblob(500000)))", failing(place)),
        Place::POSTGRES => format!("json_build_array({}, REPEAT('0', 1000000))", failing(place)),
        _ => format!("JSON_ARRAY({}, REPEAT('0', 1000000), UUID())", failing(place)),
    };
    let mut table = computing(&[("payload", &payload)]);
    table.sent = WhenSent::Delete;
    table.failed.clear();
    table.attempts = None;
    table.last_error = None;
    super::migrate(&site, &table).await;
    let relay = relay_of(&site, table, Order::Pipelined).await;
    insert(&site, "a b c d").await;
    site.run("UPDATE jobs SET payload = 'bad' WHERE id = 'c'").await;

    for id in ["a", "b", "d"] {
        let claims = take(&relay, 9).await;

        assert_eq!(names(&claims), id);
        assert!(claims[0].event().payload.as_ref().unwrap().len() > 1_000_000);
        settle(&relay, claims.into_iter().map(sent)).await;
    }
    super::idle_until(&site, &relay, &["open"]).await;
}

async fn an_invalid_expression_is_named_at_the_start(place: Place) {
    let site = site(place).await;
    let outbox = site.outbox().await;
    for sql in ["no_such_column", "LOWER(kind", "kind), (owner", "MAX(kind)", "ROW_NUMBER() OVER ()"] {
        let relay = outbox.clone().append_only(computing(&[("route_key", sql)]), "ada".into(), HOUR, 2);

        let error = relay.check().await.expect_err(sql).to_string();

        assert!(error.contains("the SQL expression of columns.route_key"), "{sql}: {error}");
    }
}

async fn a_trigger_on_the_relays_own_write_is_no_edit(place: Place) {
    let site = site(place).await;
    site.run(match place {
        Place::SQLITE => "CREATE TRIGGER touch AFTER UPDATE ON jobs BEGIN UPDATE jobs SET locked_by = 'x'; END",
        Place::POSTGRES => {
            "CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.locked_by = 'x'; RETURN NEW; END $$;
             CREATE TRIGGER touch BEFORE UPDATE ON jobs FOR EACH ROW EXECUTE FUNCTION touch()"
        }
        _ => "CREATE TRIGGER touch BEFORE UPDATE ON jobs FOR EACH ROW SET NEW.locked_by = 'x'",
    })
    .await;
    let relay =
        relay_of(&site, computing(&[("payload", "CONCAT(payload, locked_by)")]), Order::Pipelined).await;
    insert(&site, "a").await;
    settle(&relay, take(&relay, 9).await.into_iter().map(|claim| retry(claim, HOUR))).await;
    assert_eq!(site.lines("SELECT locked_by FROM jobs").await, ["x"]);
    site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;

    assert_eq!(send(&relay, 9).await, "a*");

    assert_eq!(site.lines("SELECT state FROM jobs WHERE tries = 1").await, ["done"]);
}

async fn a_copy_from_an_earlier_expression_is_reported_and_never_published(place: Place) {
    let site = site(place).await;
    let old = relay_of(&site, computing(&[("payload", "LOWER(kind)")]), Order::Pipelined).await;
    insert(&site, "a b").await;
    settle(&old, take(&old, 9).await.into_iter().map(|claim| claim.release(HOUR, "later"))).await;
    assert!(finding(&old, "source-copy-outdated").await.is_none());
    old.release().await.unwrap();

    let new = relay_of(&site, computing(&[("payload", "UPPER(kind)")]), Order::Pipelined).await;

    assert!(finding(&new, "source-copy-outdated").await.unwrap().text.starts_with("2 pending rows"));
    site.run("DELETE FROM outbox_event WHERE event_id = 'a'").await;
    for (id, payload) in [("a", "T"), ("b", "T")] {
        let [claim] = take(&new, 9).await.try_into().unwrap();
        assert_eq!(
            (claim.event().id.as_str(), claim.event().payload.as_deref()),
            (id, Some(payload.as_bytes()))
        );
        settle(&new, [sent(claim)]).await;
        site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;
    }
    assert!(finding(&new, "source-copy-outdated").await.is_none());
}
