//! The dashboard's filters and its search box.

use std::collections::BTreeSet;

use crate::harness::command::{run_command, run_with_variables, set_up};
use crate::harness::events::numbers_table;
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::web::{Client, quoted};

super::on_both! {
    filters_and_searches_find_exactly_the_matching_rows
    an_aggregate_or_a_key_is_found_in_all_retained_history
    a_computed_key_finds_its_event_in_every_state
    an_aggregate_is_found_in_all_history_of_an_adopted_table
}
super::on_postgres! {
    filters_and_searches_find_exactly_the_matching_rows
    an_aggregate_or_a_key_is_found_in_all_retained_history
    a_computed_key_finds_its_event_in_every_state
    an_aggregate_is_found_in_all_history_of_an_adopted_table
}

async fn filters_and_searches_find_exactly_the_matching_rows(deployment: Deployment) {
    deployment.append_config(LISTEN);
    deployment.insert_history(12).await;
    deployment.run(
        "UPDATE outbox_event SET status = 'DEAD', last_error = '100% full' WHERE event_id IN ('e-2', 'e-3');
         UPDATE outbox_event SET event_type = 'Refunded', destination = 'bank', last_error = 'too large',
             available_at = {now} WHERE event_id IN ('e-3', 'e-4');
         INSERT INTO consign_dead_delivery (consumer_name, content_digest, business_key, message_type, source, reason,
             payload, payload_bytes, count, first_seen_at, last_seen_at)
         VALUES ('points-award', 'd', 'k', 'Refunded', 'q', 'see `consign doctor`', '', 0, 1, {now}, {now});
         UPDATE consign_dead_delivery SET headers = '{\"consign-aggregate-id\":\"31\"}';
         UPDATE outbox_event SET available_at = '2001-02-03 12:00:00.000000' WHERE event_id = 'e-2'",
    )
    .await;
    let program = Child::start("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;

    for (path, ids, text) in [
        ("/events?type=Refunded", "e-4", "DEAD 1<"),
        ("/events?type=refunded", "", "match the filter"),
        ("/events?status=DEAD&destination=main", "e-2", "SENT 9<"),
        ("/events?status=DEAD&error=%25", "e-2", "SENT 0<"),
        ("/events?status=DEAD&error=_", "", "DEAD 0<"),
        ("/events?status=DEAD&to=30d", "e-2", "DEAD 1<"),
        ("/events?from=1h&to=9999-01-01", "e-4", "SENT 1<"),
        ("/events?key=11", "e-11", "SENT 1<"),
        ("/events?status=SENT&due=x&id=y&order=oldest&type=Refund", "", "No further events"),
        ("/events?from=2026-02-30", "", "is not a time"),
        ("/events?error=%00", "", "no NUL character"),
        (&format!("/search?q={}", "x".repeat(1025)), "", "at most 1024 characters"),
        ("/dead?type=Refunded", "e-3 1", "see <code>consign doctor"),
        ("/dead?destination=points-award&key=k&from=1h", "1", "cause: 1<"),
        ("/dead?type=Refunded+", "e-3 1", "cause: 2<"),
        ("/dead?key=31", "1", "cause: 1<"),
        ("/dead?key=3", "e-3", "cause: 1<"),
        ("/dead?from=2001-02-03&to=2001-02-03", "e-2", "cause: 1<"),
        ("/dead?to=2001-02-03+11:00", "", "No dead letters match"),
        ("/dead?destination=bank", "e-3", "required for: Discard"),
        ("/dead?error=%25&to=30d", "e-2", "cause: 1<"),
        ("/dead?error=%F0%9F%98%80", "", "No dead letters match"),
        ("/search?q=Refunded", "", "status=DEAD&amp;type=Refunded"),
        ("/search?q=e-", "e-1 e-2 e-3 e-4 e-5 e-6 e-7 e-8 e-9 e-10 e-11 e-12", "start with"),
        ("/search?q=12", "e-12", "of this aggregate"),
        ("/search?q=e_", "", "Nothing was found"),
        ("/event?id=e-13", "", "No event with this id"),
    ] {
        let page = client.get(path).await.body;

        let links = quoted(&page, " href=");
        let listed = links.iter().filter(|link| !link.contains("theme=") && !link.contains("language="));
        let listed =
            listed.filter_map(|link| link.strip_prefix("/event?id=").or(link.strip_prefix("/delivery/")));
        let mut listed: Vec<_> = listed.collect();
        let mut ids: Vec<_> = ids.split_whitespace().collect();
        listed.sort_unstable();
        ids.sort_unstable();
        assert_eq!(listed, ids, "{path}");
        assert!(page.contains(text) && !page.contains("missing"), "{path}: {page}");
    }
}

/// Inserts so many events that `e-1` is not among the newest rows. It has the aggregate 150000 and the key `old-key`.
async fn insert_long_history(deployment: &Deployment) {
    deployment.insert_history(4_100).await;
    deployment
        .run(
            "UPDATE outbox_event SET available_at = {now} WHERE event_id <> 'e-1';
         UPDATE outbox_event SET aggregate_id = '150000', business_key = 'old-key' WHERE event_id = 'e-1'",
        )
        .await;
}

async fn an_aggregate_or_a_key_is_found_in_all_retained_history(deployment: Deployment) {
    insert_long_history(&deployment).await;
    let program = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;

    for (arguments, first_line) in [
        (&["trace", "--aggregate", "150000"][..], "e-1: "),
        (&["trace", "old-key"], "e-1: "),
        (&["trace", "--aggregate", "150001"], "150001: not found"),
    ] {
        let traced = run_command(arguments, &deployment.config).stdout;
        assert!(traced.starts_with(first_line), "{traced}");
    }
    let page = client.get("/search?q=150000").await.body;
    assert!(page.contains("/event?id=e-1\"") && !page.contains("partial"), "{page}");
    assert_eq!(client.get("/search?q=old-key").await.header("location"), "/event?id=e-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_whose_scan_times_out_begins_by_saying_so_and_never_reports_absence() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    insert_long_history(&deployment).await;

    for arguments in [&["trace", "--aggregate", "150000"][..], &["trace", "old-key"]] {
        let runs = (1..20).map(|nth| {
            run_with_variables(
                arguments,
                &deployment.config,
                &[("CONSIGN_READ_FAULT", &format!("timeout@{nth}"))],
            )
        });
        let mut runs = runs.inspect(|run| assert!(!run.stdout.contains("not found"), "{}", run.stdout));
        let partial = runs.find(|run| run.stdout.starts_with("partial search: ")).unwrap();
        assert!(partial.code == 3 && !partial.stdout.contains("no row has"), "{}", partial.stdout);
    }

    let program = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;
    // The page's reads run concurrently, so their order varies. If only the scan for the key fails, the one for the
    // aggregate still finds the event.
    let mut has_event = BTreeSet::new();
    for nth in (1..25).cycle().take(1000) {
        let page = client.get(&format!("/search?q=150000&read_fault=timeout@{nth}")).await.body;
        assert!(!page.contains("Nothing was found"), "{page}");
        let first_line = page.split_once("</h1>").unwrap().1.split_once("</p>").unwrap().0;
        has_event.extend(first_line.contains("This search is partial").then(|| page.contains("id=e-1\"")));
        if has_event.len() == 2 {
            return;
        }
    }
    panic!("expected each of the two scans to fail: {has_event:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_with_several_readings_shows_each() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    for (id, order) in [("77", 5), ("first", 77), ("second", 77), ("88", 6), ("keyed", 7), ("shipped", 8)] {
        deployment.insert_payment(id, order, 7, 10).await;
    }
    deployment
        .run(
            "UPDATE outbox_event SET business_key = '88' WHERE event_id = 'keyed';
         UPDATE outbox_event SET business_key = 'delivery:1' WHERE event_id = 'shipped'",
        )
        .await;
    let program = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;

    for (text, readings) in [
        ("77", &["/event?id=77", "of this aggregate", "/event?id=first", "/event?id=second"][..]),
        ("88", &["/event?id=88", "/event?id=keyed"]),
        ("delivery:1", &["/delivery/1", "/event?id=shipped"]),
    ] {
        assert_contains(&client.get(&format!("/search?q={text}")).await.body, readings);
    }
    for (text, page) in [("first", "/event?id=first"), ("delivery:2", "/delivery/2")] {
        assert_eq!(client.get(&format!("/search?q={text}")).await.header("location"), page);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_calls_are_grouped_by_their_http_status() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.insert_history(5).await;
    for (order, status) in (1..).zip([400, 409, 413, 422, 422]) {
        let reason = format!("the provider answered {status}, body: order {order}");
        deployment.run(&format!("UPDATE outbox_event SET status = 'DEAD', last_error = '{reason}' WHERE event_id = 'e-{order}'")).await;
    }
    let program = Child::monitored("dashboard", &deployment.config, &[]);

    let page = Client::of(&program).await.get("/dead").await.body;

    assert_eq!(page.matches("card letters").count(), 4, "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_finds_its_duplicates_and_a_conflict_names_every_applied_content() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let run = |arguments: &[&str]| run_command(arguments, &deployment.config).unwrapped();
    for (id, amount) in [("ten", 10), ("again", 10), ("hundreds", 200), ("thousands", 3000)] {
        deployment.insert_payment(id, 80, 7, amount).await;
    }
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;
    deployment.until_sent(WAIT_LIMIT, 4).await;

    run(&["trace", "order:80:paid"]).assert_stdout(3, &["4 traces", "a duplicate of"]);
    run(&["conflicts", "resolve", "1", "--reprocess"]).assert_success();
    deployment.until(WAIT_LIMIT, "SELECT COUNT(resolved_at) FROM consign_conflict", 1).await;

    run(&["conflicts", "show", "2"]).assert_stdout(0, &["also applied user_id=7, amount=10 "]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dead_letter_of_a_consumer_is_found_by_its_aggregate() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.dead_letter_orders(43..=43).await;

    assert_contains(&Client::of(&program).await.get("/dead?key=43").await.body, &["/delivery/1"]);
}

async fn a_computed_key_finds_its_event_in_every_state(deployment: Deployment) {
    let assert_found = |key: &str, parts: &[&str]| {
        run_command(&["trace", key], &deployment.config).unwrapped().assert_stdout(3, parts);
    };
    insert_long_history(&deployment).await;
    deployment.run("DELETE FROM consumed_operation WHERE event_id = 'e-1'").await;
    deployment.insert_payment("waiting", 9_001, 7, 10).await;
    assert_found("order:1:paid", &["e-1: "]);
    assert_found("order:9001:paid", &["waiting: not done"]);
    assert_found("order:9002:paid", &["order:9002:paid: not found"]);

    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.dead_letter_orders(9_003..=9_003).await;
    deployment.insert_payment("failing", 9_004, 55, 10).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 1).await;
    deployment.insert_payment("conflict", 9_001, 7, 99).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'", 0).await;

    let client = Client::of(&program).await;
    assert_eq!(client.get("/search?q=order:9003:paid").await.header("location"), "/event?id=dead-9003");
    for (aggregate, outcomes) in [
        (9_001, &["points-award: applied", "points-award: conflict", "/conflict/1"][..]),
        (9_003, &["points-award: dead letter", "/delivery/1"]),
        (9_004, &["points-award: waits for a retry"]),
    ] {
        assert_contains(&client.get(&format!("/search?q={aggregate}")).await.body, outcomes);
    }
    // The consumer's records suffice, as if another service had sent the events.
    deployment.run("DELETE FROM outbox_event").await;
    assert_found("order:9003:paid", &["dead-9003: ", "dead show delivery:1"]);
    assert_found("order:9004:paid", &["failing: ", "stored for a retry"]);
}

async fn an_aggregate_is_found_in_all_history_of_an_adopted_table(deployment: Deployment) {
    deployment
        .run(&format!(
            r#"CREATE TABLE polled (id INT PRIMARY KEY, kind VARCHAR(20), body TEXT, sale VARCHAR(20), sent_at TIMESTAMP NULL);
            {} INSERT INTO polled SELECT n, 'OrderShipped', '{{}}', CONCAT('s', n), {{now}} FROM numbers WHERE n > 1;
            INSERT INTO polled VALUES (1, 'OrderPaid', '{{"orderId":42,"userId":7,"amount":10}}', '42', {{now}});
            INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount)
            VALUES ('points-award', 'order:42:paid', 'a-1', 7, 10)"#,
            numbers_table(6_000)
        ))
        .await;
    deployment.append_config(
        "[[outbox]]\ntable = 'polled_retry'\nid_prefix = 'a-'\n[outbox.source]\ntable = 'polled'\npending.sent_at = 'NULL'\n\
         sent.sent_at = 'NOW'\ncolumns = { event_id = 'id', event_type = 'kind', payload = 'body', aggregate_id = 'sale' }",
    );
    set_up(&deployment.config);
    let program = Child::monitored("dashboard", &deployment.config, &[]);

    let page = Client::of(&program).await.get("/search?q=42").await.body;

    let (_, aggregate) = page.split_once("Events of this aggregate").unwrap_or_else(|| panic!("{page}"));
    assert_contains(aggregate, &["/event?id=a-1\"", "points-award: applied"]);
    assert!(!page.contains("missing") && !page.contains("Unknown"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_pages_its_conflicts_and_filters_its_audit_log() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let program = Child::monitored("run", &deployment.config, &[]);
    for amount in 0..=51 {
        deployment.insert_payment(&format!("e-{amount}"), 1, 7, amount).await;
    }
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 51).await;
    let client = Client::of(&program).await;

    let next = quoted(&client.get("/conflicts").await.body, "rel=\"next\" href=").remove(0);
    assert_eq!(client.get(&next).await.body.matches("href=\"/conflict/").count(), 1);

    for (id, note) in [("1", "100% sure"), ("2", "T-2")] {
        run_command(&["conflicts", "resolve", id, "--keep", "--note", note], &deployment.config)
            .assert_success();
    }
    let page = client.get("/audit?text=%25").await.body;
    assert!(page.contains("100% sure") && !page.contains("T-2"), "{page}");
}
