//! A push handler that moves behind a queue, or away from it, gets earlier events with other ids. So does a
//! direct handler whose outbox is renamed.

use crate::harness::command::{run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};
use crate::operations::direct_pushes::pushing;
use crate::operations::pushes::Handler;

const DIRECT: &str = "name = 'app'";
const QUEUED: &str = "name = 'app'\nsource = 'main'\nqueue = 'app'\n\
                      [destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
                      queue = [{ name = 'app', bindings = ['*'] }]\n\
                      [[route]]\nevent_type = '*'\ndestination = 'main'";

fn deliver(shop: &Deployment) {
    run_command(&["run", "--until-idle", "--timeout", "2m"], &shop.config).assert_stdout(0, &[]);
}

/// Delivers `e-1` on the first path, and `e-2` on the second.
async fn moved(handler: &Handler, before: &str, after: &str) -> Deployment {
    let shop = Deployment::on_sqlite(Broker::Embedded);
    for (id, path) in [("e-1", before), ("e-2", after)] {
        shop.write_config(&format!(
            "{}[reconcile]\nwork_folder = 'work'\n[[consumer]]\npush_to = '{}'\n{path}\n",
            base_config(&shop.store_url()),
            handler.url
        ));
        set_up(&shop.config);
        shop.insert_event(id, "OrderPaid", "{}").await;
        deliver(&shop);
    }
    shop
}

async fn only_the_earlier_event_needs_force(before: &str, after: &str, reason: &str) {
    let handler = Handler::start().await;
    let shop = moved(&handler, before, after).await;
    assert_only_the_earlier_event_needs_force(&shop, &handler, reason);
}

fn assert_only_the_earlier_event_needs_force(shop: &Deployment, handler: &Handler, reason: &str) {
    run_command(&["replay", "--id", "e-1"], &shop.config).assert_rejected(2, &[reason, "e-1 a second time"]);

    run_command(&["replay", "--id", "e-2"], &shop.config).assert_stdout(0, &["replayed 1"]);
    deliver(shop);
    run_command(&["replay", "--id", "e-1", "--force"], &shop.config).assert_stdout(0, &["replayed 1"]);
    deliver(shop);
    let [earlier, later, later_again, earlier_again] = handler.ids().try_into().unwrap();
    assert_eq!(later, later_again);
    assert_ne!(earlier, earlier_again);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_behind_a_queue_stops_a_replay() {
    only_the_earlier_event_needs_force(DIRECT, QUEUED, "now pushes behind a queue").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_behind_a_queue_with_a_new_name_stops_a_replay() {
    only_the_earlier_event_needs_force("name = 'old'", QUEUED, "now pushes behind a queue").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_away_from_a_queue_stops_a_replay() {
    only_the_earlier_event_needs_force(QUEUED, DIRECT, "now pushes without a queue").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_behind_a_queue_holds_back_a_repair() {
    let handler = Handler::start().await;
    let shop = moved(&handler, DIRECT, QUEUED).await;

    let repair = run_command(&["reconcile", "--grace", "0s", "--repair", "--yes", "--force"], &shop.config);

    repair.assert_stdout(3, &["another webhook-id", "--allow consumer-change"]);
    deliver(&shop);
    assert_eq!(handler.ids().len(), 2);
}

const RENAMED: &str = "renamed from \"shop\" to \"sales\"";

/// Delivers `e-1` from the outbox `shop`.
async fn named_shop(handler: &Handler) -> Deployment {
    let shop = pushing(handler, "[[outbox]]\nname = 'shop'\n");
    shop.insert_event("e-1", "OrderPaid", "{}").await;
    deliver(&shop);
    shop
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rename_of_an_outbox_stops_a_replay_also_before_the_restart() {
    let handler = Handler::start().await;
    let shop = named_shop(&handler).await;

    shop.write_config(&shop.read_config().replace("'shop'", "'sales'"));

    run_command(&["replay", "--id", "e-1"], &shop.config).assert_rejected(2, &[RENAMED]);
    deliver(&shop);
    shop.insert_event("e-2", "OrderPaid", "{}").await;
    deliver(&shop);
    assert_only_the_earlier_event_needs_force(&shop, &handler, RENAMED);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outbox_that_a_reload_adds_is_no_rename_and_its_name_is_recorded() {
    let handler = Handler::start().await;
    let shop = named_shop(&handler).await;
    let relay = Child::monitored("relay", &shop.config, &[]);
    relay.until_started().await;
    let shard = Deployment::on_sqlite(Broker::Embedded);
    shard.run("SELECT 1").await;
    let file = shard.folder.path().join("points.db");
    shop.append_config(&format!("[[outbox]]\nname = 'eu'\nurl = 'sqlite:{}'\n", file.display()));
    run_command(&["migrate"], &shop.config).assert_success();
    shard.insert_event("e-2", "OrderPaid", "{}").await;

    relay.send_sighup();

    let recorded =
        "SELECT COUNT(*) FROM consign_process WHERE subject = 'consumers' AND facts LIKE '%\"eu\"%'";
    shop.until(WAIT_LIMIT, recorded, 1).await;
    shard.until_sent(WAIT_LIMIT, 1).await;
    shop.write_config(&shop.read_config().replace("'eu'", "'europe'"));
    let replay = |outbox, id| run_command(&["replay", "--outbox", outbox, "--id", id], &shop.config);
    replay("shop", "e-1").assert_stdout(0, &["replayed 1"]);
    replay("europe", "e-2").assert_rejected(2, &["renamed from \"eu\""]);
}
