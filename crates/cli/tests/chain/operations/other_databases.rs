//! `trace` and `reconcile` across the databases of several services.

use super::reconcile::{counts, lines, reconcile};
use crate::harness::child::DEBUG_LOG;
use crate::harness::command::{run_command, run_trace, run_with_variables, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::web::Client;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn events_are_followed_into_the_database_of_another_service_from_either_end() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let erp = Deployment::unmigrated().await;
    let theirs = |store: &str| {
        format!(
            "{}[destination.bus]\ntype = \"embedded\"\npath = \"queue.db\"\nqueue = [{{ name = \"audit\", bindings = [\"*\"] }}]\n\
             [[consumer]]\nname = \"sync\"\nsource = \"bus\"\nqueue = \"audit\"\nkey = \"sale {{id}}\"\ncompare = []\n\
             bind.id = {{ pointer = \"/orderId\", type = \"integer\" }}\n\
             [[consumer.statement]]\nsql = \"INSERT INTO purchase_order VALUES (:id, 'PAID')\"\n\
             [database.shop]\nconfig = \"consign.toml\"\n[reconcile]\nwork_folder = \"work\"\n",
            base_config(store)
        )
    };
    let config = deployment.copy_config("erp.toml", |_| theirs(&erp.store_url()));
    let copy = deployment.copy_config("copy.toml", |_| theirs("mysql://erp:${ERP_PASSWORD}@127.0.0.1:1/erp"));
    deployment.append_config(&format!(
        "[database.erp]\nconfig = \"copy.toml\"\nurl = \"{}\"\n[reconcile]\nwork_folder = \"work\"",
        erp.store_url()
    ));
    run_command(&["migrate"], &config).assert_success();
    let processes =
        (Child::start("run", &deployment.config, DEBUG_LOG), Child::start("consume", &config, &[]));
    deployment.insert_payment("e-1", 1, 7, 10).await;
    deployment.insert_payment("e-2", 2, 7, 10).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event JOIN consumed_operation USING (event_id) WHERE status = 'SENT'", 2)
    .await;
    erp.until(WAIT_LIMIT, "SELECT COUNT(*) FROM purchase_order", 2).await;
    drop(processes);
    erp.run("DELETE FROM consumed_operation WHERE event_id = 'e-2'").await;

    let traced = run_trace(&["sale 1"], &deployment.config);
    let checks = reconcile(&deployment, "--grace 0s", 3)["checks"].take();
    let from_there = run_command(&["reconcile", "--grace", "0s", "--check", "sync"], &config);

    assert_eq!(traced.code, 0, "{}{}", traced.stdout, traced.stderr);
    let traced: serde_json::Value = traced.stdout.parse().unwrap();
    assert_eq!(
        lines(&traced["facts"], &["place", "evidence"])[2..],
        ["points-award proved", "erp/sync proved"]
    );
    assert_eq!(traced["unknown"], serde_json::json!([]));
    assert_eq!(lines(&checks, &["name"]), ["points-award", "erp/sync"]);
    assert_eq!(counts(&checks[1]), [2, 1, 1, 0, 0, 0]);
    assert!(
        from_there.code == 3 && from_there.stdout.contains("sale 2"),
        "{}{}",
        from_there.stdout,
        from_there.stderr
    );
    std::fs::remove_file(copy).unwrap();
    assert_eq!(
        run_command(&["trace", "e-1"], &deployment.config).code,
        3,
        "an unreadable database must make the result unknown"
    );
    assert_eq!(lines(&reconcile(&deployment, "", 1)["checks"], &["name"]), ["erp/*", "points-award"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn collation_time_zone_and_number_format_of_either_side_change_nothing() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let erp = Deployment::unmigrated().await;
    deployment.run(
        "CREATE TABLE ours (code TEXT COLLATE NOCASE, line, price REAL);
         INSERT INTO ours VALUES ('é''\"', 1, 0.1), ('é''\"', 1, 0.2), ('a ', 2, 1200), ('Z', 3, -1e15), ('b', 4, 1)",
    )
    .await;
    // The session is nine hours ahead. In the server's time zone, the old row would look recent.
    erp.run(
        "CREATE TABLE theirs (code VARCHAR(9) COLLATE latin1_swedish_ci, line INT(5) ZEROFILL, price DECIMAL(30, 4), at DATETIME,
             PRIMARY KEY (code, line));
         INSERT INTO theirs VALUES ('é''\"', 1, 0.3, NULL), ('a ', 2, 1200, NULL), ('Z', 3, -1e15, NULL),
             ('B', 4, 1, UTC_TIMESTAMP() + INTERVAL 8 HOUR), ('young', 5, 1, UTC_TIMESTAMP() + INTERVAL 9 HOUR)",
    )
    .await;
    let ours = r#"{ table = "ours", key = "{code}/{line}", sum = "price" }"#;
    let theirs =
        r#"{ table = "theirs", database = "erp", key = "{code}/{line}", value = "price", at = "at" }"#;
    deployment.append_config(&format!(
        "[database.erp]\nurl = \"{}\"\ntime_zone = \"+09:00\"\n[reconcile]\nwork_folder = \"work\"\ncheck = [\n\
         {{ name = \"there\", left = {ours}, right = {theirs} }}, {{ name = \"back\", left = {theirs}, right = {ours} }},\n\
         {{ name = \"slip\", left = {ours}, right = {} }}]",
        erp.store_url(), theirs.replace("price", "prize")
    ));

    let checks = reconcile(&deployment, "", 1)["checks"].take();

    assert_eq!([counts(&checks[0]), counts(&checks[1])], [[4, 5, 1, 0, 1, 1], [5, 4, 0, 1, 1, 1]]);
    assert_eq!(lines(&checks[0]["discrepancies"], &["key"]), ["B/4", "b/4"]);
    assert!(
        lines(&checks, &["error"])[2].contains("theirs has no column prize: it has at, code, line, price"),
        "{checks}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_variable_in_the_config_of_another_service_is_not_taken_for_this_database() {
    let [ours, theirs] = [(); 2].map(|()| Deployment::new(Database::Postgres, Broker::Embedded));
    let (ours, theirs) = tokio::join!(ours, theirs);
    let bus = "[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'a', bindings = ['*'] }]\n";
    let consumer = "[[consumer]]\nname = 'sync'\nsource = 'bus'\nqueue = 'a'\nexternal = true\n";
    theirs.write_config(&[&base_config(&theirs.store_url()), bus, consumer].concat());
    set_up(&theirs.config);
    ours.write_file("erp.toml", &[&base_config("${DATABASE_URL}"), bus, consumer].concat());
    let rest = "[[route]]\nevent_type = '*'\ndestination = 'bus'\n[reconcile]\nwork_folder = 'work'\n\
                [database.erp]\nconfig = 'erp.toml'\n";
    ours.write_config(&[&base_config(&ours.store_url()), bus, rest].concat());
    set_up(&ours.config);
    let reconcile =
        || run_with_variables(&["reconcile"], &ours.config, &[("DATABASE_URL", &ours.store_url())]);

    let refused = reconcile();
    assert!(
        refused.code == 1 && refused.mentions("`url` to [database.erp]"),
        "{}{}",
        refused.stdout,
        refused.stderr
    );

    ours.append_config(&format!("url = '{}'", theirs.store_url()));
    reconcile().assert_stdout(0, &["erp/sync"]);
    // With the URL, the other service's variable need not exist.
    run_command(&["reconcile"], &ours.config).assert_stdout(0, &["erp/sync"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_queues_of_one_inbox_are_checked_against_its_markers() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let consumer = |name: &str| {
        format!(
            "[[consumer]]\nname = '{name}'\nsource = 'bus'\nqueue = '{name}'\nevents = ['{name}']\nexternal = true\n\
             applied.inbox = 'points'\nkey = '{name}:{{id}}'\nbind.id = {{ pointer = '/id', type = 'integer' }}\n"
        )
    };
    let bus = "[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\n\
               queue = [{ name = 'award', bindings = ['award'] }, { name = 'revoke', bindings = ['revoke'] }]\n\
               [[route]]\nevent_type = '*'\ndestination = 'bus'\n[reconcile]\nwork_folder = 'work'\n";
    let consumers = consumer("award") + &consumer("revoke");
    deployment.write_config(&[&base_config(&deployment.store_url()), bus, &consumers].concat());
    set_up(&deployment.config);
    deployment.insert_event("e-1", "award", r#"{"id": 1}"#).await;
    deployment.insert_event("e-2", "revoke", r#"{"id": 1}"#).await;
    let mut relay = Child::start("relay", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    relay.drain(WAIT_LIMIT).await;
    run_command(&["trace", "e-2"], &deployment.config).assert_stdout(3, &["no marker of revoke:1"]);

    deployment
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id)
             VALUES ('points', 'award:1', 'e-1'), ('points', 'revoke:1', 'e-2')",
        )
        .await;

    run_command(&["trace", "e-1"], &deployment.config).assert_stdout(0, &["award:1 was applied"]);
    run_command(&["trace", "e-2"], &deployment.config).assert_stdout(0, &["revoke:1 was applied"]);
    let checks = reconcile(&deployment, "--grace 0s", 0)["checks"].take();
    assert_eq!(lines(&checks, &["name"]), ["award", "revoke"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_marker_with_the_events_id_proves_nothing_if_two_queues_of_its_inbox_get_the_event() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let consumer = |name: &str| {
        format!(
            "[[consumer]]\nname = '{name}'\nsource = 'bus'\nqueue = '{name}'\nexternal = true\napplied.inbox = 'points'\n"
        )
    };
    let bus = "inbox.other_names = ['points']\n[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\n\
               queue = [{ name = 'award', bindings = ['*'] }, { name = 'count', bindings = ['*'] }]\n\
               [[route]]\nevent_type = '*'\ndestination = 'bus'\n";
    let store = format!("store.url = '{}'\n", deployment.store_url());
    deployment.write_config(&[&store, bus, &consumer("award"), &consumer("count")].concat());
    set_up(&deployment.config);
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    deployment
        .run(
            "UPDATE outbox_event SET status = 'SENT';
             INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('points', 'award:1', 'e-1')",
        )
        .await;

    let traced = run_command(&["trace", "e-1"], &deployment.config).unwrapped();
    traced.assert_stdout(3, &["another queue of the inbox gets this event too"]);
    assert!(!traced.mentions("was applied"), "{}", traced.stdout);
}

/// Writes the config of a producer whose only consumer, `points`, is a listener with its markers in `theirs`.
fn publish_to_listener(ours: &Deployment, theirs: &Deployment) {
    ours.write_config(&format!(
        "{}[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'points', bindings = ['*'] }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'bus'\n[reconcile]\nwork_folder = 'work'\n\
         [[consumer]]\nname = 'points'\nsource = 'bus'\nqueue = 'points'\nexternal = true\napplied.database = 'points'\n\
         [database.points]\nurl = '{}'\n",
        base_config(&ours.store_url()),
        theirs.store_url()
    ));
    set_up(&ours.config);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_producer_needs_no_consumer_tables_and_traces_the_failure_of_a_listener() {
    let theirs = Deployment::new(Database::Postgres, Broker::Embedded).await;
    theirs.write_config(&format!("{}[inbox]\nother_names = ['points']", base_config(&theirs.store_url())));
    run_command(&["migrate"], &theirs.config).assert_success();
    let ours = Deployment::on_sqlite(Broker::Embedded);
    publish_to_listener(&ours, &theirs);
    let consumer_tables =
        "SELECT COUNT(*) FROM sqlite_master WHERE name IN ('consumed_operation', 'consign_conflict',
        'consign_dead_delivery', 'consign_parked_delivery', 'consign_progress')";
    assert_eq!(ours.number(consumer_tables).await, 0);
    let run = Child::monitored("run", &ours.config, &[]);
    for event in ["applied", "failed", "waiting"] {
        ours.insert_event(event, "OrderPaid", "{}").await;
    }
    ours.until_sent(WAIT_LIMIT, 3).await;

    let failure = |slot: u8, inbox: &str, event: &str| {
        let facts = serde_json::json!({ "inbox": inbox, "key": "k", "event_id": event, "reason": "the listener failed (E)" });
        format!("('failure {inbox} {slot}', '', now() + INTERVAL '1 day', 'failure {facts}')")
    };
    let failures =
        [failure(1, "points", "applied"), failure(2, "points", "failed"), failure(3, "other", "waiting")];
    theirs.run(&format!("INSERT INTO consign_process VALUES {}", failures.join(", "))).await;
    let marker = "(consumer_name, business_key, event_id) VALUES ('points', 'order:1', 'applied')";
    theirs.run(&format!("INSERT INTO consumed_operation {marker}")).await;

    for (event, code, has_failed) in [("applied", 0, false), ("failed", 3, true), ("waiting", 3, false)] {
        let traced = run_command(&["trace", event], &ours.config).unwrapped();
        assert_eq!(
            (traced.code, traced.mentions("the listener failed (E)")),
            (code, has_failed),
            "{}",
            traced.stdout
        );
    }
    for command in [
        "status",
        "doctor",
        "dead list",
        "conflicts list",
        "trace unknown",
        "trace --aggregate 1",
        "reconcile",
        "replay --aggregate 1 --dry-run",
    ] {
        let ended = run_command(&command.split(' ').collect::<Vec<_>>(), &ours.config);
        let is_clean =
            matches!(ended.code, 0 | 3) && !ended.mentions("no such table") && !ended.mentions("migrate");
        assert!(is_clean, "{command}: {}{}", ended.stdout, ended.stderr);
    }
    let client = Client::of(&run).await;
    for page in [
        "/",
        "/events?status=SENT",
        "/event?id=failed",
        "/search?q=k",
        "/dead",
        "/conflicts",
        "/flow",
        "/doctor",
    ] {
        let answer = client.get(page).await;
        assert!(answer.status() == 200 && !answer.body.contains("no such table"), "{page}: {}", answer.body);
    }
}
