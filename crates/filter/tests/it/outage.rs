//! When Redis is flushed, killed, frozen or full, no call fails or hangs, and the filter recovers on its own.

use std::time::Duration;

use consign_core::filter::Hint;
use consign_core::operation::Operation;
use consign_filter::{FilterOptions, RedisFilter};
use consign_testkit::waiting::within;
use redis::aio::MultiplexedConnection;

use crate::operations::{eventually, hint, options, points, remember, works};
use crate::server::{PrivateServer, connect};

/// A deadline that is short enough to measure and long enough for a busy machine.
const SHORT: Duration = Duration::from_millis(500);

fn filter(server: &PrivateServer) -> RedisFilter {
    RedisFilter::new(FilterOptions { deadline: SHORT, ..options(&server.url()) }).unwrap()
}

/// Requests hints until the circuit opens. Each must be `Unknown` and arrive within the deadline.
async fn query_until_circuit_opens(filter: &RedisFilter, operation: &Operation) {
    let before = filter.totals();
    for failures in 1..=3 {
        // Both timers are on one runtime, so a stall of the machine cannot change their order.
        assert_eq!(within(SHORT * 3, hint(filter, operation)).await, Hint::Unknown);
        assert_eq!(filter.totals().errors, before.errors + failures);
    }
    assert_eq!(filter.totals().skipped, before.skipped);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn flushed_server_misses_until_operations_are_stored_again() {
    let server = PrivateServer::start();
    let filter = RedisFilter::new(options(&server.url())).unwrap();
    let operation = points("order-1", "1");
    assert!(works(&filter, &operation).await);

    let mut connection = connect(&server.url()).await;
    let () = redis::cmd("FLUSHALL").query_async(&mut connection).await.unwrap();

    assert_eq!(hint(&filter, &operation).await, Hint::Unknown);
    assert!(works(&filter, &operation).await);
    assert_eq!(filter.totals().errors, 0);
}

/// Three failed calls open the circuit. Later calls skip Redis until it is back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn killed_server_opens_the_circuit_until_it_restarts() {
    let server = PrivateServer::start();
    let filter = filter(&server);
    let operation = points("order-1", "1");
    eventually("the filter works", async || works(&filter, &operation).await).await;

    server.control("kill");
    query_until_circuit_opens(&filter, &operation).await;
    let errors = filter.totals().errors;
    for _ in 0..100 {
        assert_eq!(hint(&filter, &operation).await, Hint::Unknown);
    }
    remember(&filter, &[operation.clone(), points("order-2", "2")]).await;
    let totals = filter.totals();
    assert!(
        totals.skipped >= 102 || totals.errors > errors,
        "calls other than probes must be skipped: {totals:?}"
    );
    assert!(totals.errors <= errors + 1, "{totals:?}");

    server.control("up");
    eventually("the filter works again", async || works(&filter, &operation).await).await;
    assert_eq!(filter.totals().contradictions, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn server_that_was_down_from_the_start_is_found_once_it_is_up() {
    let server = PrivateServer::start();
    server.control("kill");
    let filter = filter(&server);
    let operation = points("order-1", "1");

    query_until_circuit_opens(&filter, &operation).await;
    server.control("up");

    eventually("the filter works", async || works(&filter, &operation).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn restart_between_two_calls_costs_one_answer_at_most() {
    let server = PrivateServer::start();
    let filter = RedisFilter::new(options(&server.url())).unwrap();
    let operation = points("order-1", "1");
    assert!(works(&filter, &operation).await);

    server.control("kill");
    server.control("up");

    remember(&filter, std::slice::from_ref(&operation)).await;
    assert!(works(&filter, &operation).await);
    assert!(filter.totals().errors <= 1, "{:?}", filter.totals());
}

/// A frozen server keeps its sockets open, so only the deadline detects the failure.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn frozen_server_costs_three_deadlines_and_is_found_again() {
    let server = PrivateServer::start();
    let filter = filter(&server);
    let operation = points("order-1", "1");
    eventually("the filter works", async || works(&filter, &operation).await).await;

    server.control("pause");
    query_until_circuit_opens(&filter, &operation).await;
    server.control("resume");

    eventually("the filter works again", async || works(&filter, &operation).await).await;
}

/// Writes fail, but reads still work and the connection is kept.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn full_server_still_answers() {
    let server = PrivateServer::start();
    let filter = RedisFilter::new(options(&server.url())).unwrap();
    let operation = points("order-1", "1");
    assert!(works(&filter, &operation).await);
    let mut connection = connect(&server.url()).await;
    let full = redis::cmd("CONFIG").arg("SET").arg("maxmemory").arg("1").to_owned();
    let () = full.query_async(&mut connection).await.unwrap();
    let before = connections(&mut connection).await;

    for number in 2..10 {
        let other = points(&format!("order-{number}"), "1");
        remember(&filter, std::slice::from_ref(&other)).await;
        assert_eq!(hint(&filter, &other).await, Hint::Unknown);
        assert_eq!(hint(&filter, &operation).await, Hint::Repeat);
    }

    assert_eq!(filter.totals().errors, 8);
    assert_eq!(filter.totals().skipped, 0);
    assert_eq!(connections(&mut connection).await, before, "the filter must not reconnect");
}

/// After a failover the old primary rejects writes, and its host name may point to the new one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn demoted_primary_causes_a_reconnect() {
    let server = PrivateServer::start();
    let filter = RedisFilter::new(options(&server.url())).unwrap();
    let operation = points("order-1", "1");
    assert!(works(&filter, &operation).await);
    let mut connection = connect(&server.url()).await;
    let make_replica = redis::cmd("REPLICAOF").arg("127.0.0.1").arg("1").to_owned();
    let () = make_replica.query_async(&mut connection).await.unwrap();
    let before = connections(&mut connection).await;

    remember(&filter, &[points("order-2", "2")]).await;

    assert_eq!(filter.totals().errors, 1);
    assert_eq!(hint(&filter, &points("order-2", "2")).await, Hint::Unknown);
    assert_ne!(connections(&mut connection).await, before);
}

/// Returns the server's statistics line with the number of connections accepted so far.
async fn connections(connection: &mut MultiplexedConnection) -> String {
    let statistics: String = redis::cmd("INFO").arg("stats").query_async(connection).await.unwrap();
    let line = statistics.lines().find(|line| line.starts_with("total_connections_received:"));
    line.expect("the server counts its connections").to_owned()
}
