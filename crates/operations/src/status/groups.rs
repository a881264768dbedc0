//! Reads the lag of consumer groups. Each broker adapter defines the keys of a group's JSON.

use consign_config::{Config, ConsumerConfig};
use serde_json::{Value, json};

use super::notes::Notes;
use crate::reconcile::continuous::report::VerificationReport;

pub(super) async fn read(
    config: &Config,
    verification: &[VerificationReport],
    notes: &mut Notes,
) -> anyhow::Result<Vec<Value>> {
    let mut groups = Vec::new();
    for (name, destination) in &config.destinations {
        for mut group in destination.lag().await? {
            group["destination"] = name.as_str().into();
            if is_caught_up(config, verification, &group) {
                group["notes"] = json!([]);
                for partition in group["partitions"].as_array_mut().into_iter().flatten() {
                    partition["late"] = false.into();
                }
            }

            for text in group["notes"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                notes.warn(format!("group {}: {text}", group["group"]));
            }
            // The group's notes say why its lag could not be read.
            if group.get("lag").is_none() {
                let reason = group["notes"][0].as_str().unwrap_or_default();
                notes.fail_without_note(format!("group {}: {reason}", group["group"]));
                notes.attribute_last_failure(name.as_str());
            }
            groups.push(group);
        }
    }
    Ok(groups)
}

/// Returns whether the group has consumers, and each of them [is caught up](VerificationReport::is_caught_up).
pub(super) fn is_caught_up(config: &Config, verification: &[VerificationReport], group: &Value) -> bool {
    let Some(partitions) = group["partitions"].as_array() else { return false };
    let lags =
        || partitions.iter().map(|it| (it["lag"].as_u64().unwrap_or(u64::MAX), !it["committed"].is_null()));
    let has_read_all = |reader: &ConsumerConfig| {
        verification.iter().any(|it| it.consumer == reader.consumer.name() && it.is_caught_up(lags()))
    };

    let is_reader = |it: &&ConsumerConfig| {
        group["destination"] == it.source.as_str() && group["group"] == it.queue.as_str()
    };
    let mut readers = config.consumers.iter().filter(is_reader).peekable();
    readers.peek().is_some() && readers.all(has_read_all) && partitions.iter().all(|it| it["outside"] != true)
}
