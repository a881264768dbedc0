//! Which operations the filter caches, and for how long.

use std::time::{Duration, Instant};

use consign_core::filter::{DuplicateFilter, Hint};
use consign_core::operation::{Comparison, EarlierComparison, Operation};
use consign_filter::{FilterOptions, FilterTotals, RedisFilter};

use crate::operations::{eventually, hint, operation, options, points, remember};
use crate::server::{connect, keys, shared};

#[tokio::test]
#[ignore = "needs Redis"]
async fn stored_operation_is_a_duplicate_and_different_content_a_contradiction() {
    let filter = RedisFilter::new(options(&shared())).unwrap();
    assert_eq!(hint(&filter, &points("order-1", "10.5")).await, Hint::Unknown);

    remember(&filter, &[points("order-1", "10.5")]).await;

    assert_eq!(hint(&filter, &points("order-1", "10.5")).await, Hint::Repeat);
    assert_eq!(hint(&filter, &points("order-1", "10.50")).await, Hint::Repeat);
    assert_eq!(hint(&filter, &points("order-1", "11")).await, Hint::Contradiction);
    let totals = FilterTotals { hits: 2, misses: 1, contradictions: 1, errors: 0, skipped: 0 };
    assert_eq!(filter.totals(), totals);
}

/// A deployment that changes the comparison must not turn existing entries into contradictions.
#[tokio::test]
#[ignore = "needs Redis"]
async fn operation_is_a_duplicate_under_the_version_that_stored_it() {
    let filter = RedisFilter::new(options(&shared())).unwrap();
    let old = points("order-1", "10.5");
    let mut new = points("order-1", "10.5");
    new.comparison = Comparison::Fingerprint("ab".repeat(32));
    new.comparison_version = 2;

    remember(&filter, std::slice::from_ref(&old)).await;

    assert_eq!(hint(&filter, &new).await, Hint::Contradiction);
    new.earlier = vec![EarlierComparison { version: 1, comparison: old.comparison.clone() }];
    assert_eq!(hint(&filter, &new).await, Hint::Repeat);
    new.earlier[0].version = 3;
    assert_eq!(hint(&filter, &new).await, Hint::Contradiction);
}

/// Similar keys must stay distinct (compare unkeyed/unkey#4091, where different keys were treated as one).
#[tokio::test]
#[ignore = "needs Redis"]
async fn similar_consumers_and_keys_stay_distinct() {
    let filter = RedisFilter::new(options(&shared())).unwrap();

    remember(&filter, &[operation("points", "a:b", "1"), points("Straße", "1")]).await;

    for other in [
        operation("points:a", "b", "1"),
        operation("Points", "a:b", "1"),
        operation("mail", "a:b", "1"),
        points("a:B", "1"),
        points("a:b ", "1"),
        points("STRASSE", "1"),
        points("Strasse", "1"),
    ] {
        assert_eq!(hint(&filter, &other).await, Hint::Unknown, "{other:?}");
    }
    assert_eq!(hint(&filter, &points("a:b", "1")).await, Hint::Repeat);
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn applications_with_other_prefixes_share_nothing() {
    let one = RedisFilter::new(options(&shared())).unwrap();
    let other = RedisFilter::new(options(&shared())).unwrap();

    remember(&one, &[points("order-1", "1")]).await;

    assert_eq!(hint(&other, &points("order-1", "1")).await, Hint::Unknown);
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn memory_is_shared_between_processes_and_ends_with_the_ttl() {
    const TTL: Duration = Duration::from_secs(2);
    let options = options(&shared());
    let writer = RedisFilter::new(options.clone()).unwrap();
    let short_lived = RedisFilter::new(FilterOptions { ttl: TTL, ..options.clone() }).unwrap();
    let reader = RedisFilter::new(options).unwrap();

    remember(&writer, &[points("order-1", "1")]).await;

    assert_eq!(hint(&reader, &points("order-1", "1")).await, Hint::Repeat);
    // Store with the short TTL only now, so that the earlier reads need not race against it.
    let began = Instant::now();
    remember(&short_lived, &[points("order-1", "1")]).await;
    let expired = async || hint(&reader, &points("order-1", "1")).await == Hint::Unknown;
    eventually("the entry expires", expired).await;
    assert!(began.elapsed() > TTL / 2, "expired after {:?}", began.elapsed());
    assert_eq!(reader.totals().errors, 0);
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn every_key_expires_and_none_shows_the_business_key() {
    let options = options(&shared());
    let filter = RedisFilter::new(options.clone()).unwrap();
    let mut connection = connect(&shared()).await;

    remember(&filter, &[points("anna@example.org", "1"), points("order-2", "2")]).await;

    let keys = keys(&mut connection, &options.prefix).await;
    assert_eq!(keys.len(), 2);
    for key in keys {
        let left: i64 = redis::cmd("TTL").arg(&key).query_async(&mut connection).await.unwrap();
        assert!((1..=600).contains(&left), "{left} s");
        let name = String::from_utf8(key).unwrap();
        assert!(name.starts_with(&format!("{}:points:", options.prefix)) && !name.contains("anna"), "{name}");
    }
}

/// Stores every second operation of 10,000, and checks that the hints are returned in request order.
#[tokio::test]
#[ignore = "needs Redis"]
async fn ten_thousand_operations_are_answered_in_order_batch_by_batch() {
    const BATCH: usize = 500;
    let filter = RedisFilter::new(options(&shared())).unwrap();
    let all: Vec<Operation> = (0..10_000).map(|order| points(&format!("order-{order}"), "1")).collect();
    let known: Vec<&Operation> = all.iter().step_by(2).collect();

    for batch in known.chunks(BATCH) {
        filter.remember(batch).await;
    }
    let mut hints = Vec::new();
    for batch in all.chunks(BATCH) {
        hints.extend(filter.hints(&batch.iter().collect::<Vec<_>>()).await);
    }

    assert_eq!(hints.len(), all.len());
    for (index, pair) in hints.chunks(2).enumerate() {
        assert_eq!(pair, [Hint::Repeat, Hint::Unknown], "pair {index}");
    }
    let totals = FilterTotals { hits: 5_000, misses: 5_000, ..FilterTotals::default() };
    assert_eq!(filter.totals(), totals);
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn clones_of_a_filter_share_their_totals() {
    let filter = RedisFilter::new(options(&shared())).unwrap();
    let copy = filter.clone();

    assert_eq!(hint(&copy, &points("order-1", "1")).await, Hint::Unknown);

    assert_eq!(filter.totals().misses, 1);
}
