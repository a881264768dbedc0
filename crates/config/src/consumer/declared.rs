//! Validates the keys of `[[consumer]]` that say how a message is handled, and builds a [`DeclaredConsumer`].
//!
//! - *Bindings* name the values that are read from the payload or the headers.
//! - The *key* template builds the business key from them.
//! - The *comparison* lists those that must be equal in a duplicate.
//! - The *statements* are the SQL that makes the business change.
//!
//! In every function, `key` is the path of a config key, for error messages. Errors go to the [`Checker`],
//! and `None` means that one was reported.

use std::collections::BTreeMap;

use consign_core::declared::{
    Binding, BindingSource, Bindings, ComparedBinding, DeclaredComparison, DeclaredConsumer, DeclaredGuard,
    DeclaredRule, EarlierDeclared, InvalidComparison, InvalidConsumer, InvalidGuard, InvalidHistory,
    KeyTemplate, MessageFormat, OnTombstone, Statement,
};
use consign_core::value::ValueType;

use crate::checker::{Checker, Named};
use crate::raw::{RawBinding, RawCompare, RawConsumer, RawHistory, RawStatement, RawTombstone};
use crate::section::envelope::check_short_string;
use crate::section::store::{INBOX_COLUMNS, InboxConfig};

/// A generous limit that fits the 32-bit column in which versions are stored.
const VERSION_MAX: u32 = 1_000_000;

pub fn declared(
    checker: &mut Checker<'_>,
    key: &str,
    name: Option<String>,
    raw: RawConsumer,
    guard: Option<DeclaredGuard>,
    inbox: &InboxConfig,
) -> Option<DeclaredConsumer> {
    let format = message_format(checker, key, &raw);
    let on_tombstone = raw.tombstone.and_then(|raw| on_tombstone(checker, &format!("{key}.tombstone"), raw));
    let skipped = raw.bind.iter().filter(|(_, raw)| !raw.skip.is_empty());
    let skipped = skipped.map(|(name, raw)| (name.clone(), raw.skip.clone())).collect();
    let bindings = bindings(checker, &format!("{key}.bind"), raw.bind);

    let comparison = comparison(checker, key, raw.compare, raw.fingerprint, inbox);
    let history = history(checker, key, raw.compare_version, raw.compare_history, inbox);
    let template_key = format!("{key}.key");
    let template = template(checker, &template_key, raw.key, "key = \"order:{order_id}:paid\"");
    let bindings = bindings?;
    let statements = statements(checker, key, raw.statement, raw.statements.as_deref(), &bindings);

    let comparison_key = match comparison {
        Some(DeclaredComparison::Fingerprint(_)) => format!("{key}.fingerprint"),
        Some(DeclaredComparison::Columns(_)) | None => format!("{key}.compare"),
    };
    match DeclaredConsumer::new(name?, template?, bindings, comparison?, statements) {
        Ok(mut consumer) => {
            if let Some(on_tombstone) = on_tombstone {
                consumer = consumer.with_tombstones(on_tombstone);
            }
            with_history_and_guard(
                checker,
                key,
                consumer.with_format(format).skipping(skipped),
                history?,
                guard,
            )
        }
        Err(problems) => {
            for problem in problems {
                match problem {
                    InvalidConsumer::Key(problem) => checker.reject(&template_key, problem),
                    InvalidConsumer::Comparison(problem) => checker.reject(&comparison_key, problem),
                }
            }
            None
        }
    }
}

fn message_format(checker: &mut Checker<'_>, key: &str, raw: &RawConsumer) -> MessageFormat {
    let mut header = |name: &str, header: &Option<String>| {
        header.clone().inspect(|header| check_short_string(checker, &format!("{key}.{name}"), header))
    };
    let mut format = MessageFormat::default();
    format.id_header = header("id_header", &raw.id_header);
    format.type_header = header("type_header", &raw.type_header);
    format.unwrap_json = raw.unwrap_json;
    format.takes_tombstones = raw.tombstone.is_some();
    format
}

/// Validates the bindings and statements for a tombstone, which is a message without a payload.
fn on_tombstone(checker: &mut Checker<'_>, key: &str, raw: RawTombstone) -> Option<OnTombstone> {
    for name in raw.bind.keys() {
        checker.forbid(&format!("{key}.bind.{name}"), &["skip"], "has no effect on tombstones: remove it");
    }
    let bindings = bindings(checker, &format!("{key}.bind"), raw.bind)?;
    let statements = statements(checker, key, raw.statement, raw.statements.as_deref(), &bindings);
    Some(OnTombstone::new(bindings, statements))
}

/// Parses a required key template.
pub fn template(
    checker: &mut Checker<'_>,
    key: &str,
    text: Option<String>,
    example: &str,
) -> Option<KeyTemplate> {
    let text = checker.required(key, text, example)?;
    checker.valid(key, KeyTemplate::parse(&text))
}

/// The current comparison version, and the earlier comparisons with which stored markers may have been
/// written.
type ComparisonHistory = (u32, Vec<EarlierDeclared>);

fn history(
    checker: &mut Checker<'_>,
    key: &str,
    version: u64,
    raw: Vec<RawHistory>,
    inbox: &InboxConfig,
) -> Option<ComparisonHistory> {
    let version = checker.within(&format!("{key}.compare_version"), version, 1..=VERSION_MAX);
    let count = raw.len();
    let mut earlier = Vec::new();
    for (index, raw) in raw.into_iter().enumerate() {
        let key = format!("{key}.compare_history[{index}]");
        let version_key = format!("{key}.version");
        if raw.version.is_none() {
            checker.reject(
                &version_key,
                "required key is missing: write the compare_version that used this comparison",
            );
        }
        let version = raw.version.map(|version| checker.within(&version_key, version, 0..=VERSION_MAX));
        let comparison = comparison(checker, &key, raw.compare, raw.fingerprint, inbox);
        let (Some(version), Some(comparison)) = (version, comparison) else { continue };
        earlier.push(EarlierDeclared { version, comparison });
    }
    (earlier.len() == count).then_some((version, earlier))
}

fn with_history_and_guard(
    checker: &mut Checker<'_>,
    key: &str,
    consumer: DeclaredConsumer,
    (version, earlier): ComparisonHistory,
    guard: Option<DeclaredGuard>,
) -> Option<DeclaredConsumer> {
    let consumer = match consumer.with_history(version, earlier) {
        Ok(consumer) => consumer,
        Err((at, problem)) => {
            let key = format!("{key}.compare_history[{at}]");
            let part = match problem {
                InvalidHistory::Comparison(InvalidComparison::EmptyFingerprint) => "fingerprint",
                InvalidHistory::Comparison(_) if checker.has(&format!("{key}.fingerprint")) => "fingerprint",
                InvalidHistory::Comparison(_) => "compare",
                InvalidHistory::Zero | InvalidHistory::NotEarlier { .. } | InvalidHistory::Repeated(_) => {
                    "version"
                }
            };
            checker.reject(&format!("{key}.{part}"), problem);
            return None;
        }
    };

    let Some(guard) = guard else { return Some(consumer) };
    let binding_key = match guard.rule {
        DeclaredRule::Transition { .. } => "state",
        DeclaredRule::ApplyIfNewer(_) | DeclaredRule::Sequential { .. } => "version",
    };
    match consumer.with_guard(guard) {
        Ok(consumer) => Some(consumer),
        Err(problem) => {
            let part = if matches!(problem, InvalidGuard::Aggregate(_)) { "aggregate" } else { binding_key };
            checker.reject(&format!("{key}.guard.{part}"), problem);
            None
        }
    }
}

/// Returns `None` if any binding is invalid, which avoids follow-up errors wherever its name is used.
fn bindings(checker: &mut Checker<'_>, key: &str, raw: BTreeMap<String, RawBinding>) -> Option<Bindings> {
    let types = [
        ("integer", ValueType::Integer),
        ("decimal", ValueType::Decimal),
        ("string", ValueType::String),
        ("boolean", ValueType::Boolean),
        ("json", ValueType::Json),
        ("timestamp", ValueType::Timestamp),
    ];

    let count = raw.len();
    let mut bindings = BTreeMap::new();
    for (name, raw) in raw {
        let key = format!("{key}.{name}");
        let type_key = format!("{key}.type");
        let word = checker.required(
            &type_key,
            raw.kind,
            "type = \"integer\", \"decimal\", \"string\", \"boolean\", \"json\" or \"timestamp\"",
        );
        let value_type = word.and_then(|word| checker.choice(&type_key, &word, &types));

        let source = match (raw.pointer, raw.header) {
            (Some(pointer), None) => Some(BindingSource::Pointer(pointer)),
            (None, Some(_)) if !raw.skip.is_empty() => {
                checker.reject(
                    &format!("{key}.skip"),
                    "cannot skip by a header, because headers may differ between duplicates of an event: \
                     bind a payload field",
                );
                None
            }
            (None, Some(header)) => Some(BindingSource::Header(header)),
            (Some(_), Some(_)) => {
                checker.reject(&key, "both pointer and header are set: remove one of them");
                None
            }
            (None, None) => {
                checker
                    .reject(&key, "the binding has no source: add pointer = \"/field\" or header = \"name\"");
                None
            }
        };

        let (Some(value_type), Some(source)) = (value_type, source) else { continue };
        let binding = Binding { source, value_type, required: raw.required };
        if checker.valid(&key, binding.check(&name)).is_some() {
            bindings.insert(name, binding);
        }
    }

    if bindings.len() < count { None } else { Bindings::new(bindings).ok() }
}

fn comparison(
    checker: &mut Checker<'_>,
    key: &str,
    compare: Option<RawCompare>,
    fingerprint: Option<Vec<String>>,
    inbox: &InboxConfig,
) -> Option<DeclaredComparison> {
    let compare_key = format!("{key}.compare");
    match (compare, fingerprint) {
        (Some(_), Some(_)) => {
            checker.reject(
                &format!("{key}.fingerprint"),
                "both compare and fingerprint are set: remove one of them",
            );
            None
        }
        (None, None) => {
            checker.reject(
                &compare_key,
                "required key is missing: list the bindings that must be equal in a duplicate, write \
                 compare = [] to deduplicate by key alone, or use fingerprint",
            );
            None
        }
        (None, Some(names)) => Some(DeclaredComparison::Fingerprint(names)),
        (Some(compare), None) => {
            let columns = match compare {
                RawCompare::Names(names) => names
                    .into_iter()
                    .map(|name| ComparedBinding { column: name.clone(), binding: name })
                    .collect(),
                RawCompare::Columns(columns) => columns
                    .into_iter()
                    .map(|(column, binding)| ComparedBinding { column, binding })
                    .collect::<Vec<_>>(),
            };
            for compared in &columns {
                check_column(checker, &compare_key, &compared.column, inbox);
            }
            Some(DeclaredComparison::Columns(columns))
        }
    }
}

/// Checks that a comparison column has a valid name, and is not one of the marker table's own columns.
fn check_column(checker: &mut Checker<'_>, key: &str, column: &str, inbox: &InboxConfig) {
    checker.identifier(key, column, Named::Column);
    let taken = INBOX_COLUMNS.iter().any(|own| inbox.actual(own).eq_ignore_ascii_case(column));
    if taken {
        let text = format!(
            "column {column:?} of {} is written by consign itself: compare a different column",
            inbox.table
        );
        checker.reject(key, text);
    }
}

/// Parses the statements. `word` is the value of the key `statements`, which may only be "none".
fn statements(
    checker: &mut Checker<'_>,
    key: &str,
    raw: Vec<RawStatement>,
    word: Option<&str>,
    bindings: &Bindings,
) -> Vec<Statement> {
    let word_key = format!("{key}.statements");
    let section = if key.ends_with(".tombstone") {
        "[[consumer.tombstone.statement]]"
    } else {
        "[[consumer.statement]]"
    };
    match word {
        None if raw.is_empty() => checker.reject(
            &word_key,
            format!(
                "the consumer has no statements: add {section}, or write statements = \"none\" to only record the \
                 business key"
            ),
        ),
        Some("none") if !raw.is_empty() => {
            checker.reject(&word_key, format!("\"none\" conflicts with {section}: remove one of them"));
        }
        Some(word) if word != "none" => {
            checker.reject(
                &word_key,
                format!("unknown value {word:?}: use \"none\", or write the SQL in {section}"),
            );
        }
        Some(_) | None => {}
    }

    let mut statements = Vec::new();
    for (index, raw) in raw.into_iter().enumerate() {
        let key = format!("{key}.statement[{index}]");
        let Some(rows) = checker.valid(&format!("{key}.expect_rows"), raw.expect_rows.0.parse()) else {
            continue;
        };
        let sql_key = format!("{key}.sql");
        let Some(sql) = checker.required(&sql_key, raw.sql, "sql = \"UPDATE …\"") else { continue };
        checker.sql(&sql_key, Some(&sql));
        let statement = Statement::parse_as(checker.syntax, &sql, bindings.known_names(), rows);
        statements.extend(checker.valid(&sql_key, statement));
    }
    statements
}
