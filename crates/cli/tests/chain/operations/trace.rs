//! `consign trace`: the evidence that an event was written, confirmed by the broker and applied.

use std::path::Path;

use serde_json::Value;

use super::on_both;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{CommandOutput, run_command, run_trace};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains, proxied};

on_both! {
    an_event_is_followed_from_its_row_to_its_effect
    only_a_recorded_destination_and_a_later_marker_are_proof
    a_message_of_another_service_is_found_by_its_id
    an_event_without_an_effect_is_looked_for_in_its_queue;
    full:
    a_duplicate_and_a_conflict_name_the_applied_event
    dead_and_parked_deliveries_are_shown_with_their_reason
    an_unknown_event_lists_the_searched_sources_and_their_retention
    a_purged_row_leaves_its_attempts_and_its_key
    purged_or_undated_evidence_is_unknown_with_a_reason
    ids_match_exactly_and_aggregates_show_their_newest_events
}
super::on_postgres! {
    an_event_is_followed_from_its_row_to_its_effect
    only_a_recorded_destination_and_a_later_marker_are_proof
    a_message_of_another_service_is_found_by_its_id
}

/// Makes the relay log successful attempts too, so that they outlive their outbox rows.
const LOGGING_ALL: &[(&str, &str)] = &[("CONSIGN__RELAY__ATTEMPT_LOG", "all")];

struct Traced {
    code: i32,
    document: Value,
}

impl Traced {
    fn new(ended: &CommandOutput) -> Self {
        Self { code: ended.code, document: ended.json() }
    }

    fn facts(&self) -> Vec<String> {
        let facts = self.document["facts"].as_array().expect("a list");
        let word = |fact: &Value, name: &str| fact[name].as_str().expect("text").to_owned();
        facts.iter().map(|fact| format!("{} {}", word(fact, "handoff"), word(fact, "evidence"))).collect()
    }

    #[track_caller]
    fn assert_facts(&self, code: i32, facts: &[&str]) {
        assert_eq!(self.facts(), facts, "{}", self.document);
        assert_eq!(self.code, code, "{}", self.document);
    }

    fn reasons(&self) -> Vec<&str> {
        let unknown = self.document["unknown"].as_array().expect("a list");
        unknown.iter().map(|gap| gap["reason"].as_str().expect("a word")).collect()
    }

    fn text(&self, place: &str) -> &str {
        let facts = self.document["facts"].as_array().expect("a list");
        let fact = facts.iter().rfind(|fact| fact["place"].as_str().is_some_and(|it| it.ends_with(place)));
        fact.and_then(|fact| fact["text"].as_str()).unwrap_or_else(|| panic!("{place}: {}", self.document))
    }
}

fn trace(deployment: &Deployment, arguments: &[&str]) -> Traced {
    Traced::new(&run_trace(arguments, &deployment.config))
}

/// The reason reported for the audit queue, which has no consumer in the config.
const OTHERS: &str = "undeclared";

async fn an_event_is_followed_from_its_row_to_its_effect(deployment: Deployment) {
    deployment.insert_payment("e-42", 42, 7, 100).await;
    let before = trace(&deployment, &["e-42"]);
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;

    let after = trace(&deployment, &["e-42"]);
    let by_key = trace(&deployment, &["order:42:paid"]);
    let plain = run_command(&["trace", "e-42"], &deployment.config);

    before.assert_facts(3, &["intent recorded", "broker missing", "effect missing"]);
    after.assert_facts(0, &["intent recorded", "broker inferred", "effect proved"]);
    assert_eq!(after.reasons(), [OTHERS]);
    assert_eq!(after.text("points-award"), "order:42:paid was applied by this event: user_id=7, amount=100");
    assert_eq!(by_key.document, after.document);
    assert_eq!(trace(&deployment, &["42"]).document, after.document, "the id of its aggregate");
    plain.assert_stdout(0, &["STEP", "order:42:paid was applied by this event", "not known: "]);
    let text = plain.stdout;
    assert!(text.starts_with("e-42: done, applied by points-award\n"), "{text}");
    assert!(!text.contains("inferred") && text.lines().all(|line| line.len() <= 100), "{text}");
    drain(everything).await;
}

async fn only_a_recorded_destination_and_a_later_marker_are_proof(deployment: Deployment) {
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.run("UPDATE outbox_event SET destination = 'main'").await;
    let everything = Child::start("run", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    drain(everything).await;
    trace(&deployment, &["e-1"]).assert_facts(0, &["intent recorded", "broker proved", "effect proved"]);

    // After a failover, the producer has given a new event the id of one that was applied earlier.
    deployment.run("UPDATE consumed_operation SET applied_at = {long_ago}").await;

    let reused = trace(&deployment, &["e-1"]);
    reused.assert_facts(3, &["intent recorded", "broker proved", "effect unknown"]);
    assert_contains(reused.text("points-award"), &["before this event was written", "the same id"]);
}

async fn a_message_of_another_service_is_found_by_its_id(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, &[]);
    deployment.insert_payment("applied", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.insert_payment("conflicting", 1, 7, 999).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    deployment.insert_payment("failing", 2, 77, 100).await;
    let failed =
        "SELECT COUNT(*) + (SELECT COUNT(*) FROM consign_dead_delivery) FROM consign_parked_delivery";
    deployment.until(WAIT_LIMIT, failed, 1).await;
    drain(everything).await;
    deployment.run("DELETE FROM outbox_event; DELETE FROM consign_attempt").await;

    for (id, effect, text) in [
        ("applied", "effect proved", "order:1:paid was applied by this event"),
        ("conflicting", "effect missing", "a conflict: order:1:paid"),
        ("failing", "effect missing", "the message"),
    ] {
        let traced = trace(&deployment, &[id]);

        traced.assert_facts(3, &["intent unknown", effect]);
        assert!(traced.text("points-award").starts_with(text), "{}", traced.document);
    }
}

async fn a_duplicate_and_a_conflict_name_the_applied_event(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.insert_payment("e-2", 1, 7, 100).await;
    deployment.insert_payment("e-3", 1, 7, 999).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 3).await;

    let repeat = trace(&deployment, &["e-2"]);
    let conflict = trace(&deployment, &["e-3"]);
    run_command(&["conflicts", "resolve", "1", "--keep"], &deployment.config).assert_success();
    let kept = trace(&deployment, &["e-3"]);

    assert_eq!(repeat.code, 0);
    assert!(repeat.text("points-award").starts_with("a duplicate of e-1"), "{}", repeat.document);
    assert_eq!(conflict.code, 3);
    let text = conflict.text("points-award");
    assert_contains(text, &["applied by e-1", "conflicts show 1"]);
    assert_eq!((kept.code, kept.facts()[2].as_str()), (0, "effect recorded"));
    drain(everything).await;
}

async fn dead_and_parked_deliveries_are_shown_with_their_reason(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 77, 100).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'HELD'", 1)
        .await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    let parked = trace(&deployment, &["e-1"]);
    deployment.insert_payment("e-0", 100, 7, 0).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL", 1)
        .await;
    // The consumer cannot parse this payload.
    deployment
        .insert_event_of(2, "e-2", "OrderPaid", "{\"orderId\":\"two\",\"userId\":7,\"amount\":1}")
        .await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason <> 'DEAD'", 1)
        .await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 3).await;

    let dead = trace(&deployment, &["e-1"]);
    let unreadable = trace(&deployment, &["e-2"]);

    for (traced, words) in
        [(&parked, "stored for a retry"), (&dead, "dead show delivery:1"), (&unreadable, "/orderId")]
    {
        assert_eq!((traced.code, traced.facts()[2].as_str()), (3, "effect missing"), "{words}");
        let text = traced.text("points-award");
        assert!(text.contains(words), "{words}: {text}");
    }
    drain(everything).await;
}

async fn an_event_without_an_effect_is_looked_for_in_its_queue(deployment: Deployment) {
    deployment.insert_payment("e-1", 1, 7, 100).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    drain(relay).await;

    let traced = trace(&deployment, &["e-1"]);

    assert_eq!(traced.code, 3);
    assert_eq!(traced.facts()[2], "effect missing", "{}", traced.document);
    // The embedded queue can be searched for a message. RabbitMQ reports only a message count.
    let facts = traced.facts();
    let text = traced.text("points");
    let proved = "message is in the queue";
    let inferred = "among the 1 waiting in the queue; no consumer";
    assert!(
        facts[3] == "effect proved" && text.contains(proved)
            || facts[3] == "effect inferred" && text.contains(inferred),
        "{facts:?}: {text}"
    );
}

async fn an_unknown_event_lists_the_searched_sources_and_their_retention(deployment: Deployment) {
    let kept = trace(&deployment, &["e-404"]);
    let deleting = deployment.copy_config("deleting.toml", |text| {
        format!("{text}\n[[outbox]]\non_sent = \"delete\"\n\n[inbox]\nretention_days = 60\n")
    });
    let deleted = Traced::new(&run_trace(&["e-404"], &deleting));

    for traced in [&kept, &deleted] {
        traced.assert_facts(3, &["intent missing", "effect missing"]);
    }
    assert!(kept.text("outbox").contains("purge --sent"), "{}", kept.document);
    assert!(deleted.text("outbox").contains("on_sent = \"delete\""), "{}", deleted.document);
    assert!(deleted.text("points-award").contains("60 days"), "{}", deleted.document);
}

async fn a_purged_row_leaves_its_attempts_and_its_key(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, LOGGING_ALL);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    drain(everything).await;
    deployment.run("DELETE FROM outbox_event").await;

    let by_id = trace(&deployment, &["e-1"]);
    let with_attempts = trace(&deployment, &["order:1:paid"]);
    deployment.run("DELETE FROM consign_attempt").await;
    let by_key = trace(&deployment, &["order:1:paid"]);

    by_id.assert_facts(3, &["intent unknown", "broker proved", "effect unknown"]);
    assert_eq!(by_id.reasons(), ["row_gone", "row_gone"]);
    with_attempts.assert_facts(3, &["intent unknown", "broker proved", "effect proved"]);
    by_key.assert_facts(3, &["intent unknown", "effect proved"]);
    assert_eq!(by_key.document["facts"][1]["event"], "e-1");
}

async fn purged_or_undated_evidence_is_unknown_with_a_reason(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, LOGGING_ALL);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    drain(everything).await;

    deployment
        .run(
            "INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome)
         VALUES ('e-1', 't', 'relay-2', {now}, 'swept')",
        )
        .await;
    let doubtful = trace(&deployment, &["e-1"]);
    deployment.run("DELETE FROM consign_attempt").await;
    let unlogged = trace(&deployment, &["e-1"]);
    deployment.run("UPDATE consumed_operation SET comparison_version = 9").await;
    let compared = trace(&deployment, &["e-1"]);
    deployment.run("DELETE FROM consumed_operation").await;
    deployment.run("UPDATE outbox_event SET created_at = {long_ago}").await;
    let old = trace(&deployment, &["e-1"]);

    assert_eq!(
        (doubtful.code, doubtful.facts()[2].as_str()),
        (0, "broker inferred"),
        "{}",
        doubtful.document
    );
    assert_eq!(doubtful.reasons(), ["unaskable", OTHERS]);
    assert_eq!((unlogged.code, unlogged.facts()[1].as_str()), (0, "broker inferred"));
    assert_eq!(unlogged.reasons(), ["attempts_gone", OTHERS]);
    for (traced, reason) in [(compared, "other_comparison"), (old, "marker_gone")] {
        assert_eq!((traced.code, traced.facts()[2].as_str()), (3, "effect unknown"), "{reason}");
        // Without a marker, the message may also be in the dead-letter queue that a RabbitMQ queue gets.
        let has_dead_queue = !matches!(deployment.broker, Broker::Embedded);
        let mut reasons = vec!["attempts_gone", OTHERS, reason];
        reasons.extend((has_dead_queue && reason == "marker_gone").then_some("dead_letter_queue"));
        assert_eq!(traced.reasons(), reasons);
    }
}

async fn ids_match_exactly_and_aggregates_show_their_newest_events(deployment: Deployment) {
    for id in ["o'brien \"42\" 🎉", " e ", "订单-1"] {
        deployment.insert_payment(id, 1, 7, 100).await;
        let traced = trace(&deployment, &[id]);
        assert_eq!(traced.document["facts"][0]["event"], id, "{}", traced.document);
        assert_eq!(traced.facts()[0], "intent recorded", "{id}");
    }
    for number in 0..20 {
        deployment.insert_payment(&format!("e-{number}"), 1, 7, 1).await;
    }

    for letter in ["outbox:e-7", "outbox/main:e-7"] {
        assert_eq!(trace(&deployment, &[letter]).document["facts"][0]["event"], "e-7", "{letter}");
    }

    let newest = trace(&deployment, &["--aggregate", "1"]);
    let none = trace(&deployment, &["--aggregate", "2"]);

    let events = |traced: &Traced| {
        let facts = traced.document["facts"].as_array().unwrap();
        facts.iter().filter(|fact| fact["handoff"] == "intent").count()
    };
    assert_eq!((events(&newest), newest.reasons()), (20, vec!["not_searched"]));
    none.assert_facts(3, &["intent missing"]);
    for wrong in [&["trace"] as &[&str], &["trace", "e-1", "--aggregate", "1"]] {
        assert_eq!(run_command(wrong, &deployment.config).code, 2, "{wrong:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_discarded_event_and_one_that_needs_no_subscriber_are_finished() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.insert_payment("cancelled", 1, 7, 100).await;
    run_command(&["dead", "discard", "outbox:cancelled"], &deployment.config).assert_success();
    deployment.insert_event("unwanted", "OrderViewed", "{}").await;
    deployment.run("UPDATE outbox_event SET status = 'SENT' WHERE event_id = 'unwanted'").await;
    let with_route = |subscribers: &str| {
        let route = format!(
            "[[route]]\nevent_type = 'OrderViewed'\ndestination = 'main'\nsubscribers = '{subscribers}'\n"
        );
        let config =
            deployment.copy_config("routed.toml", |text| route + &text.replace("[\"*\"]", "[\"OrderPaid\"]"));
        Traced::new(&run_trace(&["unwanted"], &config))
    };

    trace(&deployment, &["cancelled"])
        .assert_facts(0, &["intent recorded", "broker recorded", "effect recorded"]);
    with_route("optional").assert_facts(0, &["intent recorded", "broker inferred", "effect inferred"]);
    with_route("required").assert_facts(3, &["intent recorded", "broker inferred", "effect unknown"]);
}

/// Inserts one event and runs a relay, without consumers, until the event is SENT.
async fn sent(deployment: &Deployment, config: &Path) {
    deployment.insert_event("e-1", "OrderPaid", "{\"orderId\":1,\"userId\":7,\"amount\":10}").await;
    let mut relay = Child::start("relay", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    relay.drain(WAIT_LIMIT).await;
}

/// Uses unmigrated tables, a read-only account and a dead-letter queue.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn tables_without_the_optional_columns_are_read_with_select_alone() {
    let deployment = Deployment::unmigrated().await;
    let config = deployment.prepare(deployment.config_builder());
    sent(&deployment, &config).await;
    let user = format!("{}_eye", &deployment.name[..20.min(deployment.name.len())]);
    deployment
        .run(&format!("CREATE USER '{user}'@'%'; GRANT SELECT ON {}.* TO '{user}'@'%'", deployment.name))
        .await;
    let store = deployment.store_url().replacen("root", &user, 1);
    let reading = deployment.config_builder().set("store.url", &format!("{store:?}")).write("reading.toml");

    let waiting = Traced::new(&run_trace(&["e-1"], &reading));
    let mut consumers = Child::start("consume", &config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 2).await;
    consumers.drain(WAIT_LIMIT).await;
    let done = Traced::new(&run_trace(&["e-1"], &reading));
    deployment.run(&format!("DROP USER '{user}'@'%'")).await;

    assert_eq!(waiting.code, 3);
    let letters = waiting.reasons().iter().filter(|reason| **reason == "dead_letter_queue").count();
    assert_eq!(letters, 2, "{}", waiting.document);
    assert!(waiting.text("-sms").contains("may be among the 1 waiting"), "{}", waiting.document);
    assert_eq!(done.code, 0, "{}", done.document);
    assert_eq!(done.facts()[1..], ["broker inferred", "effect proved", "effect proved"]);
    assert_eq!(done.reasons(), ["attempts_gone", OTHERS, "undated", "undated"]);
}

/// Each source fails independently, and no failure blocks the trace.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_failing_source_is_unknown_and_does_not_hide_the_others() {
    let deployment = Deployment::prepared().await;
    sent(&deployment, &deployment.config).await;
    let (proxy, through) = proxied(&Broker::RabbitMq.url()).await;
    proxy.refuse();
    let away = deployment.config_builder().broker(through).write("away.toml");
    let unbound = deployment
        .config_builder()
        .set("destination.main.queue.0.declared_elsewhere", "true")
        .set("destination.main.queue.0.bindings", "[]")
        .write("unbound.toml");
    let trace = |path| Traced::new(&run_trace(&["e-1"], path));

    let without_broker = trace(&away);
    let without_bindings = trace(&unbound);
    let mut holder = deployment.mysql_pool().acquire().await.unwrap();
    sqlx::raw_sql("LOCK TABLES consumed_operation WRITE").execute(&mut *holder).await.unwrap();
    // Both consumers keep their markers in the locked table.
    let locked = trace(&deployment.config);
    sqlx::raw_sql("UNLOCK TABLES").execute(&mut *holder).await.unwrap();
    deployment.run("DROP TABLE consumed_operation").await;
    let unfit = trace(&deployment.config);

    for (traced, reason) in
        [(without_broker, "away"), (without_bindings, "unbound"), (locked, "gave_up"), (unfit, "unfit")]
    {
        assert_eq!(traced.code, 3, "{reason}");
        assert_eq!(traced.facts()[..2], ["intent recorded", "broker inferred"], "{reason}");
        assert!(traced.facts().contains(&"effect unknown".to_owned()), "{reason}: {}", traced.document);
        assert!(traced.reasons().contains(&reason), "{reason}: {}", traced.document);
    }
}
