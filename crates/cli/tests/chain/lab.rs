//! Runs every `consign lab` scenario on MySQL and RabbitMQ, including the scenario that needs Redis, and
//! three of them on PostgreSQL.
//!
//! One RabbitMQ version is enough, because the broker tests cover the differences between versions.

use consign_testkit::process::isolated;
use serde_json::Value;

use crate::harness::{Broker, environment};

fn lab(flag: &str, variable: &str, only: &[&str]) -> (Vec<Value>, bool) {
    let output = isolated(env!("CARGO_BIN_EXE_consign"))
        .args(["lab", "--json", "--only", "rabbitmq"])
        .args(only.iter().flat_map(|only| ["--only", only]))
        .args([flag, &environment(variable), "--rabbitmq", &Broker::RabbitMq4.url()])
        .args(["--redis", &environment("CONSIGN_TEST_REDIS_URL")])
        .output()
        .expect("consign starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    let document: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no document: {errors}"));
    assert_eq!(output.status.success(), document["passed"] == true, "{errors}");
    (document["scenarios"].as_array().unwrap().clone(), output.status.success())
}

#[test]
#[ignore = "needs MySQL, RabbitMQ and Redis (--full)"]
fn every_scenario_fails_without_consign_and_passes_with_it() {
    let (scenarios, passed) = lab("--mysql", "CONSIGN_TEST_MYSQL_URL", &["redis"]);

    assert!(passed, "{scenarios:#?}");
    assert_eq!(scenarios.len(), 19);
    let on_redis: Vec<&Value> = scenarios.iter().filter(|scenario| scenario["backend"] == "redis").collect();
    assert_eq!(on_redis.len(), 1);
    assert_eq!(on_redis[0]["id"], "redis-setnx-alone");
    // A crash before the business change loses it, and a crash after the change applies it twice.
    assert_eq!((&on_redis[0]["naive"]["lost"], &on_redis[0]["naive"]["doubled"]), (&1.into(), &1.into()));
}

#[test]
#[ignore = "needs PostgreSQL, RabbitMQ and Redis (--full)"]
fn scenarios_run_on_postgres() {
    let only = ["commit-then-send", "lost-ack-without-marker", "purge-before-horizon"];

    let (scenarios, passed) = lab("--postgres", "CONSIGN_TEST_POSTGRES_URL", &only);

    assert!(passed && scenarios.len() == only.len(), "{scenarios:#?}");
}
