//! Checks that a marker table has a unique key on the full consumer name and business key, and no other
//! unique key that could reject a marker.
//!
//! The unique key is what detects a duplicate message. MySQL can index just a prefix of a column, and such a
//! key would take two business keys that start alike for duplicates.

use consign_core::finding::Finding;

use super::columns::modify_clause;
use crate::driver::catalog::AlterTarget;
use crate::driver::mysql::DIALECT;
use crate::table::introspection::{Column, ColumnKind, Index, IndexPart, TableShape};
use crate::table::mapping::MarkerMapping;

/// Maximum column length that still fits an index together with the consumer name.
const KEY_CHARACTERS: u64 = 255;

/// Returns `doctor`'s finding about the required key, and an error for each other key that could reject a marker.
pub(super) fn markers(
    target: &AlterTarget,
    mapping: &MarkerMapping,
    shape: &TableShape,
    indexes: &[Index],
) -> Vec<Finding> {
    let names = mapping.names();
    let key_columns =
        ["consumer_name", "business_key"].map(|column| names[column].as_str().to_ascii_lowercase());
    let is_on_key_columns = |index: &Index| {
        index.parts.len() == key_columns.len() && key_columns.iter().all(|column| index.has(column))
    };
    let covers_key_columns_in_full = |index: &Index| key_columns.iter().all(|column| index.has_whole(column));
    let has_auto_increment = |index: &Index| {
        let column = |part: &IndexPart| shape.others.get(&part.column);
        index.parts.iter().filter_map(column).any(|column| column.numbered)
    };
    let table = mapping.table();
    let alter = |changes: String| format!("ALTER TABLE {} {changes}", table.quoted(DIALECT.quote));
    let unique = || indexes.iter().filter(|index| index.unique);

    let mut findings = Vec::new();
    let correct_key = unique().find(|index| is_on_key_columns(index) && covers_key_columns_in_full(index));
    let prefix_key = unique().find(|index| correct_key.is_none() && is_on_key_columns(index));
    findings.push(match (correct_key, prefix_key) {
        (Some(_), _) => {
            Finding::fine("marker-key", table.as_str(), "consumer_name and business_key are unique together")
        }
        (None, Some(index)) => Finding::error(
            "marker-key",
            table.as_str(),
            format!(
                "the unique key {} treats different business keys as equal and rejects their messages, \
                 because it covers only {}",
                index.name,
                index.covered_columns()
            ),
            alter(format!(
                "{}{}, ADD {}",
                shortening_clauses(target, shape, index),
                index.drop_clause(),
                index.full_definition()
            )),
        ),
        (None, None) => Finding::error(
            "marker-key",
            table.as_str(),
            "the table has no unique key on exactly consumer_name and business_key: duplicate messages \
             would be applied again",
            "make consumer_name and business_key the primary key",
        ),
    });
    // A key cannot reject a new marker if it includes both marker columns in full, or an auto-increment
    // column.
    let extra_keys =
        unique().filter(|index| !covers_key_columns_in_full(index) && !has_auto_increment(index));
    let extra_keys =
        extra_keys.filter(|index| prefix_key.is_none_or(|prefix_key| prefix_key.name != index.name));
    findings.extend(extra_keys.map(|index| {
        Finding::error(
            "marker-key",
            table.as_str(),
            format!(
                "the extra unique key {} on {} can reject messages that have a new business key",
                index.name,
                index.covered_columns()
            ),
            alter(
                [Some(index.drop_clause()), index.non_unique_clause()]
                    .into_iter()
                    .flatten()
                    .collect::<Vec<_>>()
                    .join(", "),
            ),
        )
    }));
    findings
}

/// Returns the clauses that change key columns to VARCHAR if they are too long to be indexed in full.
fn shortening_clauses(table: &AlterTarget, shape: &TableShape, index: &Index) -> String {
    let columns = index.parts.iter().filter_map(|part| {
        shape.columns.values().find(|column| column.name.eq_ignore_ascii_case(&part.column))
    });
    let long = columns.filter(|column| {
        column.kind == ColumnKind::Text && column.length.is_none_or(|length| length > KEY_CHARACTERS)
    });
    let changes = long.map(|column| {
        let required = Column { nullable: false, ..column.clone() };
        modify_clause(table, &required, &format!("VARCHAR({KEY_CHARACTERS})")) + ", "
    });
    changes.collect()
}

impl Index {
    fn has(&self, column: &str) -> bool {
        self.parts.iter().any(|part| part.column == column)
    }

    /// Returns whether the index has the full column, and not only a prefix.
    fn has_whole(&self, column: &str) -> bool {
        self.parts.iter().any(|part| part.column == column && part.characters == 0)
    }

    fn covered_columns(&self) -> String {
        let parts = self.parts.iter().map(|part| match (part.column.as_str(), part.characters) {
            ("", _) => "an expression".to_owned(),
            (column, 0) => column.to_owned(),
            (column, characters) => format!("the first {characters} characters of {column}"),
        });
        parts.collect::<Vec<_>>().join(" and ")
    }

    fn is_primary(&self) -> bool {
        self.name == "PRIMARY"
    }

    fn drop_clause(&self) -> String {
        if self.is_primary() { "DROP PRIMARY KEY".into() } else { format!("DROP KEY {}", quoted(&self.name)) }
    }

    /// Returns the definition of this key on its full columns.
    fn full_definition(&self) -> String {
        let columns: Vec<String> = self.parts.iter().map(|part| quoted(&part.column)).collect();
        let key = if self.is_primary() {
            "PRIMARY KEY".into()
        } else {
            format!("UNIQUE KEY {}", quoted(&self.name))
        };
        format!("{key} ({})", columns.join(", "))
    }

    /// Returns the clause that recreates this index as non-unique, since queries or foreign keys may need it.
    fn non_unique_clause(&self) -> Option<String> {
        // A part with an empty name is an expression, whose text is not known here.
        if self.is_primary() || self.has("") {
            return None;
        }
        let parts = self.parts.iter().map(|part| match part.characters {
            0 => quoted(&part.column),
            characters => format!("{}({characters})", quoted(&part.column)),
        });
        let parts = parts.collect::<Vec<_>>().join(", ");
        Some(format!("ADD KEY {} ({parts})", quoted(&self.name)))
    }
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
