//! Declared comparisons: the bindings that distinguish a duplicate from a conflict.
//!
//! A binding is a named value of a message. The marker stores the compared values, in columns or as a hash, and a
//! later message with the same business key must match them. A consumer that changes its comparison raises its
//! *version*, and keeps the earlier ones in a *history*, so that old markers can still be compared.

use sha2::{Digest, Sha256};

use crate::declared::binding::{BindingSource, Bindings, Fields};
use crate::json::Json;
use crate::operation::{Compared, Comparison};
use crate::spelling::nearest_name;
use crate::value::Value;

/// The values that must be equal for a second message with the same key to be a duplicate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclaredComparison {
    /// Bindings stored in marker columns. With an empty list, the key alone decides.
    Columns(Vec<ComparedBinding>),
    /// A SHA-256 over these bindings in canonical form, kept in the marker's `fingerprint` column.
    Fingerprint(Vec<String>),
}

/// One comparison column and the binding it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedBinding {
    /// The marker table's column.
    pub column: String,
    /// The binding's name.
    pub binding: String,
}

/// Why a comparison cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidComparison {
    /// A name has no binding.
    #[error("{name:?} is not bound: {fix}")]
    UnknownName {
        /// The unknown name.
        name: String,
        /// The nearest known name, or how to add one.
        fix: String,
    },
    /// A binding reads a header, which can differ between duplicates.
    #[error(
        "{name:?} is read from a header and may differ between duplicates of one event: compare payload \
         fields"
    )]
    Header {
        /// The binding's name.
        name: String,
    },
    /// Comparing event ids would make a re-sent operation a conflict.
    #[error("{name:?} differs when a producer sends the same operation again: compare payload fields")]
    EventId {
        /// The name that was compared.
        name: String,
    },
    /// A name is listed twice.
    #[error("{name:?} is listed twice: remove one")]
    Repeated {
        /// The column or binding.
        name: String,
    },
    /// The fingerprint has no fields, so it would be equal for all messages.
    #[error("the fingerprint covers no field: list the bindings that must be equal")]
    EmptyFingerprint,
}

/// An earlier version of the comparison, used for the markers that this version wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierDeclared {
    /// The version number, below the current one.
    pub version: u32,
    /// That version's comparison. Its bindings must still exist.
    pub comparison: DeclaredComparison,
}

/// Why a comparison history is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHistory {
    /// Versions count from 1.
    #[error("version 0 is invalid: versions start at 1")]
    Zero,
    /// A version in the history is not below the current version.
    #[error(
        "version {version} is not earlier than compare_version, which is {current}: raise compare_version whenever the \
         comparison changes"
    )]
    NotEarlier {
        /// The version in the history.
        version: u32,
        /// The current version.
        current: u32,
    },
    /// Two entries have one version.
    #[error("version {0} is listed twice: keep the comparison that was deployed under it")]
    Repeated(u32),
    /// An earlier comparison does not match the bindings.
    #[error(transparent)]
    Comparison(#[from] InvalidComparison),
}

/// Validates the versions before `current`. The error includes the index of the first invalid entry.
pub fn check_history(
    current: u32,
    earlier: &[EarlierDeclared],
    bindings: &Bindings,
) -> Result<(), (usize, InvalidHistory)> {
    for (at, entry) in earlier.iter().enumerate() {
        let version = entry.version;
        if version == 0 {
            return Err((at, InvalidHistory::Zero));
        }
        if version >= current {
            return Err((at, InvalidHistory::NotEarlier { version, current }));
        }
        if earlier[..at].iter().any(|other| other.version == version) {
            return Err((at, InvalidHistory::Repeated(version)));
        }
        entry.comparison.check(bindings).map_err(|problem| (at, problem.into()))?;
    }
    Ok(())
}

impl DeclaredComparison {
    /// Checks the comparison against the bindings.
    pub fn check(&self, bindings: &Bindings) -> Result<(), InvalidComparison> {
        let (columns, names): (Vec<&str>, Vec<&str>) = match self {
            Self::Columns(columns) => {
                columns.iter().map(|compared| (compared.column.as_str(), compared.binding.as_str())).unzip()
            }
            Self::Fingerprint(names) if names.is_empty() => return Err(InvalidComparison::EmptyFingerprint),
            Self::Fingerprint(names) => names.iter().map(|name| (name.as_str(), name.as_str())).unzip(),
        };
        for (index, column) in columns.iter().enumerate() {
            if columns[..index].contains(column) {
                return Err(InvalidComparison::Repeated { name: (*column).to_owned() });
            }
        }

        for name in names {
            if name == "event_id" {
                return Err(InvalidComparison::EventId { name: name.into() });
            }
            if !bindings.known_names().any(|known| known == name) {
                let fix = nearest_name(name, bindings.known_names()).map_or_else(
                    || format!("add bind.{name} = {{ pointer = \"/…\", type = \"…\" }}"),
                    |near| format!("did you mean {near:?}?"),
                );
                return Err(InvalidComparison::UnknownName { name: name.into(), fix });
            }
            let source = bindings.get(name).map(|binding| &binding.source);
            if matches!(source, Some(BindingSource::Header(_))) {
                return Err(InvalidComparison::Header { name: name.into() });
            }
        }
        Ok(())
    }

    pub(super) fn columns(&self) -> &[ComparedBinding] {
        match self {
            Self::Columns(columns) => columns,
            Self::Fingerprint(_) => &[],
        }
    }

    /// Returns the values or the fingerprint to store for a message with these fields.
    pub(super) fn of(&self, fields: &Fields) -> Comparison {
        let value = |name: &str| fields.get(name).cloned().unwrap_or(Value::Null);
        match self {
            Self::Columns(columns) => Comparison::Columns(
                columns
                    .iter()
                    .map(|compared| Compared {
                        column: compared.column.clone(),
                        value: value(&compared.binding),
                    })
                    .collect(),
            ),
            Self::Fingerprint(names) => Comparison::Fingerprint(fingerprint(
                names.iter().map(|name| (name.as_str(), value(name))).collect(),
            )),
        }
    }
}

/// Returns the SHA-256 of a canonical JSON object that has one key per binding. Markers store the result, and the
/// client packages compute it too, so it must not change.
pub(super) fn fingerprint(values: Vec<(&str, Value)>) -> String {
    let mut entries: Vec<(String, Json)> =
        values.into_iter().map(|(name, value)| (name.to_owned(), json(&value))).collect();
    entries.sort_by(|(left, _), (right, _)| left.cmp(right));
    hex::encode(Sha256::digest(Json::Object(entries).canonical()))
}

fn json(value: &Value) -> Json {
    let parse =
        |text: &str| Json::parse(text.as_bytes()).expect("a Value holds valid JSON or a valid number");
    match value {
        Value::Null => Json::Null,
        Value::Boolean(truth) => Json::Boolean(*truth),
        Value::Text(text) => Json::Text(text.clone()),
        // Normalized, so that the message's UTC offset does not affect the fingerprint.
        Value::Timestamp(instant) => Json::Text(instant.to_string()),
        Value::Integer(number) => parse(&number.to_string()),
        Value::Decimal(text) | Value::Json(text) => parse(text),
    }
}
