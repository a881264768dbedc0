//! The warnings about a changed config. `procedures` follows the page "Change a running system".

mod former_keys;
mod handler_moves;
mod identity;
mod procedures;

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_json, set_up};
use crate::harness::config::{base_config, points_consumer};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

const POINTS: &str = "SELECT points FROM points_account WHERE user_id = 7";
const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
const NAME: &str = "name = \"points\"";
const NEW_NAME: &str = "name = \"loyalty\"";
const ROUTE: &str = "[[route]]\nevent_type = '*'\ndestination = 'main'\n";
const NONE: [&str; 0] = [];

/// Returns a stopped deployment whose consumer `points` has applied nothing yet.
async fn empty_shop(database: Database) -> Deployment {
    let shop = Deployment::new(database, Broker::Embedded).await;
    shop.run("CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)").await;
    shop.run("INSERT INTO points_account VALUES (7, 0)").await;
    let keys = "key = 'order:{order_id}'\ncompare = ['amount']\nattempts_max = 1000\nretry_delay_seconds = 1";
    shop.write_config(&format!(
        "{}[reconcile]\nwork_folder = 'work'\n[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
         [[destination.main.queue]]\nname = 'orders'\nbindings = ['OrderPaid']\n{ROUTE}{}expect_rows = 1\n",
        base_config(&shop.store_url()),
        points_consumer("orders", keys).replace("points-award", "points"),
    ));
    set_up(&shop.config);
    shop
}

/// Like [`empty_shop`], after the event `e-1` has given 10 points.
async fn shop(database: Database) -> Deployment {
    let shop = empty_shop(database).await;
    pay(&shop, 1).await;
    shop
}

/// Runs consign until it has applied the order with this number, and returns its log.
async fn pay(shop: &Deployment, order: u32) -> String {
    let mut program = start(shop).await;
    shop.insert_payment(&format!("e-{order}"), order, 7, 10).await;
    shop.until(WAIT_LIMIT, POINTS, 10 * order).await;
    shop.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENDING'", 0).await;
    program.drain(WAIT_LIMIT).await;
    program.log()
}

async fn start(shop: &Deployment) -> Child {
    let program = Child::monitored("run", &shop.config, &[]);
    program.until_started().await;
    program
}

/// Leaves a parked message for the user 8, which succeeds at its next attempt.
async fn park_message(shop: &Deployment) {
    let program = start(shop).await;
    shop.insert_payment("parked", 99, 8, 5).await;
    shop.until(WAIT_LIMIT, PARKED, 1).await;
    drain(program).await;
    shop.run("INSERT INTO points_account VALUES (8, 0)").await;
}

fn confirm(shop: &Deployment, consumer: &str) {
    run_command(&["confirm", "--consumer", consumer], &shop.config).assert_stdout(0, &["confirmed"]);
}

/// Returns the codes of the changes in `status`.
fn warnings(shop: &Deployment) -> Vec<String> {
    let status = run_json(&["status"], &shop.config, 0);
    status["changes"].as_array().unwrap().iter().map(|it| it["code"].as_str().unwrap().to_owned()).collect()
}

/// Adds the HTTP destination `refunds`, and a route to it above all others.
fn route_to_provider(shop: &Deployment, event_type: &str, url: &str) {
    let route = format!("[[route]]\nevent_type = '{event_type}'\ndestination = 'refunds'\n{ROUTE}");
    shop.replace_in_config(ROUTE, &route);
    shop.append_config(&format!(
        "[destination.refunds]\ntype = 'http'\nurl = '{url}'\nallow_networks = ['127.0.0.0/8']\nduplicates = 'harmful'"
    ));
    set_up(&shop.config);
}

async fn a_rename_needs_a_confirmation_and_stops_a_replay(database: Database) {
    let shop = shop(database).await;
    park_message(&shop).await;
    shop.replace_in_config(NAME, NEW_NAME);
    let replay = |id| run_command(&["replay", "--id", id], &shop.config);

    // The new config is not deployed yet.
    assert_eq!(warnings(&shop), ["consumer-changed", "parked-without-owner"]);
    replay("e-1").assert_rejected(2, &[r#""loyalty" has replaced "points""#, "--force"]);
    shop.run("UPDATE outbox_event SET status = 'NEW' WHERE event_id = 'e-1'").await;
    for command in ["run", "consume"] {
        run_command(&[command], &shop.config)
            .assert_stderr(2, &["former_name = \"points\"", "consign confirm"]);
    }
    assert_eq!([shop.points(7).await, shop.count_status("NEW").await], [10, 1]);
    shop.run("UPDATE outbox_event SET status = 'SENT' WHERE event_id = 'e-1'").await;

    confirm(&shop, "loyalty");
    assert_eq!(warnings(&shop), ["parked-without-owner"]);
    let program = start(&shop).await;
    program.until_logged(WAIT_LIMIT, "parked-without-owner").await;
    drain(program).await;
    pay(&shop, 2).await;
    replay("e-1").assert_rejected(2, &["e-1 a second time"]);
    replay("e-2").assert_stdout(0, &["replayed 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rename_needs_a_confirmation_and_stops_a_replay_on_sqlite() {
    a_rename_needs_a_confirmation_and_stops_a_replay(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_rename_needs_a_confirmation_and_stops_a_replay_on_mysql() {
    a_rename_needs_a_confirmation_and_stops_a_replay(Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_rename_needs_a_confirmation_and_stops_a_replay_on_postgres() {
    a_rename_needs_a_confirmation_and_stops_a_replay(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_confirmation_allows_only_its_own_change_and_dates_it_from_the_start() {
    let shop = shop(Database::Sqlite).await;
    let original = shop.read_config();
    let with_key = |key| shop.write_config(&original.replace("order:{order_id}", key));
    with_key("paid:{order_id}");
    confirm(&shop, "points");

    // The earlier config still runs.
    shop.write_config(&original);
    pay(&shop, 2).await;
    with_key("other:{order_id}");
    run_command(&["run"], &shop.config).assert_stderr(2, &["changed its key"]);
    with_key("paid:{order_id}");
    pay(&shop, 3).await;

    run_command(&["replay", "--id", "e-2"], &shop.config).assert_rejected(2, &["changed its key"]);
    shop.write_config(&original);
    run_command(&["run"], &shop.config).assert_stderr(2, &["changed its key"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_refuses_a_replay_across_a_rename() {
    let shop = shop(Database::Sqlite).await;
    shop.replace_in_config(NAME, NEW_NAME);
    confirm(&shop, "loyalty");
    shop.write_file("mei.token", "the-token-of-an-operator");
    shop.append_config("[dashboard]\nlisten = '127.0.0.1:0'\ntoken = [{ name = 'mei', file = 'mei.token', role = 'operator' }]");
    let program = Child::start("run", &shop.config, &[]);
    let client = Client::of(&program).await.with("authorization", "Bearer the-token-of-an-operator");

    let response = client.on_a_page().post("/event?id=e-1", "action=replay").await;

    assert_contains(&response.body, &["has replaced", "--force"]);
    assert_eq!(shop.audit_log().await.len(), 1, "only the confirmation is logged");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repair_across_a_rename_needs_its_own_flag() {
    let shop = shop(Database::Sqlite).await;
    shop.replace_in_config(NAME, NEW_NAME);
    confirm(&shop, "loyalty");
    drain(start(&shop).await).await;
    let repair = ["reconcile", "--grace", "0s", "--repair", "--yes", "--force"];

    run_command(&repair, &shop.config).assert_stdout(3, &["--allow consumer-change"]);
    assert_eq!(shop.count_status("NEW").await, 0);

    run_command(&[&repair[..], &["--allow", "consumer-change"]].concat(), &shop.config);
    assert_eq!(shop.count_status("NEW").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_sees_the_change_of_a_consumer_in_another_config() {
    let shop = shop(Database::Sqlite).await;
    let relay = shop.copy_parsed_config("relay.toml", |config| drop(config.remove("consumer")));
    let producer = Deployment::on_sqlite(Broker::Embedded);
    producer.write_config(&std::fs::read_to_string(&relay).unwrap());
    producer.append_config(&format!("[database.shop]\nconfig = '{}'", shop.config.display()));
    set_up(&producer.config);
    producer.insert_payment("e-1", 1, 7, 10).await;
    producer.insert_event("other", "OrderShipped", "{}").await;
    producer.run("UPDATE outbox_event SET status = 'SENT'").await;

    shop.replace_in_config(NAME, NEW_NAME);
    confirm(&shop, "loyalty");
    drain(start(&shop).await).await;

    for config in [&relay, &producer.config] {
        run_command(&["replay", "--id", "e-1"], config).assert_rejected(2, &["has replaced"]);
    }
    run_command(&["replay", "--id", "other"], &producer.config).assert_stdout(0, &["replayed 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn harmless_changes_to_consumers_are_not_reported() {
    let shop = empty_shop(Database::Sqlite).await;
    drain(start(&shop).await).await;
    shop.replace_in_config("'order:{order_id}'", "'paid:{order_id}'\nevents = ['OrderPaid']");
    pay(&shop, 1).await;
    assert_eq!(warnings(&shop), NONE, "the earlier key has no markers");
    let original = shop.read_config();
    let further = points_consumer("orders", "key = '{event_id}'\nevents = ['OrderShipped']");
    let without_consumer = original.split("[[consumer]]").next().unwrap();

    for (config, expected) in [
        (original.replace("order_id", "id"), &[][..]),
        (original.replace("main", "bus"), &[]),
        (format!("{original}{further}"), &[]),
        (format!("{without_consumer}{further}"), &[]),
        (original.replace(NAME, NEW_NAME).replace("orders", "others"), &[]),
        (original.replace("/orderId", "/paymentId"), &["consumer-changed"]),
        (original.replace("/orderId", "/paymentId").replace("orders", "others"), &["consumer-changed"]),
    ] {
        shop.write_config(&config);
        assert_eq!(warnings(&shop), expected, "{config}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parked_messages_of_an_unknown_consumer_are_reported_once_they_are_overdue() {
    let shop = empty_shop(Database::Sqlite).await;
    park_message(&shop).await;

    shop.run("UPDATE consign_parked_delivery SET consumer_name = 'other', locked_until = NULL").await;
    assert_eq!(warnings(&shop), NONE);

    shop.run("UPDATE consign_parked_delivery SET due_at = '2020-01-01 00:00:00.000000'").await;
    assert_eq!(warnings(&shop), ["parked-without-owner"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_runs_without_the_table_for_its_history() {
    let shop = empty_shop(Database::Sqlite).await;
    shop.run("DROP TABLE consign_process").await;

    assert_contains(&pay(&shop, 1).await, &["a change will not be noticed"]);

    assert_eq!(warnings(&shop), NONE);
    run_command(&["replay", "--id", "e-1"], &shop.config).assert_stdout(0, &["replayed 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_dashboard_cannot_take_the_history_for_a_process() {
    let shop = shop(Database::Sqlite).await;

    let facts = shop.first_value("SELECT facts FROM consign_process WHERE subject = 'consumers'").await;

    assert!(
        facts.contains("points") && serde_json::from_str::<serde_json::Value>(&facts).is_err(),
        "{facts}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_name_cannot_be_the_name_of_another_consumer() {
    let shop = empty_shop(Database::Sqlite).await;
    shop.append_config(&points_consumer("orders", "key = '{event_id}'\nformer_name = 'points'"));

    run_command(&["status"], &shop.config).assert_rejected(2, &["former_name: \"points\" is used twice"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_to_another_key_or_file_of_the_embedded_queue_diverts_an_exact_binding() {
    let shop = empty_shop(Database::Sqlite).await;
    shop.replace_in_config("['OrderPaid']", "['InvoiceIssued']");
    shop.append_config("[destination.other]\ntype = 'embedded'\npath = 'other.db'");
    shop.append_config("[destination.same]\ntype = 'embedded'\npath = 'queue.db'");
    let original = shop.read_config();

    for (destination, key, count) in [
        ("other", "{event_type}", 1),
        ("same", "{event_type}", 0),
        ("same", "invoices", 1),
        ("main", "invoices", 1),
        ("main", "invoices.{aggregate_id}", 1),
        ("main", "{aggregate_type}Issued", 0),
    ] {
        let route = format!(
            "[[route]]\nevent_type = 'Invoice*'\ndestination = '{destination}'\nkey = '{key}'\n{ROUTE}"
        );
        shop.write_config(&original.replace(ROUTE, &route));
        assert_eq!(warnings(&shop), vec!["route-diverts-events"; count], "{destination} {key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_a_route_key_that_matches_no_binding_in_the_queue_file() {
    let shop = empty_shop(Database::Sqlite).await;
    let original = shop.read_config();
    // Another service has its own queue in the file.
    set_up(&shop.copy_config("audit.toml", |text| {
        text.replace("orders", "audit").replace("'OrderPaid'", "'audit.*'")
    }));

    for (keys, is_reported) in [
        ("key = 'OrderPayd'", true),
        ("key = 'OrderPaid'", false),
        ("key = 'OrderPayd'\nsubscribers = 'optional'", false),
        ("key = 'adit.{event_type}'", true),
        ("key = 'audit.all.{event_type}'", false),
        ("", false),
    ] {
        shop.write_config(&original.replace(ROUTE, &format!("{ROUTE}{keys}\n")));
        assert_eq!(doctor_finding(&shop.config, "route-target-missing").is_some(), is_reported, "{keys}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_is_reported_only_if_a_queue_expects_its_type() {
    let provider = super::pushes::Handler::start().await;
    let shop = shop(Database::Sqlite).await;
    route_to_provider(&shop, "RefundRequested", &provider.url);
    let original = shop.read_config();

    for (routed, bindings, events, count) in [
        ("RefundRequested", "'OrderPaid'", "", 0),
        ("RefundRequested", "'*'", "", 0),
        ("RefundRequested", "'Refund*'", "", 0),
        ("RefundRequested", "'RefundRequested'", "", 1),
        ("RefundRequested", "'RefundRequested'", "'OrderPaid'", 0),
        ("Refund*", "'*'", "'RefundRequested'", 1),
        ("Invoice*", "'InvoiceIssued'", "", 1),
        ("Invoice*", "'Invoice*', 'OrderPaid'", "", 0),
        // The consumer has applied this type.
        ("OrderPaid", "'*'", "", 1),
        ("Order*", "'OrderPaid'", "", 1),
        ("OrderPaid", "'OrderPaid'", "", 1),
        ("OrderPaid", "'OrderShipped'", "", 0),
    ] {
        shop.write_config(&original.replace("RefundRequested", routed));
        shop.replace_in_config("['OrderPaid']", &format!("[{bindings}]"));
        shop.replace_in_config(NAME, &format!("{NAME}\nevents = [{events}]"));
        assert_eq!(warnings(&shop), vec!["route-diverts-events"; count], "{routed} {bindings} {events}");
    }

    shop.write_config(&original);
    let program = start(&shop).await;
    shop.replace_in_config("RefundRequested", "OrderPaid");
    program.send_sighup();
    program.until_logged(WAIT_LIMIT, "route-diverts-events").await;
    assert!(doctor_finding(&shop.config, "route-diverts-events").is_some());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn messages_in_a_consumers_earlier_queue_are_reported_until_it_is_empty() {
    let shop = Deployment::on_mysql_and_rabbitmq().await;
    let empty_queue =
        |config| run_command(&["run", "--until-idle", "--timeout", "55s"], config).assert_success();
    let old = shop.copy_config("old.toml", |text| text);
    empty_queue(&old);
    let relay = Child::start("relay", &old, &[]);
    shop.insert_payment("e-1", 1, 7, 10).await;
    shop.until_sent(WAIT_LIMIT, 1).await;
    drain(relay).await;

    shop.copy_config("consign.toml", |text| {
        let config: toml::Table = text.parse().unwrap();
        let queue = config["consumer"][0]["queue"].as_str().unwrap();
        text.replace(queue, &format!("{queue}-new"))
    });

    shop.eventually(WAIT_LIMIT, "status warns", async || warnings(&shop) == ["consumer-changed"]).await;
    empty_queue(&old);
    shop.eventually(WAIT_LIMIT, "the warning has ended", async || warnings(&shop).is_empty()).await;
}
