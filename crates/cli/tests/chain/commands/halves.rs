//! Half of the product alone: who only produces hears nothing about consuming, and who only consumes nothing about producing.

use std::path::{Path, PathBuf};

use crate::harness::World;
use crate::post::{beginning, run, set_up};

use super::json;

const QUEUE: &str = "[destination.main]\ntype = \"embedded\"\npath = \"queue.db\"\n\
                     queue = [{ name = \"points\", bindings = [\"*\"] }]\n";
const PRODUCING: &str = "[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n";
const CONSUMING: &str = "[[consumer]]\nname = \"points\"\nsource = \"main\"\nqueue = \"points\"\nkey = \"order:{order_id}\"\n\
                         compare = [\"order_id\"]\nstatements = \"none\"\nbind.order_id = { pointer = \"/orderId\", type = \"integer\" }\n";

/// A config of one half, with its tables and queues.
fn prepare(folder: &Path, store: &str, half: &str) -> PathBuf {
    let config = folder.join("consign.toml");
    std::fs::write(&config, [&beginning(store), QUEUE, half].concat()).unwrap();
    set_up(&config);
    config
}

/// The codes of what `doctor` is not content with; every other look must work, too.
fn complaints(config: &Path) -> Vec<String> {
    for look in [&["status", "--json"][..], &["dead", "list", "--json"], &["conflicts", "list", "--json"]] {
        let output = run(look, config);
        assert_eq!(output.code, 0, "{look:?}: {}", output.stderr);
        assert!(!output.stdout.contains("consign migrate"), "{look:?}: {}", output.stdout);
    }
    let document = json(&run(&["doctor", "--json"], config));
    let findings = document["findings"].as_array().unwrap().iter();
    let loud = findings.filter(|finding| finding["severity"] != "fine");
    loud.map(|finding| finding["code"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn half_of_the_product_has_no_findings_about_the_other_half_on_mysql() {
    // What a server's owner hears about the account, and a producer about its payloads.
    for (half, own) in
        [(PRODUCING, &["account-rights", "outbox-payload-json"][..]), (CONSUMING, &["account-rights"])]
    {
        let world = World::unmigrated().await;
        world.run("DROP TABLE outbox_event, consumed_operation").await;

        let config = prepare(world.folder.path(), &world.store_url(), half);

        assert_eq!(complaints(&config), own, "{half}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn half_of_the_product_has_no_findings_about_the_other_half_on_sqlite() {
    for half in [PRODUCING, CONSUMING] {
        let folder = tempfile::tempdir().unwrap();

        let config = prepare(folder.path(), "sqlite:points.db", half);

        assert_eq!(complaints(&config), Vec::<String>::new(), "{half}");
    }
}
