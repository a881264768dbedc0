//! The warnings and errors of `consign migrate`, and the output of `consign sql`.

use crate::harness::{Broker, World, url};
use crate::post::{catch_all, run, write};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_rebuild_is_announced_and_a_script_continues_unless_it_asks_for_an_online_migration() {
    let world = World::unmigrated().await;
    world.run("ALTER TABLE outbox_event ADD FULLTEXT (event_type)").await;
    let config = write(&world, "plain.toml", &catch_all(&world, &url(Broker::RabbitMq), ""));
    let warning = "outbox_event is rebuilt because it has a FULLTEXT index";

    let refused = run(&["migrate", "--online"], &config);
    let printed = run(&["migrate", "--print"], &config);
    let script = run(&["migrate"], &config);

    refused.assert_stderr(1, &["--yes"]);
    assert!(printed.stdout.contains(&format!("-- Warning: {warning}")), "{}", printed.stdout);
    script.assert_stderr(0, &[warning]);
    assert_eq!(run(&["migrate", "--print"], &config).stdout, "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_row_size_error_is_not_reported_as_a_missing_setup() {
    let world = World::unmigrated().await;
    world.run("ALTER TABLE outbox_event MODIFY payload VARCHAR(15500) CHARSET utf8mb4").await;
    let config = write(&world, "plain.toml", &catch_all(&world, &url(Broker::RabbitMq), ""));

    let failed = run(&["migrate"], &config);

    failed.assert_stderr(1, &["ones to TEXT"]);
    assert!(!failed.stderr.contains("not set up"), "{}", failed.stderr);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_printed_statement_has_its_header_and_can_be_prepared() {
    let world = World::unmigrated().await;
    let config = write(&world, "plain.toml", &catch_all(&world, &url(Broker::RabbitMq), ""));

    let printed = run(&["sql", "claim_mark"], &config).stdout;

    assert!(printed.starts_with("-- Name: claim_mark\n-- Purpose: "), "{printed}");
    assert!(printed.contains("\n-- Parameters: 1 "), "{printed}");
    world.run(&format!("PREPARE claim FROM '{}'", printed.trim_end().replace('\'', "''"))).await;
    run(&["sql", "claim"], &config).assert_stderr(1, &["no statement \"claim\""]);
}
