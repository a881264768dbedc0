//! The lab on MySQL and RocketMQ.

use std::sync::PoisonError;

use consign_testkit::servers::environment;

use super::{WHOLE_RUN, assert_proven, command, text};

const WINDOWS: [&str; 24] = [
    "commit-then-send",
    "send-then-commit",
    "claim-without-lease",
    "send-status-ignored",
    "missing-topic",
    "timeout-marked-sent",
    "settle-without-token",
    "half-then-died",
    "died-before-final-commit",
    "check-back-while-open",
    "check-back-given-up",
    "check-back-without-database",
    "retry-with-new-id",
    "ack-before-commit",
    "lost-ack-without-marker",
    "marker-outside-transaction",
    "select-then-insert",
    "id-only-dedup",
    "batch-ack-over-unfinished",
    "redelivery-storm",
    "poison-in-a-message-group",
    "handle-expired",
    "stale-overwrite",
    "purge-before-horizon",
];

#[test]
#[ignore = "needs MySQL and RocketMQ (--full)"]
fn every_rocketmq_scenario_fails_without_consign_and_passes_with_it() {
    let mysql = environment("CONSIGN_TEST_MYSQL_URL");
    let proxy = environment("CONSIGN_TEST_ROCKETMQ_URL");
    let name_servers = environment("CONSIGN_TEST_ROCKETMQ_NAMESRV");
    let servers = ["--mysql", &mysql, "--rocketmq", &proxy, "--rocketmq-name-servers", &name_servers];
    let _alone = WHOLE_RUN.lock().unwrap_or_else(PoisonError::into_inner);

    let output = command(&["--json", "--only", "rocketmq"]).args(servers).output().expect("consign starts");

    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    assert_proven(&output, "rocketmq", &WINDOWS);
}
