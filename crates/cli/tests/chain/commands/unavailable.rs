//! Commands when a server is unavailable or rejects the login.

use std::time::Duration;

use consign_testkit::servers::closed_port;

use super::{findings, json, points, points_config};
use crate::harness::{Broker, Child, World, proxied, url};
use crate::post::{SOON, catch_all, must, run, write};

/// wagslane/go-rabbitmq#190, redpanda-data/connect#111: error messages contained URLs with passwords.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn errors_never_contain_passwords() {
    const PASSWORDS: [&str; 4] = ["s3cr3t", "hunter%2", "hunter2", "t0psecret"];
    let world = World::unmigrated().await;
    let port = closed_port();
    let store = world.store_url();
    let broker = url(Broker::RabbitMq);
    let at = |url: &str| url.split_once('@').unwrap().1.to_owned();
    let (store_at, broker_at) = (at(&store), at(&broker));
    let urls = [
        // A wrong port, a wrong password, and a password that breaks the url.
        (format!("mysql://app:s3cr3t%40x@127.0.0.1:{port}/points"), broker.clone()),
        (format!("mysql://app:s3cr3t%40x@{store_at}"), broker.clone()),
        (format!("mysql://app:s3cr3t/hunter2@{store_at}"), broker.clone()),
        (format!("mysql://app:hunter%2@{store_at}"), broker.clone()),
        (store.clone(), format!("amqp://app:s3cr3t%40x@127.0.0.1:{port}/%2f")),
        (store.clone(), format!("amqp://guest:s3cr3t%40x@{broker_at}")),
        (store.clone(), format!("amqp://guest:s3cr3t?hunter2=t0psecret@{broker_at}")),
        (store.clone(), format!("amqp://guest:s3cr3t@{broker_at}?t0psecret=hunter2")),
        // The start of this password looks like a port number.
        (store.clone(), format!("amqp://guest:123/t0psecret@{broker_at}")),
    ];
    for (case, (store, broker)) in urls.iter().enumerate() {
        let text = points(&world, broker).replace(&world.store_url(), store);
        let config = write(&world, &format!("secret-{case}.toml"), &text);
        for command in [
            &["status", "--json"] as &[&str],
            &["migrate"],
            &["doctor"],
            &["doctor", "--json"],
            &["topology", "check"],
            &["topology", "apply"],
        ] {
            let output = run(command, &config);
            let said = format!("{}{}", output.stdout, output.stderr);
            for password in PASSWORDS {
                assert!(!said.contains(password), "{password} in {command:?} of case {case}: {said}");
            }
        }
        // Long-running commands must not log the password, even at debug level.
        let mut child = Child::start("run", &config, &[("CONSIGN_LOG", "debug")]);
        let errors = ["denied access to this user", "cannot connect", "problems", "error"];
        world
            .eventually(SOON, "the error is logged", async || {
                let log = child.log();
                !child.is_running() || errors.iter().any(|word| log.contains(word))
            })
            .await;
        child.kill();
        let log = child.log();
        for password in PASSWORDS {
            assert!(!log.contains(password), "{password} in the log of case {case}: {log}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_unavailable_database_fails_the_command_with_a_clear_error() {
    let world = World::unmigrated().await;
    let port = closed_port();
    let text = points(&world, &url(Broker::RabbitMq))
        .replace(&world.store_url(), &format!("mysql://root@127.0.0.1:{port}/points"));
    let config = write(&world, "away.toml", &text);

    for command in [&["status"] as &[&str], &["status", "--json"], &["migrate"]] {
        run(command, &config).assert_rejected(1, &["cannot connect to the store"]);
    }
    // `doctor` continues with its other checks.
    let output = run(&["doctor", "--json"], &config);
    assert_eq!(output.code, 1);
    assert_eq!(findings(&json(&output), "store-unavailable").len(), 1);
    assert_eq!(findings(&json(&output), "broker-version").len(), 1);

    // A missing database, and then a missing table.
    let absent = points(&world, &url(Broker::RabbitMq))
        .replace(&world.store_url(), &format!("{}_absent", world.store_url()));
    run(&["status"], &write(&world, "absent.toml", &absent))
        .assert_stderr(1, &[&format!("{}_absent", world.name)]);
    world.run("DROP TABLE outbox_event").await;
    run(&["status"], &write(&world, "bare.toml", &points(&world, &url(Broker::RabbitMq))))
        .assert_stderr(1, &["outbox_event", "consign migrate"]);
}

/// A locked table simulates a table that is too large to count, because both queries time out.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn status_names_a_count_that_timed_out_and_shows_the_others() {
    let world = World::migrated().await;
    let config = points_config(&world);
    must(&["migrate"], &config);
    world.insert("e-1", "OrderPaid", "{}").await;
    let mut holder = world.pool.acquire().await.unwrap();
    sqlx::raw_sql("LOCK TABLES consumed_operation WRITE").execute(&mut *holder).await.unwrap();

    let status = run(&["status", "--json"], &config);
    let plain = run(&["status"], &config);

    sqlx::raw_sql("UNLOCK TABLES").execute(&mut *holder).await.unwrap();
    assert_eq!((status.code, plain.code), (0, 0), "{}{}", status.stderr, plain.stderr);
    let document = json(&status);
    assert_eq!((&document["outbox"][0]["new"], &document["inbox"]["conflicts"]), (&1.into(), &0.into()));
    assert_eq!(document["inbox"]["markers"], serde_json::Value::Null, "{document}");
    assert!(document["notes"][0].as_str().unwrap().contains("timed out for markers"), "{document}");
    assert!(plain.stdout.contains("note: inbox: the query timed out for markers"), "{}", plain.stdout);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_unavailable_broker_fails_checks_but_not_status() {
    let world = World::migrated().await;
    let port = closed_port();
    let config =
        write(&world, "away.toml", &points(&world, &format!("amqp://guest:guest@127.0.0.1:{port}/%2f")));
    must(&["migrate"], &config);

    run(&["topology", "check"], &config).assert_stdout(3, &["[broker-unreachable]", "fix: start the broker"]);
    run(&["topology", "apply"], &config).assert_stderr(1, &["destination main", "unavailable"]);
    assert_eq!(run(&["doctor"], &config).code, 1);
    assert_eq!(run(&["status"], &config).code, 0, "status must not need the broker");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_relay_logs_a_broker_outage_and_counts_no_attempts() {
    let world = World::migrated().await;
    let port = closed_port();
    let away = write(
        &world,
        "away.toml",
        &catch_all(&world, &format!("amqp://guest:guest@127.0.0.1:{port}/%2f"), ""),
    );
    let there = write(&world, "there.toml", &catch_all(&world, &url(Broker::RabbitMq), ""));
    must(&["topology", "apply"], &there);
    for row in 0..5 {
        world.insert(&format!("e-{row}"), "OrderPaid", "{}").await;
    }

    let mut relay = Child::start("relay", &away, &[]);
    world
        .eventually(SOON, "the relay logs that the broker is unavailable", async || {
            let log = relay.log();
            log.contains("cannot connect to the broker")
                && log.contains(&port.to_string())
                && log.contains("its events wait in the outbox")
        })
        .await;
    // No row may change during several polls and sweeps.
    let until = tokio::time::Instant::now() + Duration::from_secs(3);
    while tokio::time::Instant::now() < until {
        assert!(relay.is_running(), "{}", relay.log());
        let touched = "SELECT COUNT(*) FROM outbox_event WHERE status <> 'NEW' OR attempts <> 0";
        assert_eq!(world.number(touched).await, 0);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let first = relay.log().matches("cannot connect to the broker").count();
    assert_eq!(first, 1, "an outage must be logged only once: {}", relay.log());
    relay.drain(SOON).await;

    let relay = Child::start("relay", &there, &[]);
    world.until_sent(SOON, 5).await;
    assert_eq!(world.number("SELECT CAST(MAX(attempts) AS SIGNED) FROM outbox_event").await, 1);
    drop(relay);
}

/// If the relay exited while the database is starting, it would stay down without a supervisor.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_relay_waits_for_a_database_that_starts_late() {
    let world = World::migrated().await;
    let (store, through) = proxied(&world.store_url()).await;
    store.refuse();
    let there = catch_all(&world, &url(Broker::RabbitMq), "");
    must(&["topology", "apply"], &write(&world, "there.toml", &there));
    let early = write(&world, "early.toml", &there.replace(&world.store_url(), &through));
    world.insert("e-1", "OrderPaid", "{}").await;

    let mut relay = Child::start("relay", &early, &[]);
    let mut asked_to_end = Child::start("relay", &early, &[]);
    world
        .eventually(SOON, "both processes have retried and logged that they are waiting", async || {
            let waits = |log: String| log.contains("waiting for the store") && log.contains("cannot connect");
            store.refused() > 6 && waits(relay.log()) && waits(asked_to_end.log())
        })
        .await;
    asked_to_end.drain(SOON).await;
    assert!(relay.is_running(), "{}", relay.log());
    assert_eq!(
        relay.log().matches("waiting for the store").count(),
        1,
        "an outage must be logged only once: {}",
        relay.log()
    );

    store.heal();
    world.until_sent(SOON, 1).await;
}
