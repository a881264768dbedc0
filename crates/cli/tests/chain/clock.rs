//! Relays and purges on hosts whose clocks are wrong.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consign_conformance::proxy::{Direction, Flow};

use crate::harness::audit::count_duplicates;
use crate::harness::command::run_with_variables;
use crate::harness::config::Config;
use crate::harness::{Child, Deployment, path_text};

const DEADLINE: Duration = Duration::from_mins(1);
const HOUR: i64 = 3_600;

/// Compiles the preload library `<name>.c` of this folder. `cc` is available because Rust links with it.
pub fn preload_library(deployment: &Deployment, name: &str) -> PathBuf {
    let source = format!("{}/tests/chain/{name}.c", env!("CARGO_MANIFEST_DIR"));
    let library = deployment.folder.path().join(format!("{name}.so"));
    let mut compiler = Command::new("cc");
    compiler.args([
        "-shared",
        "-fPIC",
        "-O1",
        "-Wall",
        "-Werror",
        "-o",
        path_text(&library),
        &source,
        "-ldl",
    ]);
    let output = compiler.output().expect("cc can be run");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    library
}

struct Shifted {
    relay: Child,
    name: &'static str,
    shift: PathBuf,
    seconds: i64,
}

impl Shifted {
    fn start(deployment: &Deployment, library: &Path, name: &'static str, config: Config) -> Self {
        let shift = deployment.folder.path().join(format!("{name}.shift"));
        std::fs::write(&shift, "0").unwrap();
        let config = config.set("relay.name", &format!("{name:?}")).write(&format!("{name}.toml"));
        let environment = [("LD_PRELOAD", path_text(library)), ("CLOCK_SHIFT_FILE", path_text(&shift))];
        Self { relay: Child::monitored("relay", &config, &environment), name, shift, seconds: 0 }
    }

    fn set(&mut self, seconds: i64) {
        self.seconds = seconds;
        std::fs::write(&self.shift, seconds.to_string()).unwrap();
    }

    async fn ended(&self, deployment: &Deployment, outcome: &str) -> i64 {
        let query = "SELECT COUNT(*) FROM (SELECT relay, outcome FROM consign_attempt
                     UNION ALL SELECT consign_sent_by, 'confirmed' FROM outbox_event) AS ended WHERE relay LIKE";
        deployment.number(&format!("{query} '{}%' AND outcome = '{outcome}'", self.name)).await
    }

    /// Stops the relay, and checks the clock shift against the timestamp of its last log line.
    async fn end(mut self, deployment: &Deployment) {
        self.relay.drain(DEADLINE).await;
        let log = self.relay.log();
        let last = log.lines().last().expect("the relay logs its drain");
        let moment = last.get(.."2026-01-31T23:59:59".len()).expect("a line begins with the time");
        let ahead =
            deployment.number(&format!("SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), '{moment}')")).await;
        assert!(
            (ahead - self.seconds).abs() < HOUR / 4,
            "{ahead} s ahead instead of {}: {last}",
            self.seconds
        );
    }
}

/// Returns a config that sweeps every second, with leases long enough for a slow machine.
fn long_lease_config(deployment: &Deployment) -> Config {
    deployment.config_builder().lease(180, 150).set("relay.margin_seconds", "5").without_consumer_queues()
}

/// Inserts rows with expired leases, one at a time, until each relay has recovered at least one.
async fn sweep_by_both(deployment: &Deployment, relays: [&Shifted; 2], first: u32) -> u32 {
    let mut next = first;
    let swept = async || {
        deployment
            .run(&format!(
                "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at,
                                           attempts, lease_token, locked_until)
                 VALUES ('e-{next:06}', {next}, 'OrderPaid', '{{}}', 'SENDING', NOW(6), NOW(6), 1, 'ended',
                         NOW(6) - INTERVAL 1 SECOND)"
            ))
            .await;
        next += 1;
        relays[0].ended(deployment, "swept").await > 0 && relays[1].ended(deployment, "swept").await > 0
    };
    deployment.eventually(DEADLINE, "both relays swept", swept).await;
    next
}

/// mlflow/mlflow#25199 and others. One relay's clock jumps an hour ahead and another's an hour back. Valid
/// leases must stay untouched, both relays must recover expired leases, and no event may be sent early or an
/// hour late.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relays_whose_clocks_are_an_hour_off_share_a_table_with_one_whose_clock_is_right() {
    const HELD: u32 = 20;
    const SHARE: i64 = 50;
    let deployment = Deployment::migrated().await;
    let library = preload_library(&deployment, "shifted_clock");
    let (proxy, through) = deployment.start_broker_proxy().await;
    deployment.prepare(long_lease_config(&deployment));

    // The proxy withholds confirms and heartbeats, so the first relay keeps its leases.
    let through = format!("{through}?heartbeat=60");
    let right =
        Shifted::start(&deployment, &library, "right", long_lease_config(&deployment).broker(through));
    right.relay.until_destination_available().await;
    proxy.set(Direction::ToClient, Flow::Hold);
    deployment.insert_paid_events(HELD).await;
    deployment.until_status(DEADLINE, "SENDING", HELD).await;
    let held = format!(
        "SELECT SUM(CRC32(CONCAT(event_id, lease_token, locked_until))) FROM outbox_event
         WHERE status = 'SENDING' AND event_id <= 'e-{HELD:06}'"
    );
    let before = deployment.number(&held).await;

    let mut ahead = Shifted::start(&deployment, &library, "ahead", long_lease_config(&deployment));
    let mut behind = Shifted::start(&deployment, &library, "behind", long_lease_config(&deployment));
    ahead.relay.until_started().await;
    behind.relay.until_started().await;
    ahead.set(HOUR);
    behind.set(-HOUR);
    let next = sweep_by_both(&deployment, [&ahead, &behind], HELD + 1).await;
    assert_eq!(deployment.number(&held).await, before, "valid leases must not change");
    proxy.heal();

    // All three relays now publish. Some of the events are scheduled for later.
    let mut orders = next - 1;
    let shared = async || {
        deployment
            .run(&format!(
                "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
                 VALUES ('e-{:06}', 1, 'OrderPaid', '{{}}', 'NEW', NOW(6) + INTERVAL 2 SECOND, NOW(6) + INTERVAL 2 SECOND)",
                orders + 1
            ))
            .await;
        orders += 1;
        for _ in 0..30 {
            orders += 1;
            deployment.purchase(orders).await.unwrap();
        }
        for relay in [&right, &ahead, &behind] {
            if relay.ended(&deployment, "confirmed").await < SHARE {
                return false;
            }
        }
        true
    };
    deployment.eventually(DEADLINE, "every relay sends its share", shared).await;
    deployment.until_sent(DEADLINE, orders).await;

    let copies = deployment.assert_sent(orders).await;
    assert_eq!(count_duplicates(&copies), 0, "no event may be published twice");
    let swept = next - 1 - HELD;
    for (attempts, rows) in [(1, orders - swept), (2, swept)] {
        let query = format!("SELECT COUNT(*) FROM outbox_event WHERE attempts = {attempts}");
        assert_eq!(deployment.number(&query).await, i64::from(rows), "rows of {attempts} attempts");
    }
    let outside = "SELECT COUNT(*) FROM outbox_event WHERE consign_claimed_at IS NULL
                   OR consign_claimed_at < created_at OR consign_claimed_at > sent_at OR sent_at > NOW(6)";
    assert_eq!(deployment.number(outside).await, 0, "attempts before their event was due, or in the future");
    for relay in [right, ahead, behind] {
        relay.end(&deployment).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn purges_wait_while_the_clocks_disagree_widely() {
    const ROWS: &str = "SELECT COUNT(*) + (SELECT COUNT(*) FROM outbox_event) FROM consumed_operation";
    let deployment = Deployment::on_postgres_and_embedded().await;
    deployment.insert_history(1).await;
    deployment.append_config(
        "\n[[outbox]]\nretention_days = 7\n[inbox]\nretention_days = 30\nbackground_purge = true\n",
    );
    let library = preload_library(&deployment, "shifted_clock");
    let shift = deployment.write_file("shift", &(-55 * 24 * HOUR).to_string());
    let environment = [("LD_PRELOAD", path_text(&library)), ("CLOCK_SHIFT_FILE", path_text(&shift))];

    let shifted = Child::start("run", &deployment.config, &environment);

    for failure in ["cannot purge old markers", "matter=Sent"] {
        shifted.until_lines(DEADLINE, &[failure, "hours ahead of this host"], 1).await;
    }
    for rows in ["--markers", "--sent"] {
        run_with_variables(&["purge", rows, "--yes"], &deployment.config, &environment)
            .assert_stderr(1, &["correct the clock"]);
    }
    assert_eq!(deployment.number(ROWS).await, 2);
    let _agreeing = Child::start("run", &deployment.config, &[]);
    deployment.until(DEADLINE, ROWS, 0).await;
}
