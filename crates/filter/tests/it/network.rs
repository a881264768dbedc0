//! The filter behind a proxy that delays, drops or cuts traffic.

use std::time::Duration;

use consign_core::filter::{DuplicateFilter, Hint};
use consign_core::operation::Operation;
use consign_filter::{FilterOptions, RedisFilter};
use consign_testkit::proxy::{Cut, Direction, Flow, Proxy};

use crate::operations::{DEADLINE, eventually, hint, options, points, remember, works};
use crate::server::{connect, keys, shared, variable};

async fn proxy(url: &str) -> Proxy {
    consign_testkit::servers::proxied(url).await.0
}

fn through(proxy: &Proxy, deadline: Duration) -> FilterOptions {
    FilterOptions { deadline, ..options(&format!("redis://{}/", proxy.address())) }
}

/// The proxy holds all replies. With one round trip per operation, the second request would never be sent.
#[tokio::test]
#[ignore = "needs Redis"]
async fn batch_takes_one_round_trip() {
    let proxy = proxy(&shared()).await;
    let options = through(&proxy, DEADLINE);
    let filter = RedisFilter::new(options.clone()).unwrap();
    let mut connection = connect(&shared()).await;
    let operations: Vec<Operation> = (0..100).map(|order| points(&format!("order-{order}"), "1")).collect();
    let questions: Vec<&Operation> = operations.iter().collect();
    // Connect first, because the handshake may need replies.
    assert_eq!(hint(&filter, &operations[0]).await, Hint::Unknown);

    proxy.set(Direction::ToClient, Flow::Hold);
    tokio::join!(filter.remember(&questions), async {
        let stored = async || keys(&mut connection, &options.prefix).await.len() == 100;
        eventually("all operations are stored before the first reply", stored).await;
        proxy.heal();
    });
    let names: u64 = keys(&mut connection, &options.prefix).await.iter().map(|key| key.len() as u64).sum();
    let before = proxy.bytes(Direction::ToServer);
    proxy.set(Direction::ToClient, Flow::Hold);
    let (hints, ()) = tokio::join!(filter.hints(&questions), async {
        let asked = async || proxy.bytes(Direction::ToServer) >= before + names;
        eventually("all lookups are sent before the first reply", asked).await;
        proxy.heal();
    });

    assert_eq!(hints, [Hint::Repeat; 100]);
    assert_eq!(filter.totals().errors, 0);
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn empty_batch_opens_no_connection() {
    let proxy = proxy(&shared()).await;
    let filter = RedisFilter::new(through(&proxy, DEADLINE)).unwrap();

    assert_eq!(filter.hints(&[]).await, []);
    filter.remember(&[]).await;

    assert_eq!(proxy.connections(), 0);
}

/// A connection that loses replies is replaced, although both ends consider it open (redis-rs/redis-rs#984).
#[tokio::test]
#[ignore = "needs Redis"]
async fn half_open_connection_is_replaced() {
    let proxy = proxy(&shared()).await;
    let filter = RedisFilter::new(through(&proxy, Duration::from_millis(500))).unwrap();
    let operation = points("order-1", "1");
    eventually("the filter works", async || works(&filter, &operation).await).await;
    let connections = proxy.connections();
    let errors = filter.totals().errors;

    proxy.set(Direction::ToClient, Flow::Swallow);
    assert_eq!(hint(&filter, &operation).await, Hint::Unknown);
    proxy.heal();

    assert_eq!(hint(&filter, &operation).await, Hint::Repeat);
    assert_eq!(proxy.connections(), connections + 1);
    assert_eq!(filter.totals().errors, errors + 1);
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn cut_connection_is_replaced() {
    let proxy = proxy(&shared()).await;
    let filter = RedisFilter::new(through(&proxy, DEADLINE)).unwrap();
    let operation = points("order-1", "1");
    remember(&filter, std::slice::from_ref(&operation)).await;

    for how in [Cut::Close, Cut::Reset] {
        let before = filter.totals().errors;
        proxy.cut(how);
        eventually("the operation is recognised", async || hint(&filter, &operation).await == Hint::Repeat)
            .await;
        assert!(filter.totals().errors <= before + 1, "{how:?}: {:?}", filter.totals());
    }
}

/// A handshake that outlasts the caller's deadline must continue, or the filter would never connect.
#[tokio::test]
#[ignore = "needs Redis"]
async fn slow_handshake_goes_on_without_its_caller() {
    let proxy = proxy(&variable("CONSIGN_TEST_REDIS_TLS_URL")).await;
    let mut options = through(&proxy, Duration::from_millis(100));
    options.url = format!("rediss://{}/", proxy.address());
    options.ca_file = Some(variable("CONSIGN_TEST_REDIS_TLS_CA").into());
    let filter = RedisFilter::new(options).unwrap();
    let operation = points("order-1", "1");
    proxy.set(Direction::ToServer, Flow::Delay(Duration::from_millis(400)));

    assert_eq!(hint(&filter, &operation).await, Hint::Unknown);
    assert_eq!(filter.totals().errors, 1);
    let greeting = proxy.bytes(Direction::ToServer);
    let went_on = async || proxy.bytes(Direction::ToServer) > greeting;
    eventually("the client answers the server's part of the handshake", went_on).await;
    assert_eq!(proxy.connections(), 1);
    proxy.heal();

    let recognised = async || {
        remember(&filter, std::slice::from_ref(&operation)).await;
        hint(&filter, &operation).await == Hint::Repeat
    };
    eventually("the operation is recognised", recognised).await;
}

/// A cancelled caller's reply must not reach the next caller (redis/redis-py#2624, redis/redis-py#2665).
#[tokio::test]
#[ignore = "needs Redis"]
async fn reply_to_a_cancelled_request_reaches_no_other_caller() {
    let proxy = proxy(&shared()).await;
    let filter = RedisFilter::new(through(&proxy, DEADLINE)).unwrap();
    let [known, unknown] = [points("order-1", "1"), points("order-2", "1")];
    remember(&filter, std::slice::from_ref(&known)).await;
    proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(20)));

    for _ in 0..20 {
        let cancelled = tokio::time::timeout(Duration::from_millis(5), hint(&filter, &known)).await;
        assert!(cancelled.is_err(), "the call must time out before the reply arrives");
        assert_eq!(hint(&filter, &unknown).await, Hint::Unknown);
        assert_eq!(hint(&filter, &known).await, Hint::Repeat);
    }

    assert_eq!(proxy.connections(), 1);
    assert_eq!(filter.totals().errors, 0);
}
