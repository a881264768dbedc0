//! The dashboard over plain HTTP: access control, actions, and the query cost of pages.

use std::collections::BTreeSet;

use consign_conformance::proxy::Cut;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::on_both;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::events::numbers_table;
use crate::harness::{Child, Deployment, WAIT_LIMIT, proxied};
use crate::metrics::LISTEN;
use crate::web::{Client, quoted};

on_both! {
    dead_deliveries_are_tried_and_then_requeued_in_steps
    pagination_skips_no_events_with_equal_timestamps
}
super::on_postgres! { dead_deliveries_are_tried_and_then_requeued_in_steps }

const PAGES: [&str; 13] = [
    "/",
    "/events",
    "/events?status=SENT&type=OrderPaid&destination=main&key=1&from=1h&to=9999-01-01",
    "/event/e-1",
    "/search?q=1",
    "/dead?destination=points-award&error=0&from=1h",
    "/delivery/1",
    "/conflicts",
    "/conflict/1",
    "/reconcile",
    "/flow",
    "/doctor",
    "/audit",
];
const ACTIONS: [(&str, &str); 8] = [
    ("/dead", "action=try&id=delivery:1"),
    ("/dead", "action=discard&id=delivery:1&note=T-1&count=1"),
    ("/event?id=e-2", "action=replay"),
    ("/conflict/1", "action=keep&count=1"),
    ("/reconcile", "action=run"),
    ("/flow?consumer=points-award", "action=pause"),
    ("/flow?consumer=points-award", "action=resume"),
    ("/events?type=OrderPaid", "action=retry_all"),
];
const OPERATOR: &str = "the-token-of-an-operator";
const VIEWER: &str = "the-token-of-a-viewer";

/// Returns a deployment with a conflict and a dead delivery. Its `[dashboard]` section has two tokens and `keys`.
async fn deploy_with_failures(keys: &str) -> (Deployment, Child, Client) {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.copy_config("mei.token", |_| OPERATOR.into());
    deployment.copy_config("wall.token", |_| VIEWER.into());
    deployment.append_config(&format!(
        "{LISTEN}{keys}\ntoken = [{{ name = \"mei\", file = \"mei.token\", role = \"operator\" }}, \
         {{ name = \"wall\", file = \"wall.token\", role = \"viewer\" }}]\n[reconcile]\nwork_folder = \"work\""
    ));
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment
        .insert_event(
            "e-1",
            "OrderPaid",
            r#"{"orderId":1,"userId":7,"amount":987654321,"by":{"card":"gold-4111"}}"#,
        )
        .await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
    deployment.insert_payment("other", 1, 7, 5).await;
    deployment.insert_payment("e-2", 2, 7, 5).await;
    deployment.dead_letter_orders(3..=3).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    let client = Client::of(&program).await;
    (deployment, program, client)
}

fn bearing(client: &Client, token: &str) -> Client {
    client.with("authorization", &format!("Bearer {token}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_checks_the_token_and_the_origin() {
    let (deployment, program, anonymous) =
        deploy_with_failures("proxy = { from = [\"127.0.0.2\"], operators = [\"sre\"] }").await;
    let viewer = bearing(&anonymous, VIEWER);
    let entered =
        anonymous.on_a_page().post("/login", &format!("token={OPERATOR}&next=//elsewhere.test")).await;
    assert_eq!((entered.status(), entered.header("location")), (303, "/elsewhere.test"));
    let operator = anonymous.with("cookie", entered.header("set-cookie").split(';').next().unwrap());
    let (unsigned, _) = entered.header("set-cookie").split(';').next().unwrap().rsplit_once('.').unwrap();
    let pretender = anonymous
        .with("x-forwarded-user", "mei")
        .with("x-forwarded-groups", "sre")
        .with("cookie", &format!("{unsigned}.AA"));

    // The metrics appear only after the first database sample.
    viewer.until("/metrics", "consign_store_up").await;
    for path in PAGES.into_iter().chain(["/live", "/history", "/history?range=7d", "/?range=5m", "/metrics"])
    {
        let seen = viewer.get(path).await;
        assert_eq!(
            [anonymous.get(path).await.status(), pretender.get(path).await.status(), seen.status()],
            [401, 401, 200],
            "{path}"
        );
        assert!(seen.header("content-security-policy").starts_with("default-src 'none'"), "{path}");
        assert!(
            ["987654321", "gold-4111", "name=\"action\""].iter().all(|hidden| !seen.body.contains(hidden)),
            "{seen:?}"
        );
    }
    for (path, form) in ACTIONS.into_iter().chain([
        ("/task/1", ""),
        ("/worker-task?id=e-1", "note=n"),
        ("/effects?id=e-1", "action=done&reference=r"),
    ]) {
        for (client, status) in [
            (pretender.on_a_page(), 401),
            (viewer.on_a_page(), 403),
            (operator.clone(), 403),
            (operator.with("origin", "http://127.0.0.1:1"), 403),
            (operator.on_a_page().with("sec-fetch-site", "cross-site"), 403),
            (operator.with("host", "rebound.test").with("origin", "http://rebound.test"), 421),
        ] {
            assert_eq!(client.post(path, form).await.status(), status, "{path}");
        }
    }
    let wrong = bearing(&anonymous, "the-token-of-nobody");
    let routes = PAGES
        .map(|path| ("GET", path, ""))
        .into_iter()
        .chain(ACTIONS.map(|(path, form)| ("POST", path, form)));
    for (guess, (method, path, form)) in routes.enumerate() {
        assert_eq!(
            wrong.send(method, path, form).await.status(),
            if guess < 10 { 401 } else { 429 },
            "{path}"
        );
    }
    assert!(wrong.get("/?language=zh").await.body.contains("请一分钟后再试"));
    assert_eq!((deployment.audit_log().await, wrong.get("/healthz").await.status()), (Vec::new(), 200));

    operator.until("/conflict/1", "<mark>≠ 987654321</mark>").await;
    for (path, form) in ACTIONS {
        let done = operator.on_a_page().post(path, form).await;
        assert!(matches!(done.status(), 200 | 303), "{done:?}");
    }
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(DISTINCT action) FROM consign_audit WHERE actor = 'mei'", 7)
        .await;
    assert_eq!(
        operator.on_a_page().post("/conflict/1", "action=reprocess&note=late&count=1").await.status(),
        409
    );
    deployment.until_at_least(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_reconcile", 1).await;
    assert!(!program.log().contains("the-token-of"));
}

#[tokio::test(flavor = "multi_thread")]
async fn links_work_behind_a_proxy_and_reveal_no_masked_values() {
    let keys = "url = \"https://ops.test/consign/\"\nredact = [\"Card\", \"amount\"]\nreadonly = true\n\
                proxy = { from = [\"127.0.0.0/8\"], operators = [\"sre\"] }";
    let (deployment, _program, client) = deploy_with_failures(keys).await;
    let proxy =
        client.with("host", "ops.test").with("x-forwarded-user", "mei").with("x-forwarded-groups", "sre");
    let mut open = vec!["/consign/".to_owned()];
    let mut seen = BTreeSet::new();

    while let Some(link) = open.pop() {
        let stripped = link.strip_prefix("/consign").unwrap_or_else(|| panic!("{link} lacks the prefix"));
        for page in [proxy.get(&link).await, proxy.get(stripped).await] {
            // A search with one result leads to its event.
            if link.contains("/search?") && page.status() == 303 {
                let event = page.header("location").to_owned();
                open.extend(seen.insert(event.clone()).then_some(event));
                continue;
            }
            assert_eq!(page.status(), 200, "{link}: {page:?}");
            assert!(!page.body.contains("gold-4111") && !page.body.contains("987654321"), "{page:?}");
            assert!(
                quoted(&page.body, " action=").iter().all(|action| action.starts_with("/consign/")),
                "{page:?}"
            );
            let links = [" href=", " src=", " data-live-from=", " data-history-from="]
                .into_iter()
                .flat_map(|name| quoted(&page.body, name));
            // Following the links of filtered lists would only combine the same parameters.
            let links = links.filter(|_| !link.contains("&type=") && !link.contains("&destination="));
            open.extend(
                links.filter(|link| link != "#main" && !link.contains("theme=") && seen.insert(link.clone())),
            );
        }
    }

    assert!(
        ["/consign/conflict/1", "/consign/delivery/1?language=zh"].iter().all(|link| seen.contains(*link)),
        "{seen:?}"
    );
    proxy.until("/event/e-1", "/by/card").await;
    for (path, form) in ACTIONS {
        assert_eq!(
            proxy.with("origin", "https://ops.test").post(path, form).await.status(),
            403,
            "readonly: {path}"
        );
    }
    assert_eq!(deployment.audit_log().await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payload_in_base64_is_hidden_if_fields_are_masked() {
    /// `<card>4111</card>`, as a JSON column holds it for a push.
    const STORED: &str = "PGNhcmQ+NDExMTwvY2FyZD4=";
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!("{LISTEN}redact = ['card']"));
    deployment.insert_event("e-1", "OrderPaid", &format!("{STORED:?}")).await;
    let dashboard = Child::start("dashboard", &deployment.config, &[]);

    let page = Client::of(&dashboard).await.get("/event/e-1").await.body;

    assert!(page.contains("The payload is hidden") && !page.contains(STORED), "{page}");
}

/// Selects all dead letters and submits `action`. Returns the path of the task's page.
async fn press(client: &Client, action: &str) -> String {
    let ids = quoted(&client.get("/dead").await.body, "name=\"id\" value=");
    let form = format!("action={action}&note=T-1&count={}&id={}", ids.len(), ids.join("&id="));
    let begun = client.post("/dead", &form).await;
    assert_eq!(begun.status(), 303, "{begun:?}");
    begun.header("location").to_owned()
}

async fn dead_deliveries_are_tried_and_then_requeued_in_steps(deployment: Deployment) {
    const OPEN: &str = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
    deployment.append_config(LISTEN);
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.dead_letter_orders(1..=3).await;
    drain(program).await;
    let dashboard = Child::start("dashboard", &deployment.config, &[]);
    let client = Client::of(&dashboard).await.on_a_page();
    let tried = async || client.post("/dead", "action=try&id=delivery:1").await.body;

    client.until("/", "points-award · 3 dead letters").await;
    client.until("/", "changed 0 rows, expected exactly 1").await;
    assert!(tried().await.contains("rolled back: statement 1 matched 0 rows"));
    deployment.run("INSERT INTO points_account VALUES (55, 0)").await;
    assert!(tried().await.contains("rolled back: the message would be applied"));
    assert_eq!(
        client.post("/dead", "action=discard&id=delivery:1").await.status(),
        400,
        "a discard must require a note"
    );
    // No consumer is running, so the first requeued delivery is not applied.
    let task = press(&client, "requeue").await;
    deployment.until(WAIT_LIMIT, OPEN, 2).await;
    client.post(&task, "").await;
    client.until(&task, "remaining dead letters are unchanged").await;
    assert_eq!((deployment.number(OPEN).await, deployment.points(55).await), (2, 0));

    let refused = client.post("/dead", "action=discard&note=T-1&count=1&id=delivery:1").await;
    client.until(refused.header("location"), "No dead letter was changed").await;

    let _consumer = Child::start("consume", &deployment.config, &[]);
    client.until(&press(&client, "requeue").await, "Finished").await;

    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 55", 30).await;
    client.until("/flow", "<div>consume</div>").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_requeue_rejects_old_events_and_stops_when_an_event_fails_again() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(LISTEN);
    deployment.insert_history(30).await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD'; UPDATE outbox_event SET headers = '[' WHERE event_id = 'e-11'").await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    let client = Client::of(&program).await.on_a_page();
    client.until(&press(&client, "requeue").await, "replay_horizon_days").await;
    assert_eq!(deployment.audit_log().await, []);
    deployment.run("UPDATE outbox_event SET created_at = {now}").await;

    client.until(&press(&client, "requeue").await, "e-11</a> failed again").await;

    assert_eq!(deployment.audit_log().await.len(), 11, "expected a step of one event and a step of ten");
}

/// Returns a dashboard with the dead events `e-1` to `e-27`. No relay runs, so a requeue waits after its first step.
async fn deploy_with_dead_events() -> (Deployment, Child, Client) {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(LISTEN);
    deployment.insert_history(27).await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD', created_at = {now}").await;
    let program = Child::start("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await.on_a_page();
    (deployment, program, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_discard_or_a_requeue_of_several_starts_only_when_its_count_is_confirmed() {
    let (deployment, _program, client) = deploy_with_dead_events().await;
    deployment.run("UPDATE outbox_event SET event_id = 'e 2%20' WHERE event_id = 'e-2'").await;
    let list = client.get("/dead").await.body;
    let all = quoted(&list, "name=\"all\" value=").remove(0).replace('%', "%25").replace(' ', "+");
    assert!(!list.contains(" checked"), "{list}");

    for (form, status, text) in [
        ("action=discard".to_owned(), 400, "Select at least one"),
        ("action=discard&id=e-1".to_owned(), 200, "Discard 1 dead letter?"),
        (format!("action=discard&all={all}&id=outbox:e-1"), 200, "Discard 27 dead letters?"),
        (format!("action=discard&all={all}&count=1"), 200, "Discard 27 dead letters?"),
        (format!("action=requeue&all={all}"), 200, "Requeue 27 dead letters?"),
        (format!("action=cancel&all={all}&count=27"), 200, "value=\"&lt;T-1&gt;\""),
    ] {
        let page = client.post("/dead", &format!("{form}&note=<T-1>")).await;
        assert!(page.status() == status && page.body.contains(text), "{form}: {page:?}");
        assert!(!page.body.contains("<T-1>"), "{form}: {page:?}");
    }
    assert_eq!(deployment.audit_log().await, []);

    let begun = client.post("/dead", &format!("action=discard&all={all}&count=27&note=T-1")).await;
    client.until(begun.header("location"), "Finished.").await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'DISCARDED'").await, 27);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_acts_once() {
    const REQUEUE: &str = "action=requeue&note=T-1&count=2&id=e-1&id=e-2";
    let (deployment, _program, client) = deploy_with_dead_events().await;
    let send = async |path: &str, form: &str, form_id: &str| {
        let reply = client.post(path, &format!("{form}&form_id={form_id}")).await;
        assert_eq!(reply.status(), 303, "{reply:?}");
        reply.header("location").to_owned()
    };

    let (task, repeated) = tokio::join!(send("/dead", REQUEUE, "a"), send("/dead", REQUEUE, "a"));
    assert_eq!([&repeated, &send("/dead", REQUEUE, "other-tab").await], [&task; 2]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW'", 1).await;
    client.post(&task, "").await;
    client.until(&task, "An operator stopped the task").await;
    assert_eq!(send("/dead", REQUEUE, "a").await, task, "the request arrives after its task has ended");
    assert!(!client.get("/dead").await.body.contains("A task is running"));

    // A relay may send a replayed event before the second request arrives.
    for form_id in ["b", "b", "c"] {
        deployment
            .run("UPDATE outbox_event SET status = 'SENT', available_at = {now} WHERE event_id = 'e-3'")
            .await;
        send("/event?id=e-3", "action=replay", form_id).await;
    }
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_audit WHERE action = 'event_replay'").await,
        2
    );
}

async fn pagination_skips_no_events_with_equal_timestamps(deployment: Deployment) {
    deployment.append_config(LISTEN);
    deployment.insert_history(120).await;
    let program = Child::start("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;

    for order in ["newest", "oldest"] {
        let mut next = vec![format!("/events?status=SENT&order={order}")];
        let mut events = Vec::new();
        while let Some(link) = next.pop() {
            let page = client.get(&link).await.body;
            events.extend(quoted(&page, " href=").into_iter().filter(|link| link.starts_with("/event?")));
            next = quoted(&page, "rel=\"next\" href=");
        }

        assert_eq!((events.len(), events.iter().collect::<BTreeSet<_>>().len()), (120, 120), "{order}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn pages_read_few_rows_and_are_not_blocked_by_other_clients() {
    const READ: &str = "SELECT SUM(count_fetch) FROM performance_schema.table_io_waits_summary_by_table WHERE object_schema = DATABASE()";
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    deployment.append_config(LISTEN);
    deployment.insert_history(6_000).await;
    deployment.run(&format!(
        "{} INSERT INTO outbox_event (event_id, event_type, payload, status, available_at, created_at)
         SELECT CONCAT('x-', n), 'OrderPaid', '{{}}', IF(n <= 10000, 'DEAD', 'NEW'), {{now}}, {{now}} FROM numbers;
         INSERT INTO consign_audit (at, actor, action, subject) SELECT {{now}}, 'mei', 'event_replay', n FROM numbers LIMIT 2000",
        numbers_table(12_000)
    ))
    .await;
    let program = Child::start("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;
    let mut deaf = Vec::new();
    for _ in 0..8 {
        deaf.push(TcpStream::connect(&client.address).await.unwrap());
        deaf.last_mut().unwrap().write_all(b"GET /dead HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    }
    client.until("/", "10000 dead events").await;
    let middle = quoted(&client.get("/events?status=SENT").await.body, "rel=\"next\" href=")
        .remove(0)
        .replace("id=e-9", "id=e-3");

    for (path, rows) in [
        ("/dead", 500..=2_000),
        ("/", 0..=0),
        ("/live", 0..=0),
        ("/history", 0..=0),
        ("/flow", 0..=0),
        // The tabs count 5,000 SENT, 5,000 DEAD and 2,000 NEW rows.
        ("/events", 12_025..=12_040),
        (&middle, 12_025..=12_040),
        ("/events?type=none", 22_000..=22_020),
        ("/event/e-77", 1..=20),
        // After the newest rows, it reads all 18,000 once for the key and once for the aggregate.
        // The search for a cancelled event adds 1,000.
        ("/search?q=nobody", 36_000..=69_300),
        ("/conflicts", 0..=60),
        ("/reconcile", 0..=60),
        ("/audit?before=1000", 50..=60),
    ] {
        // The metrics sampler also reads rows, which can only raise a count, so retry.
        let mut counts = Vec::new();
        while !counts.last().is_some_and(|read| rows.contains(read)) {
            assert!(counts.len() < 10, "{path} reads {counts:?} rows");
            let before = deployment.number(READ).await;
            assert_eq!(client.get(path).await.status(), 200, "{path}");
            counts.push(deployment.number(READ).await - before);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn every_page_shows_when_a_database_outage_began() {
    const UNAVAILABLE: &str = "store has been unavailable since ";
    let deployment = Deployment::migrated().await;
    let (database, url) = proxied(&deployment.store_url()).await;
    let config =
        deployment.prepare(deployment.config_builder().raw(LISTEN).set("store.url", &format!("{url:?}")));
    let program = Child::start("run", &config, &[]);
    let client = Client::of(&program).await;
    client.until("/", "Nothing needs attention").await;

    database.refuse();
    database.cut(Cut::Reset);

    assert!(!client.until("/", UNAVAILABLE).await.contains("Nothing needs attention"));
    for path in PAGES {
        assert!(client.get(path).await.body.contains(UNAVAILABLE), "{path}");
    }
    assert_eq!((client.get("/healthz").await.status(), client.get("/dead").await.status()), (200, 503));
    database.heal();
    assert!(!client.until("/dead", "No dead letters").await.contains(UNAVAILABLE));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_published_once_a_pause_is_shown_as_complete() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let program = Child::monitored("relay", &deployment.config, &[]);
    let client = Client::of(&program).await.on_a_page();
    deployment.insert_payment("e-0", 1, 7, 1).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    client.post("/flow?destination=main", "action=pause").await;

    let mut events = 1;
    let is_shown = async || {
        events += 1;
        deployment.insert_payment(&format!("e-{events}"), events, 7, 1).await;
        client.get("/flow").await.body.contains("paused for")
    };
    deployment.eventually(WAIT_LIMIT, "the pause is shown as complete", is_shown).await;
    let sent = deployment.count_status("SENT").await;
    assert!(program.log().contains("destination is paused by an operator"), "{}", program.log());
    // A drain records every publish that has begun.
    drain(program).await;

    assert_eq!(deployment.count_status("SENT").await, sent);
    assert!(deployment.count_status("NEW").await > 0, "the pause must have held back an event");
}
