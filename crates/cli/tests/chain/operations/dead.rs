//! Listing, showing, requeuing and discarding dead events and dead deliveries.

use consign_testkit::sql::Sql;
use serde_json::{Value, json};

use super::on_both;
use super::reconcile::lines;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, run_json};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};

on_both! {
    a_dead_delivery_is_requeued_and_applied_once_its_account_exists
    status_shows_the_wait_for_the_order_and_a_requeue_names_the_later_event
    a_dead_event_is_requeued_and_sent_under_its_event_id
    dead_letters_at_a_broker_are_named_with_their_queue;
    full:
    a_dead_delivery_is_discarded_and_stays_in_its_table
    filters_alone_choose_what_is_requeued_or_discarded
    the_destination_filter_follows_the_routes
    missing_tables_are_reported_and_the_rest_is_listed
    requeuing_beyond_the_replay_horizon_needs_force
    operators_are_warned_that_an_event_may_have_been_sent
}
super::on_sqlite! {
    a_delivery_that_cannot_be_requeued_does_not_hold_back_its_batch
    an_event_is_discarded_and_never_sent
    a_filtered_requeue_is_a_dry_run_until_confirmed
    outboxes_are_selected_by_name
    invalid_names_and_filters_are_rejected_before_any_change
}
super::on_postgres! {
    a_dead_delivery_is_requeued_and_applied_once_its_account_exists
    status_shows_the_wait_for_the_order_and_a_requeue_names_the_later_event
}

fn list(deployment: &Deployment, arguments: &[&str]) -> Vec<Value> {
    let listed = run_json(&[&["dead", "list"], arguments].concat(), &deployment.config, 0);
    listed["dead"].as_array().unwrap_or_else(|| panic!("{listed}")).clone()
}

fn ids(deployment: &Deployment, arguments: &[&str]) -> Vec<String> {
    list(deployment, arguments).iter().map(|letter| letter["id"].as_str().unwrap().to_owned()).collect()
}

/// Creates a dead delivery: an award for user 77, who has no account.
async fn dead_delivery(deployment: &Deployment) -> (Child, String) {
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 77, 100).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'HELD'", 1)
        .await;
    deployment.insert_payment("e-0", 100, 7, 0).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL", 1)
        .await;
    let id = ids(deployment, &[]).pop().unwrap();
    (everything, id)
}

async fn dead_event(deployment: &Deployment, id: &str, event_type: &str, reason: &str) {
    deployment.insert_event(id, event_type, "{\"orderId\":9,\"userId\":7,\"amount\":1}").await;
    deployment.run(&format!(
        "UPDATE outbox_event SET status = 'DEAD', attempts = 20, last_error = '{reason}' WHERE event_id = '{id}'"
    ))
    .await;
}

async fn a_dead_delivery_is_requeued_and_applied_once_its_account_exists(deployment: Deployment) {
    let (everything, id) = dead_delivery(&deployment).await;
    let letter = &list(&deployment, &[])[0];
    assert!(id.starts_with("delivery:"), "{letter}");
    for (fact, wanted) in [
        ("side", "inbox"),
        ("consumer", "points-award"),
        ("key", "order:1:paid"),
        ("message_id", "e-1"),
        ("type", "OrderPaid"),
    ] {
        assert_eq!(letter[fact], wanted, "{fact}: {letter}");
    }
    assert!(letter["reason"].as_str().unwrap().contains("row"), "{letter}");
    assert!(letter.get("payload").is_none(), "{letter}");
    let shown = run_json(&["dead", "show", &id], &deployment.config, 0)["dead"].clone();
    let payload: Value = serde_json::from_str(shown["payload"]["content"].as_str().unwrap()).unwrap();
    assert_eq!((&payload["userId"], &shown["payload"]["truncated"]), (&77.into(), &false.into()));
    assert!(run_command(&["dead", "show", &id], &deployment.config).stdout.contains("77"));

    deployment.run("INSERT INTO points_account (user_id, points) VALUES (77, 0)").await;
    let requeued = run_json(
        &["dead", "requeue", &id, "--actor", "mei", "--note", "the account exists now"],
        &deployment.config,
        0,
    );

    assert_eq!(requeued["requeued"][0]["id"], id.as_str(), "{requeued}");
    assert_contains(&requeued.to_string(), &["the later messages of its aggregate wait for it"]);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 77", 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 0).await;
    assert!(ids(&deployment, &[]).is_empty());
    let audit = deployment.audit_log().await;
    assert_eq!(audit.len(), 1, "{audit:?}");
    assert_eq!((audit[0].0.as_str(), audit[0].2.as_str()), ("mei", "the account exists now"));
    run_command(&["dead", "requeue", &id], &deployment.config).assert_stderr(1, &["was already requeued at"]);
    assert_eq!(deployment.audit_log().await.len(), 1);
    assert_eq!(deployment.points(77).await, 100);
    drain(everything).await;
}

async fn status_shows_the_wait_for_the_order_and_a_requeue_names_the_later_event(deployment: Deployment) {
    let parked = |reason| format!("SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = '{reason}'");
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 77, 100).await;
    deployment.until(WAIT_LIMIT, &parked("HELD"), 1).await;
    deployment.insert_event_of(1, "e-2", "OrderPaid", r#"{"orderId":2,"userId":7,"amount":5}"#).await;
    deployment.until(WAIT_LIMIT, &parked("BEHIND"), 1).await;

    // A short wait is no problem.
    deployment.run("UPDATE consign_parked_delivery SET parked_at = {long_ago}").await;
    let status = run_command(&["status"], &deployment.config).unwrapped();
    assert_contains(&status.stdout, &["\"e-1\" is failing and holds back 1 later message"]);

    deployment.insert_payment("e-0", 100, 8, 0).await;
    deployment.until(WAIT_LIMIT, &parked("DEAD"), 1).await;
    let id = ids(&deployment, &[]).pop().unwrap();
    run_command(&["status"], &deployment.config)
        .assert_stdout(0, &[&format!("$ consign dead requeue {id}\n")]);
    assert_eq!(deployment.points(7).await, 0);

    let skip = ["skip", "--consumer", "points-award", "--message", "e-1", "--reason", "T-1"];
    run_command(&skip, &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 5).await;
    drain(everything).await;
    // The events of one transaction have equal times. The classic tables on MySQL have no sequence to tell them apart.
    if matches!(deployment.sql(), Sql::Sqlite(_)) {
        deployment.run("UPDATE outbox_event SET created_at = {long_ago}").await;
    }
    let later = "the later event \"e-2\" of its aggregate was applied";
    run_command(&["dead", "requeue", &id], &deployment.config)
        .assert_stderr(1, &[later, "--allow out-of-order"]);
    run_command(&["dead", "requeue", &id, "--allow", "out-of-order"], &deployment.config)
        .assert_stdout(0, &[later]);
}

async fn a_delivery_that_cannot_be_requeued_does_not_hold_back_its_batch(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.dead_letter_orders(1..=3).await;
    drain(everything).await;
    deployment.run("UPDATE consign_dead_delivery SET payload_bytes = 999 WHERE message_id = 'dead-2'").await;

    let result = run_json(&["dead", "requeue", "--all", "--yes"], &deployment.config, 1);

    assert_eq!(result["requeued"].as_array().unwrap().len(), 2, "{result}");
    assert_contains(&result["failed"].to_string(), &["of the message's 999 bytes"]);
    let left = list(&deployment, &[]);
    assert_eq!(left.iter().map(|letter| &letter["message_id"]).collect::<Vec<_>>(), ["dead-2"]);
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'REQUEUED'").await,
        2
    );
}

async fn a_dead_delivery_is_discarded_and_stays_in_its_table(deployment: Deployment) {
    let (everything, id) = dead_delivery(&deployment).await;

    let discarded =
        run_json(&["dead", "discard", &id, "--actor", "mei", "--note", "TICKET-812"], &deployment.config, 0);

    assert_eq!(discarded["discarded"][0]["id"], id.as_str(), "{discarded}");
    assert!(ids(&deployment, &[]).is_empty());
    assert_eq!(run_json(&["dead", "show", &id], &deployment.config, 0)["dead"]["resolution"], "discarded");
    assert_eq!(deployment.audit_log().await[0].2, "TICKET-812");
    run_command(&["dead", "requeue", &id], &deployment.config)
        .assert_stderr(1, &["was already discarded at"]);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 0);
    drain(everything).await;
}

async fn a_dead_event_is_requeued_and_sent_under_its_event_id(deployment: Deployment) {
    dead_event(&deployment, "e:9", "OrderPaid", "message too large").await;
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    let letters = list(&deployment, &["--side", "outbox"]);
    assert_eq!(letters.len(), 1, "{letters:?}");
    let letter = &letters[0];
    for (fact, wanted) in [
        ("id", "outbox:e:9"),
        ("side", "outbox"),
        ("event_id", "e:9"),
        ("type", "OrderPaid"),
        ("reason", "message too large"),
    ] {
        assert_eq!(letter[fact], wanted, "{fact}: {letter}");
    }
    assert_eq!(letter["attempts"], 20);
    assert_eq!(run_json(&["dead", "show", "outbox:e:9"], &deployment.config, 0)["dead"]["status"], "DEAD");

    let requeued = run_command(&["dead", "requeue", "outbox:e:9", "--actor", "mei"], &deployment.config);

    assert_eq!(requeued.code, 0, "{}", requeued.stderr);
    assert!(requeued.stdout.starts_with("outbox:e:9: requeued"), "{}", requeued.stdout);
    deployment
        .until(
            WAIT_LIMIT,
            "SELECT COUNT(*) FROM outbox_event WHERE event_id = 'e:9' AND status = 'SENT' AND attempts = 1",
            1,
        )
        .await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 1).await;
    assert_eq!(deployment.lines("SELECT event_id FROM consumed_operation").await, ["e:9"]);
    assert_eq!(deployment.audit_log().await[0].0, "mei");
    let sent = run_json(&["dead", "requeue", "outbox:e:9"], &deployment.config, 1);
    assert!(sent["failed"][0]["error"].as_str().unwrap().contains("the event is SENT"), "{sent}");
    drain(everything).await;
}

async fn an_event_is_discarded_and_never_sent(deployment: Deployment) {
    dead_event(&deployment, "e-1", "OrderPaid", "x").await;
    deployment.insert_event("e-2", "OrderPaid", "{\"orderId\":2,\"userId\":8,\"amount\":1}").await;

    let discarded =
        run_json(&["dead", "discard", "outbox:e-1", "outbox:e-2", "--note", "never"], &deployment.config, 0);

    assert_eq!(
        discarded["discarded"].as_array().unwrap().len(),
        2,
        "both DEAD and pending events can be discarded: {discarded}"
    );
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'DISCARDED'").await, 2);
    assert_eq!(deployment.audit_log().await.len(), 2);
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-3", 3, 9, 1).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 9", 1).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'DISCARDED'").await, 2);
    assert_eq!((deployment.points(7).await, deployment.points(8).await), (0, 0));
    drain(everything).await;
}

async fn a_filtered_requeue_is_a_dry_run_until_confirmed(deployment: Deployment) {
    for number in 0..7 {
        dead_event(&deployment, &format!("paid-{number}"), "OrderPaid", "too large").await;
    }
    dead_event(&deployment, "other-type", "OrderCreated", "too large").await;
    dead_event(&deployment, "other-reason", "OrderPaid", "bad header").await;
    let filters = ["--type", "OrderPaid", "--reason", "large"];
    assert_eq!(ids(&deployment, &filters).len(), 7);
    assert_eq!(ids(&deployment, &["--older-than", "1h"]).len(), 0);

    let plan =
        run_json(&[&["dead", "requeue", "--all"] as &[&str], &filters].concat(), &deployment.config, 0);
    assert_eq!(plan["planned"].as_array().unwrap().len(), 7, "{plan}");
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'").await,
        9,
        "a dry run must change nothing"
    );
    assert!(deployment.audit_log().await.is_empty());

    let few = run_json(
        &[&["dead", "requeue", "--all", "--yes", "--limit", "2"] as &[&str], &filters].concat(),
        &deployment.config,
        0,
    );
    assert_eq!((few["requeued"].as_array().unwrap().len(), &few["finished"]), (2, &true.into()), "{few}");
    let started = std::time::Instant::now();
    let rest = run_json(
        &[&["dead", "requeue", "--all", "--yes", "--rate", "10/s"] as &[&str], &filters].concat(),
        &deployment.config,
        0,
    );
    let elapsed = started.elapsed();
    assert_eq!(rest["requeued"].as_array().unwrap().len(), 5, "{rest}");
    assert!(elapsed.as_millis() >= 400, "five at ten per second take four pauses: {elapsed:?}");
    assert_eq!(
        deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD' ORDER BY event_id").await,
        ["other-reason", "other-type"]
    );
    assert_eq!(deployment.audit_log().await.len(), 7);
}

async fn filters_alone_choose_what_is_requeued_or_discarded(deployment: Deployment) {
    for number in 0..30 {
        dead_event(&deployment, &format!("created-{number:02}"), "OrderCreated", "too large").await;
    }
    dead_event(&deployment, "paid", "OrderPaid", "bad header").await;
    let dry = run_json(
        &["dead", "requeue", "--type", "OrderCreated", "--rate", "100", "--dry-run"],
        &deployment.config,
        0,
    );
    assert_eq!(dry["planned"].as_array().unwrap().len(), 30, "{dry}");
    assert!(deployment.audit_log().await.is_empty(), "nothing may be changed yet");

    let started = std::time::Instant::now();
    let requeued =
        run_command(&["dead", "requeue", "--type", "OrderCreated", "--rate", "100"], &deployment.config);
    let elapsed = started.elapsed();

    requeued.assert_stderr(0, &["requeued 30"]);
    assert!(elapsed.as_millis() >= 200, "three batches of ten take two pauses: {elapsed:?}");
    let fresh = "SELECT COUNT(*) FROM outbox_event WHERE event_type = 'OrderCreated' AND status = 'NEW' \
                 AND attempts = 0 AND available_at <= {now}";
    deployment.until(WAIT_LIMIT, &fresh.replace("{now}", deployment.now()), 30).await;
    let audit = deployment.audit_log().await;
    assert_eq!(audit.len(), 30);
    assert!(audit.iter().all(|(_, action, _)| action == "event_requeue"), "{audit:?}");

    let none =
        run_command(&["dead", "discard", "--reason", "header", "--older-than", "30d"], &deployment.config);
    assert!(none.stderr.contains("discarded 0"), "the event is too recent for the filter: {}", none.stderr);
    let discarded =
        run_json(&["dead", "discard", "--reason", "header", "--note", "TICKET-9"], &deployment.config, 0);
    assert_eq!(discarded["discarded"][0]["id"], "outbox:paid", "{discarded}");
    assert_eq!(
        deployment.lines("SELECT status FROM outbox_event WHERE event_id = 'paid'").await,
        ["DISCARDED"]
    );
    assert_eq!(deployment.audit_log().await.last().unwrap().2, "TICKET-9");
}

async fn the_destination_filter_follows_the_routes(deployment: Deployment) {
    for (id, event_type) in
        [("e-1", "OrderPaid"), ("e-2", "Order_Paid"), ("e-3", "billpaid"), ("e-4", "BillPaid")]
    {
        dead_event(&deployment, id, event_type, "x").await;
    }
    dead_event(&deployment, "e-5", "OrderPaid", "x").await;
    deployment.run("UPDATE outbox_event SET destination = 'bills' WHERE event_id = 'e-5'").await;
    let config = deployment.copy_config("routed.toml", |text| {
        text.replace(
            "[[route]]",
            "[destination.bills]\ntype = \"embedded\"\npath = \"bills.db\"\n\n\
             [[route]]\nevent_type = \"Order_Paid\"\ndestination = \"bills\"\n\n\
             [[route]]\nevent_type = \"Order*\"\ndestination = \"main\"\n\n\
             [[route]]\nevent_type = \"Bill*\"\ndestination = \"bills\"\n\n[[route]]",
        )
    });
    let listed = |destination: &str| {
        let listed = run_json(&["dead", "list", "--destination", destination], &config, 0);
        let mut ids = lines(&listed["dead"], &["event_id"]);
        ids.sort();
        ids
    };

    assert_eq!(listed("main"), ["e-1", "e-3"], "the last route takes every type");
    assert_eq!(listed("bills"), ["e-2", "e-4", "e-5"]);
}

async fn dead_letters_at_a_broker_are_named_with_their_queue(deployment: Deployment) {
    let plain = run_json(&["dead", "list"], &deployment.config, 0);
    assert_eq!(plain["notes"], json!([]));
    let config = deployment.copy_config("elsewhere.toml", |text| {
        text.replace(
            "attempts_max = 2\n",
            "attempts_max = 2\ndead_letter = { destination = \"main\", key = \"dead.points\" }\n",
        )
    });

    let ended = run_command(&["dead", "list", "--json"], &config);

    assert_eq!(ended.code, 0, "{}", ended.stderr);
    let listed: Value = serde_json::from_str(&ended.stdout).unwrap();
    let note = listed["notes"][0].as_str().unwrap_or_else(|| panic!("{listed}"));
    assert_contains(note, &["points-award", "\"main\"", "\"dead.points\"", "dead\""]);
    assert!(ended.stderr.contains("note: dead letters of consumer"), "{}", ended.stderr);
    let outbox = run_command(&["dead", "list", "--side", "outbox"], &config);
    assert!(
        !outbox.stderr.contains("note"),
        "the outbox has no dead letters at the broker: {}",
        outbox.stderr
    );
}

async fn outboxes_are_selected_by_name(deployment: Deployment) {
    let config = deployment.copy_config("two.toml", |text| {
        format!(
            "{text}\n[[outbox]]\nname = \"orders\"\n\n[[outbox]]\nname = \"bills\"\ntable = \"bill_event\"\n"
        )
    });
    run_command(&["migrate"], &config).assert_success();
    dead_event(&deployment, "e-1", "OrderPaid", "x").await;
    deployment.run("INSERT INTO bill_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, created_at) \
              VALUES ('e-1', 1, 'BillPaid', '{}', 'DEAD', 20, {now}, {now})")
        .await;

    let mut names = lines(&run_json(&["dead", "list"], &config, 0)["dead"], &["id"]);
    names.sort();
    assert_eq!(names, ["outbox/bills:e-1", "outbox/orders:e-1"]);
    run_command(&["dead", "requeue", "outbox:e-1"], &config).assert_stderr(1, &["orders, bills"]);
    run_command(&["dead", "requeue", "outbox/bills:e-1"], &config).assert_success();

    assert_eq!(deployment.lines("SELECT status FROM bill_event").await, ["NEW"]);
    assert_eq!(deployment.lines("SELECT status FROM outbox_event").await, ["DEAD"]);
}

async fn missing_tables_are_reported_and_the_rest_is_listed(deployment: Deployment) {
    dead_event(&deployment, "e-1", "OrderPaid", "x").await;
    deployment.run("DROP TABLE consign_dead_delivery").await;
    deployment.run("DROP TABLE consign_conflict").await;

    let listed = run_json(&["dead", "list"], &deployment.config, 1);
    assert_eq!(listed["dead"][0]["id"], "outbox:e-1", "{listed}");
    let note = listed["notes"][0].as_str().unwrap_or_else(|| panic!("{listed}"));
    assert_contains(note, &["inbox", "consign migrate"]);
    for command in [
        &["dead", "list", "--side", "inbox"] as &[&str],
        &["dead", "show", "delivery:1"],
        &["conflicts", "list"],
    ] {
        run_command(command, &deployment.config).assert_rejected(1, &["consign migrate"]);
    }
}

async fn invalid_names_and_filters_are_rejected_before_any_change(deployment: Deployment) {
    dead_event(&deployment, "e-1", "OrderPaid", "x").await;

    for (arguments, code, word) in [
        (&["dead", "requeue", "outbox:e-1", "41"] as &[&str], 1, "delivery:ID"),
        (&["dead", "requeue", "outbox:e-1", "outbox/bills:e-1"], 1, "no outbox \"bills\""),
        (&["dead", "requeue", "delivery:41"], 1, "no dead delivery:41"),
        (&["dead", "discard", "outbox:e-404"], 1, "no event"),
        (&["dead", "show", "delivery:x"], 1, "delivery:ID"),
        (&["dead", "requeue"], 2, "<ID>..."),
        (&["dead", "requeue", "outbox:e-1", "--all"], 2, "--all"),
        (&["dead", "requeue", "outbox:e-1", "--type", "OrderPaid"], 2, "--all"),
        (&["dead", "list", "--destination", "main", "--consumer", "points-award"], 2, "--destination"),
        (&["dead", "list", "--older-than", "2"], 2, "30d"),
        (&["dead", "requeue", "--all", "--rate", "0/s"], 2, "50/s"),
    ] {
        run_command(arguments, &deployment.config).assert_rejected(code, &[word]);
    }

    assert_eq!(deployment.lines("SELECT status FROM outbox_event").await, ["DEAD"]);
    assert!(deployment.audit_log().await.is_empty());
}

/// A requeue publishes an old event again, so it has the same age limit as `consign replay`.
async fn requeuing_beyond_the_replay_horizon_needs_force(deployment: Deployment) {
    for id in ["e-1", "e-2"] {
        dead_event(&deployment, id, "OrderPaid", "x").await;
    }
    deployment.run("UPDATE outbox_event SET created_at = {long_ago} WHERE event_id = 'e-1'").await;
    let dead = "SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'";

    for chosen in [&["outbox:e-2", "outbox:e-1"][..], &["--type", "OrderPaid"], &["--all", "--yes"]] {
        run_command(&[&["dead", "requeue"], chosen].concat(), &deployment.config)
            .assert_rejected(2, &["outbox:e-1", "replay_horizon_days is 7", "--force"]);
    }
    run_command(&["dead", "requeue", "--all"], &deployment.config).assert_stderr(0, &["would be rejected"]);
    assert_eq!(deployment.number(dead).await, 2);

    run_json(&["dead", "requeue", "outbox:e-2"], &deployment.config, 0);
    run_json(&["dead", "requeue", "outbox:e-1", "--force"], &deployment.config, 0);
    assert_eq!(deployment.number(dead).await, 0);
}

async fn operators_are_warned_that_an_event_may_have_been_sent(deployment: Deployment) {
    for id in ["e-1", "e-2", "e-3"] {
        dead_event(&deployment, id, "OrderPaid", "x").await;
    }
    let attempt = |id: &str, outcome: &str, detail: &str| {
        format!(
            "INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail) \
             VALUES ('{id}', 't', 'relay', {{now}}, '{outcome}', '{detail}')"
        )
    };
    deployment.run(&attempt("e-1", "retry", "unknown: no confirm before the publish deadline")).await;
    deployment.run(&attempt("e-2", "swept", "the lease ended")).await;
    deployment.run(&attempt("e-3", "dead", "message too large")).await;
    let maybe_sent =
        |id: &str| run_json(&["dead", "show", id], &deployment.config, 0)["dead"]["maybe_sent"].clone();
    assert_eq!(["outbox:e-1", "outbox:e-2", "outbox:e-3"].map(maybe_sent), [true, true, false]);

    let requeued = run_command(&["dead", "requeue", "outbox:e-1", "outbox:e-3"], &deployment.config);
    let discarded = run_command(&["dead", "discard", "outbox:e-2"], &deployment.config);

    let warns = |line: Option<&str>| line.unwrap().contains("may already have reached its consumers");
    let mut lines = requeued.stdout.lines();
    assert_eq!((warns(lines.next()), warns(lines.next())), (true, false), "{}", requeued.stdout);
    assert!(warns(discarded.stdout.lines().next()), "{}", discarded.stdout);
}
