//! Operations and filter options for the tests.

use std::time::Duration;

use consign_core::filter::{DuplicateFilter, Hint};
use consign_core::operation::{Compared, Comparison, Operation};
use consign_core::value::Value;
use consign_filter::{FilterOptions, RedisFilter};
use consign_testkit::random::unique;
pub use consign_testkit::waiting::{PATIENCE, wait_until as eventually};

/// The deadline for a Redis call. It is long so that a busy machine is not mistaken for a slow server.
pub const DEADLINE: Duration = Duration::from_secs(30);

pub fn points(key: &str, amount: &str) -> Operation {
    operation("points", key, amount)
}

pub fn operation(consumer: &str, key: &str, amount: &str) -> Operation {
    let amount = Compared { column: "amount".into(), value: Value::Decimal(amount.into()) };
    Operation {
        consumer: consumer.into(),
        key: key.into(),
        comparison: Comparison::Columns(vec![amount]),
        ..Operation::default()
    }
}

/// Returns options with a unique key prefix.
pub fn options(url: &str) -> FilterOptions {
    FilterOptions {
        prefix: unique("filter"),
        deadline: DEADLINE,
        ..FilterOptions::new(url, Duration::from_mins(10))
    }
}

pub async fn hint(filter: &RedisFilter, operation: &Operation) -> Hint {
    let hints = filter.hints(&[operation]).await;
    assert_eq!(hints.len(), 1);
    hints[0]
}

pub async fn remember(filter: &RedisFilter, operations: &[Operation]) {
    filter.remember(&operations.iter().collect::<Vec<_>>()).await;
}

/// Stores the operation and returns whether the filter then reports it as a duplicate.
pub async fn works(filter: &RedisFilter, operation: &Operation) -> bool {
    remember(filter, std::slice::from_ref(operation)).await;
    hint(filter, operation).await == Hint::Repeat
}
