//! A config with only routes, or only consumers, gets no findings about the unused side.

use std::path::{Path, PathBuf};

use crate::harness::Deployment;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::base_config;

const QUEUE: &str = "[destination.main]\ntype = \"embedded\"\npath = \"queue.db\"\n\
                     queue = [{ name = \"points\", bindings = [\"*\"] }]\n";
const PRODUCING: &str = "[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n";
const CONSUMING: &str = "[[consumer]]\nname = \"points\"\nsource = \"main\"\nqueue = \"points\"\nkey = \"order:{order_id}\"\n\
                         compare = [\"order_id\"]\nstatements = \"none\"\nbind.order_id = { pointer = \"/orderId\", type = \"integer\" }\n";

/// Writes a config with only routes or only consumers, and creates its tables and queues.
fn prepare(folder: &Path, store: &str, half: &str) -> PathBuf {
    let config = folder.join("consign.toml");
    std::fs::write(&config, [&base_config(store), QUEUE, half].concat()).unwrap();
    set_up(&config);
    config
}

/// Returns the codes of `doctor`'s findings, after checking that the other read-only commands work.
fn complaints(config: &Path) -> Vec<String> {
    for command in [&["status", "--json"][..], &["dead", "list", "--json"], &["conflicts", "list", "--json"]]
    {
        let output = run_command(command, config);
        assert_eq!(output.code, 0, "{command:?}: {}", output.stderr);
        assert!(!output.stdout.contains("consign migrate"), "{command:?}: {}", output.stdout);
    }
    let document = run_command(&["doctor", "--json"], config).json();
    let findings = document["findings"].as_array().unwrap().iter();
    let loud = findings.filter(|finding| finding["severity"] != "fine");
    loud.map(|finding| finding["code"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn the_unused_side_has_no_findings_on_mysql() {
    // The expected finding concerns the test account's privileges.
    for half in [PRODUCING, CONSUMING] {
        let deployment = Deployment::unmigrated().await;
        deployment.run("DROP TABLE outbox_event, consumed_operation").await;

        let config = prepare(deployment.folder.path(), &deployment.store_url(), half);

        assert_eq!(complaints(&config), ["account-rights"], "{half}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_unused_side_has_no_findings_on_sqlite() {
    for half in [PRODUCING, CONSUMING] {
        let folder = tempfile::tempdir().unwrap();

        let config = prepare(folder.path(), "sqlite:points.db", half);

        assert_eq!(complaints(&config), Vec::<String>::new(), "{half}");
    }
}
