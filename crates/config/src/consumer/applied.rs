//! `applied`: where the user's own service records the messages that it has applied.
//!
//! consign writes the markers of the consumers that it runs. An external consumer or a `push_to` handler keeps its
//! own records, and this key of `[[consumer]]` tells verification and `consign reconcile` where to find them.

use std::time::Duration;

use crate::checker::{Checker, Named};
use crate::raw::{RawApplied, RawConsumer};
use crate::{Config, ConsumerConfig};

/// What the config says about the records of a consumer's service.
#[derive(Clone, Debug)]
pub struct ConsumerRecords {
    are_kept: bool,
    applied: Option<Applied>,
    /// `applied.inbox`.
    inbox: Option<String>,
    processing_time: Duration,
}

/// The location of a consumer's records. Continuous verification stores its hash, so the fields must not change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Applied {
    /// The name of a `[database.NAME]`, or `None` for this service's database.
    pub database: Option<String>,
    /// `None` means the marker table.
    pub table: Option<AppliedTable>,
}

/// A table of the user, with a row for each applied message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppliedTable {
    pub name: String,
    /// The column that holds the consumer's key.
    pub column: String,
    /// An SQL condition that selects the consumer's rows.
    pub condition: Option<String>,
}

impl ConsumerConfig {
    /// Returns the `consumer_name` of the consumer's markers.
    pub fn marker_name(&self) -> &str {
        self.records.inbox.as_deref().unwrap_or_else(|| self.consumer.name())
    }

    /// Returns whether the consumer is external, and keeps no records in this service's database.
    pub fn is_other_service(&self) -> bool {
        let ConsumerRecords { are_kept, applied, .. } = &self.records;
        self.is_external() && (!are_kept || applied.as_ref().is_some_and(|it| it.database.is_some()))
    }

    /// Returns whether the consumer writes to none of consign's tables in this service's database.
    pub fn keeps_records_elsewhere(&self) -> bool {
        let has_own_table = self.records.applied.as_ref().is_some_and(|it| it.table.is_some());
        self.is_other_service() || self.is_external() && has_own_table
    }
}

impl Config {
    /// Returns the consumer's `applied.inbox`.
    pub fn applied_inbox(&self, consumer: &str) -> Option<&str> {
        self.records_of(consumer)?.inbox.as_deref()
    }

    /// Returns whether the markers under this consumer's name may come from another queue.
    pub fn shares_markers(&self, consumer: &ConsumerConfig) -> bool {
        let mut others = self.consumers.iter().filter(|it| it.consumer.name() != consumer.consumer.name());
        consumer.records.inbox.is_some() || others.any(|it| it.marker_name() == consumer.marker_name())
    }

    /// Returns where the service behind a consumer records its messages, if the config says so.
    pub fn applied(&self, consumer: &str) -> Option<&Applied> {
        self.records_of(consumer)?.applied.as_ref()
    }

    /// Returns the consumer's `keeps_records`. With `push_to`, that describes the handler.
    pub fn keeps_records(&self, consumer: &str) -> bool {
        self.records_of(consumer).is_none_or(|records| records.are_kept)
    }

    /// Returns how long continuous verification waits for a record, after the consumer has taken the message.
    pub fn processing_time(&self, consumer: &str) -> Duration {
        self.records_of(consumer).map_or(Duration::ZERO, |records| records.processing_time)
    }

    fn records_of(&self, name: &str) -> Option<&ConsumerRecords> {
        let of_queue = self.consumers.iter().find(|it| it.consumer.name() == name).map(|it| &it.records);
        of_queue.or_else(|| Some(&self.direct_consumers.get(name)?.records))
    }
}

/// Validates `applied`, `keeps_records` and `processing_seconds` of the consumer at `key`. `databases` has the names of
/// `[database.NAME]`.
pub fn read_records(
    checker: &mut Checker<'_>,
    key: &str,
    raw: &RawConsumer,
    databases: &[&str],
) -> ConsumerRecords {
    let processing_time =
        checker.seconds(&format!("{key}.processing_seconds"), raw.processing_seconds, 0..=86_400);
    if !raw.external && raw.push_to.is_none() {
        let text = "applies only with external = true or push_to, because consign writes this consumer's \
                    markers: remove it";
        for (name, is_set) in [("applied", raw.applied.is_some()), ("keeps_records", !raw.keeps_records)] {
            if is_set {
                checker.reject(&format!("{key}.{name}"), text);
            }
        }
    }

    let section = format!("{key}.applied");
    if raw.applied.is_some() && !raw.keeps_records {
        checker.reject(&section, "names records, but keeps_records is false: remove one of the two keys");
    }
    let inbox = raw.applied.as_ref().and_then(|applied| applied.inbox.clone());
    let has_table = raw.applied.as_ref().is_some_and(|applied| applied.table.is_some());
    if inbox.is_some() && (!raw.external || has_table) {
        let text = "applies only to the markers of a consumer with external = true: remove it";
        checker.reject(&format!("{section}.inbox"), text);
    }

    let applied = raw.applied.as_ref().map(|raw| read_applied(checker, &section, raw, databases));
    let applied = applied.filter(|it| it.database.is_some() || it.table.is_some());
    ConsumerRecords { are_kept: raw.keeps_records, applied, inbox, processing_time }
}

fn read_applied(checker: &mut Checker<'_>, section: &str, raw: &RawApplied, databases: &[&str]) -> Applied {
    if let Some(name) = &raw.database {
        checker.known(&format!("{section}.database"), name, databases, &format!("add [database.{name}]"));
    } else if raw.table.is_none() && raw.inbox.is_none() {
        checker.reject(section, "names no records: set database, table or both");
    }
    Applied { database: raw.database.clone(), table: read_table(checker, section, raw) }
}

fn read_table(checker: &mut Checker<'_>, section: &str, raw: &RawApplied) -> Option<AppliedTable> {
    let Some(name) = raw.table.clone() else {
        checker.forbid(section, &["key", "where"], "applies only to a table: set table, or remove this key");
        return None;
    };
    checker.identifier(&format!("{section}.table"), &name, Named::Table);
    checker.sql(&format!("{section}.where"), raw.condition.as_deref());
    let key = format!("{section}.key");
    let template = checker.required(&key, raw.key.clone(), "key = \"{message_id}\"")?;
    let column = template.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let Some(column) = column.filter(|column| !column.contains(['{', '}'])) else {
        let text = "must be one column in braces, such as \"{message_id}\": put any other text into the consumer's \
                    own key, and conditions on other columns into `where`";
        checker.reject(&key, text);
        return None;
    };
    checker.identifier(&key, column, Named::Column);
    Some(AppliedTable { name, column: column.to_owned(), condition: raw.condition.clone() })
}
