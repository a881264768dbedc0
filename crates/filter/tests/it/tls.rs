//! The server's TLS certificate is always verified.

use std::time::Duration;

use consign_core::filter::Hint;
use consign_filter::{FilterOptions, RedisFilter};

use crate::operations::{hint, options, points, remember};
use crate::server::variable;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn server_is_trusted_through_the_configured_ca() {
    let options = FilterOptions {
        ca_file: Some(variable("CONSIGN_TEST_REDIS_TLS_CA").into()),
        ..options(&variable("CONSIGN_TEST_REDIS_TLS_URL"))
    };
    let filter = RedisFilter::new(options).unwrap();
    let operation = points("order-1", "1");

    remember(&filter, std::slice::from_ref(&operation)).await;

    assert_eq!(hint(&filter, &operation).await, Hint::Repeat);
    assert_eq!(filter.totals().errors, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn server_with_an_unknown_ca_is_rejected() {
    let filter = RedisFilter::new(options(&variable("CONSIGN_TEST_REDIS_TLS_URL"))).unwrap();

    assert_eq!(hint(&filter, &points("order-1", "1")).await, Hint::Unknown);

    assert_eq!(filter.totals().errors, 1);
}

/// The filter never falls back to an unencrypted connection.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Redis"]
async fn plain_listener_is_rejected_when_tls_is_required() {
    let plain = variable("CONSIGN_TEST_REDIS_URL").replace("redis://", "rediss://");
    let filter =
        RedisFilter::new(FilterOptions { deadline: Duration::from_secs(5), ..options(&plain) }).unwrap();

    assert_eq!(hint(&filter, &points("order-1", "1")).await, Hint::Unknown);

    assert_eq!(filter.totals().errors, 1);
}
