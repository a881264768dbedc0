//! `consign demo`, with a fixed number of events and with `--serve`.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use consign_testkit::process::{Process, Signal, isolated};
use consign_testkit::waiting::{PATIENCE, wait_for, wait_until};
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use tokio::task::spawn_blocking;

use crate::harness::command::run_without_config;
use crate::harness::{assert_contains, path_text};
use crate::web::Client;

/// Makes the queue's leases run out five times as fast. Those of a killed consumer would last half a minute.
async fn shorten_leases(queue: &Path) -> Infallible {
    let pool = SqlitePool::connect_lazy_with(SqliteConnectOptions::new().filename(queue));
    let update = "UPDATE consign_queue_message SET locked_until = locked_until - 4000 WHERE locked_until > 0";
    let mut seconds = tokio::time::interval(Duration::from_secs(1));
    loop {
        seconds.tick().await;
        // This fails until the demo has created the queue.
        let _ = sqlx::query(update).execute(&pool).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_demo_applies_each_event_once_while_its_processes_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("demo");
    let queue = path.join("queue.db");

    let demo = spawn_blocking(move || {
        run_without_config(&["demo", "--events", "300", "--json", "--dir", path_text(&path)])
    });
    let output = tokio::select! {
        output = demo => output.unwrap(),
        never = shorten_leases(&queue) => match never {},
    };

    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    let document = output.json();
    for (key, wanted) in [("lost", 0), ("doubled", 0), ("events", 300), ("sent", 300)] {
        assert_eq!(document[key], wanted, "{key}: {document}");
    }
    assert!(document["relay_kills"].as_u64() >= Some(3), "{document}");
    assert!(document["consumer_kills"].as_u64() >= Some(3), "{document}");
    assert_eq!(document["finished"], true);
}

/// Returns the number of processes that have `argument` on their command line.
#[cfg(target_os = "linux")]
fn processes_with(argument: &str) -> usize {
    let lines = std::fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path().join("cmdline"));
    lines.filter(|path| std::fs::read_to_string(path).is_ok_and(|line| line.contains(argument))).count()
}

#[cfg(not(target_os = "linux"))]
fn processes_with(argument: &str) -> usize {
    let lines = consign_testkit::process::output(Command::new("ps").args(["-Aww", "-o", "args"])).unwrap();
    lines.lines().filter(|line| line.contains(argument)).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_serving_demo_shows_dead_letters_purges_old_orders_and_leaves_no_process() {
    for signal in [Signal::INT, Signal::KILL] {
        let folder = tempfile::tempdir().unwrap();
        let mut command = isolated(env!("CARGO_BIN_EXE_consign"));
        command.args(["demo", "--serve", "--listen", "127.0.0.1:0", "--events", "20"]);
        command
            .envs([("TMPDIR", path_text(folder.path())), ("CONSIGN__STORE__URL", "sqlite:missing/real.db")]);
        let mut demo = Process::spawn(&mut command, folder.path().join("log")).unwrap();
        let printed = |before, after| Some(demo.log().split_once(before)?.1.split_once(after)?.0.to_owned());
        let config = wait_for("the config's path", async || printed("CONSIGN_CONFIG=", "\n")).await;
        wait_until("four child processes", async || processes_with(&config) == 4).await;
        if signal == Signal::INT {
            let dashboard = Client::from_link(&printed("Dashboard: ", "\n").unwrap()).await;
            dashboard.until("/dead", "order:1:paid").await;
            let orders = SqlitePool::connect(&config.replace("consign.toml", "orders.db")).await.unwrap();
            let newest =
                || sqlx::query_scalar::<_, i64>("SELECT MAX(id) FROM purchase_order").fetch_one(&orders);
            wait_until("more orders than the demo keeps", async || newest().await.unwrap() > 22).await;
            orders.close().await;
        }

        demo.signal(signal).unwrap();

        let status = demo.exit_within(3 * PATIENCE).await.unwrap();
        wait_until("no child process", async || processes_with(&config) == 0).await;
        if signal == Signal::INT {
            assert!(status.success() && !std::fs::exists(&config).unwrap());
            assert_contains(&demo.log(), &["older orders", "lost 0, doubled 0", "consign init"]);
        }
    }
}
