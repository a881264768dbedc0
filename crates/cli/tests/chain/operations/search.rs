//! The dashboard's filters and its search box.

use std::collections::BTreeSet;

use crate::harness::command::{run_command, run_with_variables};
use crate::harness::{Child, Deployment, assert_contains};
use crate::metrics::LISTEN;
use crate::web::{Client, quoted};

super::on_both! {
    filters_and_searches_find_exactly_the_matching_rows
    an_aggregate_or_a_key_is_found_in_all_retained_history
}
super::on_postgres! {
    filters_and_searches_find_exactly_the_matching_rows
    an_aggregate_or_a_key_is_found_in_all_retained_history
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

    assert_eq!(quoted(&page, "name=\"group\" value=").len(), 4, "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dead_letter_of_a_consumer_is_found_by_its_aggregate() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.dead_letter_orders(43..=43).await;

    assert_contains(&Client::of(&program).await.get("/dead?key=43").await.body, &["/delivery/1"]);
}
