//! Checks the order of the effects across event types, at a receiver that gets both types.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use super::deployment::Deployment;
use super::endpoint::{JOB_PREFIX, id_prefix};
use super::table::{Extra, Table};
use crate::load::scattered_id;

/// Both consumers of [`Extra::TwoConsumers`] log their effects here.
pub const APPLIED_TABLE: &str =
    "CREATE TABLE applied (id SERIAL, event_type VARCHAR(64) NOT NULL, number BIGINT NOT NULL)";

/// Returns the id and the number of each event in [`APPLIED_TABLE`], in the order of the effects.
pub async fn read_applied(deployment: &Deployment) -> Result<Vec<(String, u64)>> {
    let query = "SELECT CONCAT(event_type, ' ', number) FROM applied ORDER BY id";
    let mut applied = Vec::new();
    for line in deployment.database.column(query).await? {
        let (event_type, number) = line.split_once(' ').context("an effect has no number")?;
        let number = number.parse()?;
        applied.push((format!("{}{}", id_prefix(event_type), scattered_id(number)), number));
    }
    Ok(applied)
}

/// Counts the events that took effect before an earlier event of their aggregate. The fault that writes jobs judges them.
pub async fn count_overtaking(deployment: &Deployment) -> Result<u64> {
    let row = deployment.row;
    let effects: Vec<String> = if row.has(Extra::TwoConsumers) {
        read_applied(deployment).await?.into_iter().map(|(id, _)| id).collect()
    } else {
        let calls = deployment.endpoint.calls().into_iter();
        calls.filter(|call| call.is_accepted).map(|call| call.event_id).collect()
    };

    let query = format!(
        "SELECT CONCAT(event_id, ' ', aggregate_id) FROM {} WHERE event_id NOT LIKE '{JOB_PREFIX}%' ORDER BY {}",
        row.table.name(),
        if row.table == Table::New { "sequence" } else { "id" }
    );
    let lines = deployment.database.column(&query).await?;
    Ok(compare(lines.iter().filter_map(|line| line.split_once(' ')), &effects))
}

/// `events` are ids with their aggregates, in the order of their INSERTs. An id's first effect counts, and an event
/// without one is left to the audit.
fn compare<'e>(events: impl IntoIterator<Item = (&'e str, &'e str)>, effects: &[String]) -> u64 {
    let mut positions = BTreeMap::new();
    for (position, id) in effects.iter().enumerate() {
        positions.entry(id.as_str()).or_insert(position);
    }

    let mut latest_positions = BTreeMap::new();
    let mut overtaking = 0;
    for (id, aggregate) in events {
        let Some(&position) = positions.get(id) else { continue };
        let latest = latest_positions.entry(aggregate).or_insert(position);
        overtaking += u64::from(position < *latest);
        *latest = position.max(*latest);
    }
    overtaking
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_first_effect_before_an_earlier_event_of_its_aggregate_counts() {
        let overtaking = |effects: &str| {
            let effects: Vec<_> = effects.split(' ').map(String::from).collect();
            compare([("a", "1"), ("x", "2"), ("b", "1"), ("c", "1")], &effects)
        };

        assert_eq!(overtaking("x a b a c"), 0);
        assert_eq!(overtaking("a c x"), 0);
        assert_eq!(overtaking("a c b x"), 1);
        assert_eq!(overtaking("b c a x"), 2);
    }
}
