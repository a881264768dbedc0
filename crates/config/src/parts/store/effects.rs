//! `doctor` findings for the tables of HTTP calls and idempotent API requests.
//!
//! An *effect* is an HTTP call to a provider.

use std::time::Duration;

use consign::idempotency::{Idempotency, IdempotencySettings};
use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_store::{Database, Outbox};

use crate::Config;

/// Counts the *open* (unresolved) calls that each provider executed twice. Fails if the tables are missing, so a
/// relay also calls it at its start, only to check the tables.
pub async fn open(config: &Config, outbox: &Outbox) -> Result<Vec<(String, u64)>, StoreError> {
    let mut doubled = Vec::new();
    for (name, _) in config.providers() {
        doubled
            .push((name.to_string(), outbox.open_effects(name.as_str(), Duration::ZERO, 0).await?.doubled));
    }
    Ok(doubled)
}

/// Reports missing or outdated tables, and each provider that has executed a call twice.
pub async fn findings(config: &Config, outbox: &Outbox) -> Result<Vec<Finding>, StoreError> {
    let doubled = match open(config, outbox).await {
        Ok(doubled) => doubled,
        Err(error) => return Ok(vec![missing_table_finding("consign_effect_result", error)?]),
    };

    let fix = "run `consign calls list`, reverse each duplicate at the provider, then run `consign calls \
         resolve`";
    let checked = if config.has_effects() { outbox.reject_outdated_call_tables().await } else { Ok(()) };
    let outdated = match checked {
        Ok(()) => None,
        Err(StoreError::Schema(_)) => Some(Finding::error(
            "effect-table-outdated",
            "consign_effect_result",
            "the tables of HTTP calls have an outdated layout, so no relay starts",
            "run `consign migrate`",
        )),
        Err(error) => return Err(error),
    };

    let found = doubled.into_iter().filter(|(_, count)| *count > 0);
    Ok(found
        .map(|(name, count)| {
            Finding::error(
                "effect-doubled",
                name,
                format!("the provider executed {} twice", counted(count, "effect")),
                fix,
            )
        })
        .chain(outdated)
        .collect())
}

/// Reports how many records of the idempotent API are due to be purged, or that their table is missing.
pub async fn of_api(database: &Database, settings: IdempotencySettings) -> Result<Finding, StoreError> {
    const TABLE: &str = "consign_idempotency";
    match Idempotency::new(database.clone(), settings).old().await {
        Ok(old) => Ok(Finding::fine(
            "api",
            TABLE,
            format!(
                "{} and {} are due to be purged",
                counted(old.answers, "answer"),
                counted(old.markers, "marker")
            ),
        )),
        Err(error) => missing_table_finding(TABLE, error),
    }
}

/// Turns a schema error into a finding, and returns any other error.
fn missing_table_finding(table: &str, error: StoreError) -> Result<Finding, StoreError> {
    let StoreError::Schema(text) = error else { return Err(error) };
    Ok(Finding::error("effect-table-missing", table, text, "run `consign migrate`"))
}
