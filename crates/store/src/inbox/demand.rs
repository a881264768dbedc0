//! Checks that the marker table has the comparison columns and key lengths that a consumer needs.
//!
//! A marker stores some values of its message in *comparison columns*, so that a later message with the same
//! business key can be recognized as a duplicate or a conflict. That works only if each column stores its
//! value exactly.

use consign_core::finding::Finding;
use consign_core::value::ValueType;

use crate::driver::dialect::Dialect;
use crate::driver::dialect::Typing;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{ComparisonColumn, Identifier};

const MIGRATE: &str = "run `consign migrate`";

/// A consumer's requirements for the marker table, which holds its deduplication records.
#[derive(Clone, Debug)]
pub struct MarkerDemand {
    /// The consumer's name, which is part of every marker's key.
    pub consumer: String,
    /// The longest business key, in characters.
    pub key_characters_max: usize,
    /// The columns that the consumer compares, in its current and earlier comparison versions.
    pub columns: Vec<ComparisonColumn>,
    /// Whether any version compares by fingerprint.
    pub fingerprint: bool,
    /// The current comparison version.
    pub comparison_version: u32,
}

impl MarkerDemand {
    /// Reports each requirement that the table does not meet. `shape` is `None` if the table does not exist.
    pub(crate) fn findings(
        &self,
        table: &Identifier,
        shape: Option<&TableShape>,
        dialect: Dialect,
    ) -> Vec<Finding> {
        let Some(shape) = shape else {
            let text = "the table does not exist";
            return vec![Finding::error("marker-table-missing", table.as_str(), text, MIGRATE)];
        };

        let mut findings = Vec::new();
        findings.extend(self.key_length_findings(table, shape));

        let typing = dialect.typing;
        let time_type = dialect.marker_time_type;
        for wanted in &self.columns {
            match shape.others.get(&wanted.name.as_str().to_ascii_lowercase()) {
                Some(column) if (dialect.stores_exactly)(wanted.kind, column) => {}
                Some(column) => {
                    findings.extend(column_type_finding(table, column, wanted.kind, typing, time_type));
                }
                None => findings.push(Finding::error(
                    "comparison-column-missing",
                    table.as_str(),
                    format!(
                        "the table lacks column {}, which consumer {} compares to detect conflicts",
                        wanted.name, self.consumer
                    ),
                    MIGRATE,
                )),
            }
        }

        let optional = [
            ("fingerprint", self.fingerprint, "which the consumer compares to detect conflicts"),
            (
                "comparison_version",
                self.comparison_version > 1,
                "which records the comparison version of each marker",
            ),
        ];
        for (column, wanted, why) in optional {
            if wanted && !shape.has(column) {
                let text = format!("the table lacks column {column}, {why}");
                findings.push(Finding::error("comparison-column-missing", table.as_str(), text, MIGRATE));
            }
        }
        findings
    }

    fn key_length_findings(&self, table: &Identifier, shape: &TableShape) -> Vec<Finding> {
        let characters = self.consumer.chars().count() as u64;
        let mut findings = Vec::new();
        if let Some(column) = shape.column("consumer_name")
            && let Some(limit) = column.length.filter(|limit| *limit < characters)
        {
            findings.push(Finding::error(
                "marker-key-short",
                subject(table, column),
                format!(
                    "the column's length is {limit}, but the consumer's name has {characters} characters: \
                     every delivery would fail"
                ),
                "widen the column to VARCHAR(64)",
            ));
        }

        let longest = self.key_characters_max as u64;
        if let Some(column) = shape.column("business_key")
            && let Some(limit) = column.length.filter(|limit| *limit < longest)
        {
            findings.push(Finding::warning(
                "marker-key-short",
                subject(table, column),
                format!(
                    "the column's length is {limit}, but business keys can have {longest} characters: \
                     longer keys are rejected, never truncated"
                ),
                format!("widen the column to VARCHAR({longest})"),
            ));
        }
        findings
    }
}

/// Reports a comparison column that cannot store values of type `kind` exactly.
fn column_type_finding(
    table: &Identifier,
    column: &Column,
    kind: ValueType,
    typing: Typing,
    time_type: &str,
) -> Option<Finding> {
    let use_time_type = &format!("change the column to {time_type}");
    let error = |text: &str, fix: &str| {
        let text = format!("the column's type is {}, {text}", column.declared);
        Some(Finding::error("comparison-column-type", subject(table, column), text, fix))
    };
    let warning = |text: &str, fix: &str| {
        let text = format!("the column's type is {}, {text}", column.declared);
        Some(Finding::warning("comparison-column-type", subject(table, column), text, fix))
    };

    let text = matches!(column.kind, ColumnKind::Text | ColumnKind::Bytes);
    match kind {
        ValueType::Integer | ValueType::Boolean | ValueType::Decimal if column.kind == ColumnKind::Float => {
            error(
                "which rounds: different values would compare equal",
                "change the column to DECIMAL or BIGINT",
            )
        }
        ValueType::Integer | ValueType::Boolean => match column.kind {
            ColumnKind::Integer | ColumnKind::Decimal | ColumnKind::Text | ColumnKind::Bytes => None,
            _ => error("but the consumer binds a number", "change the column to BIGINT"),
        },
        ValueType::Decimal => match column.kind {
            ColumnKind::Decimal | ColumnKind::Text | ColumnKind::Bytes => None,
            ColumnKind::Integer => warning(
                "which rejects fractions, but the consumer binds a decimal number",
                "change the column to DECIMAL, or bind an integer",
            ),
            _ => error("but the consumer binds a decimal number", "change the column to DECIMAL(65, 18)"),
        },
        ValueType::String if text => None,
        ValueType::String => {
            error("but the consumer binds text", "change the column to a text type such as VARCHAR(255)")
        }
        ValueType::Json => match column.kind {
            ColumnKind::Text | ColumnKind::Bytes => None,
            ColumnKind::Json if typing == Typing::Affinity => None,
            ColumnKind::Json => error(
                "which stores numbers as floats: different values would compare equal",
                "change the column to LONGTEXT",
            ),
            _ => error("but the consumer binds JSON", "change the column to a text type"),
        },
        ValueType::Timestamp => match (column.kind, typing) {
            (ColumnKind::DateTime, Typing::Declared)
                if column.declared.starts_with("timestamp") && !column.declared.ends_with("time zone") =>
            {
                error("so its value depends on the session's time zone", use_time_type)
            }
            (ColumnKind::DateTime, Typing::Declared) if column.fraction.unwrap_or(0) < 6 => warning(
                "which drops microseconds: a duplicate that differs only in them is not detected as a \
                 conflict, or is rejected",
                use_time_type,
            ),
            (ColumnKind::DateTime | ColumnKind::Text | ColumnKind::Bytes, _) | (_, Typing::Affinity) => None,
            (_, Typing::Declared) => error("but the consumer binds a timestamp", use_time_type),
        },
    }
}

fn subject(table: &Identifier, column: &Column) -> String {
    format!("{table}.{}", column.name)
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;
    use crate::table::introspection::Unit;

    fn column(name: &str, kind: ColumnKind, declared: &str) -> Column {
        Column {
            name: name.into(),
            kind,
            declared: declared.into(),
            length: None,
            unit: Unit::Characters,
            character_set: None,
            collation: None,
            fraction: None,
            nullable: true,
            numbered: false,
            default: None,
        }
    }

    fn demand(columns: &[(&str, ValueType)]) -> MarkerDemand {
        let columns = columns
            .iter()
            .map(|(name, kind)| ComparisonColumn { name: Identifier::column(name).unwrap(), kind: *kind });
        MarkerDemand {
            consumer: "points-award".into(),
            key_characters_max: 128,
            columns: columns.collect(),
            fingerprint: false,
            comparison_version: 1,
        }
    }

    fn findings(demand: &MarkerDemand, shape: &TableShape) -> Vec<(Severity, String)> {
        let found = demand.findings(
            &Identifier::table("consumed_operation").unwrap(),
            Some(shape),
            crate::driver::DIALECTS[0],
        );
        found.into_iter().map(|finding| (finding.severity, finding.text)).collect()
    }

    fn verdict(kind: ValueType, column: &Column, typing: Typing) -> Option<Severity> {
        column_type_finding(&Identifier::table("t").unwrap(), column, kind, typing, "")
            .map(|finding| finding.severity)
    }

    #[test]
    fn columns_that_would_change_a_value_are_found() {
        use Severity::{Error, Warning};
        use Typing::{Affinity, Declared};
        for (kind, column_kind, declared, typing, expected) in [
            (ValueType::Integer, ColumnKind::Integer, "bigint", Declared, None),
            (ValueType::Integer, ColumnKind::Float, "double", Declared, Some(Error)),
            (ValueType::Integer, ColumnKind::DateTime, "datetime", Declared, Some(Error)),
            (ValueType::Decimal, ColumnKind::Integer, "bigint", Declared, Some(Warning)),
            (ValueType::Decimal, ColumnKind::Text, "TEXT", Affinity, None),
            (ValueType::String, ColumnKind::Text, "varchar(255)", Declared, None),
            (ValueType::String, ColumnKind::Integer, "INT", Affinity, Some(Error)),
            (ValueType::Boolean, ColumnKind::Decimal, "BOOLEAN", Affinity, None),
            (ValueType::Json, ColumnKind::Json, "json", Declared, Some(Error)),
            (ValueType::Json, ColumnKind::Text, "longtext", Declared, None),
            (ValueType::Timestamp, ColumnKind::DateTime, "datetime(3)", Declared, Some(Warning)),
            (ValueType::Timestamp, ColumnKind::DateTime, "timestamp(6)", Declared, Some(Error)),
            (ValueType::Timestamp, ColumnKind::Other, "date", Declared, Some(Error)),
            (ValueType::Timestamp, ColumnKind::DateTime, "DATETIME", Affinity, None),
            (ValueType::Timestamp, ColumnKind::Text, "TEXT", Affinity, None),
        ] {
            let found = verdict(kind, &column("amount", column_kind, declared), typing);

            assert_eq!(found, expected, "{kind} in {declared}");
        }
        let exact = Column { fraction: Some(6), ..column("amount", ColumnKind::DateTime, "datetime(6)") };
        assert_eq!(verdict(ValueType::Timestamp, &exact, Typing::Declared), None);
    }

    #[test]
    fn missing_columns_are_reported() {
        let demand = MarkerDemand {
            fingerprint: true,
            comparison_version: 2,
            ..demand(&[("currency", ValueType::String)])
        };

        let found = findings(&demand, &TableShape::default());

        assert_eq!(
            found.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>(),
            [
                "the table lacks column currency, which consumer points-award compares to detect conflicts",
                "the table lacks column fingerprint, which the consumer compares to detect conflicts",
                "the table lacks column comparison_version, which records the comparison version of each \
                 marker",
            ]
        );
    }

    #[test]
    fn short_key_columns_are_reported() {
        let mut shape = TableShape::default();
        let short = |length| Column { length: Some(length), ..column("k", ColumnKind::Text, "varchar") };
        shape.columns.insert("consumer_name".into(), short(11));
        shape.columns.insert("business_key".into(), short(64));

        let found = findings(&demand(&[]), &shape);

        assert_eq!(
            found.iter().map(|(severity, _)| *severity).collect::<Vec<_>>(),
            [Severity::Error, Severity::Warning]
        );
        assert!(found[1].1.contains("length is 64, but business keys can have 128"), "{found:?}");
    }
}
