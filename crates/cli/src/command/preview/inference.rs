//! Infers the SQL expression that builds a part of the old poller's messages from their rows, for
//! `consign preview --compare`. It performs no I/O: `suggestion` reads the rows, and checks the result on the
//! database.
//!
//! The building blocks are *terms*: small expressions, such as a column, whose value is known for each message's
//! row. Every list of values here has one entry for each message, in the same order. For a wanted list, the search
//! tries:
//!
//! 1. a term with exactly these values;
//! 2. for an object or an array, the same search for each field or item;
//! 3. for any other value, a term behind a constant prefix, and then a constant.
//!
//! For example, `{"type": "Paid", "data": {…}}` may give `json_build_object('data', payload, 'type', event_type)`.
//!
//! The expression must also be right for later rows. So an id or a time never becomes a constant, and a body is
//! never rebuilt field by field: it contains the whole stored payload, or is a single term.

use std::collections::BTreeSet;

use consign_core::json::Json;

use super::bounded;
use super::recorded::text;
use super::spelling::{Spelling, literal};

/// A shorter value, such as 1, may equal a column by chance.
const DISTINCTIVE_BYTES_MIN: usize = 3;
/// Text with more digits is probably an id or a time.
const CONSTANT_DIGITS_MAX: usize = 3;
/// The number of a payload's fields that are considered.
const FIELDS_MAX: usize = 100;
/// The search gives up after this many arguments and missing fields. More arguments would not fit into an expression.
const ARGUMENTS_MAX: usize = 2048;

/// An expression, with its value in each row.
#[derive(Clone, Debug)]
pub struct SqlTerm {
    /// The column or field that it reads.
    pub name: String,
    pub sql: String,
    pub values: Vec<Json>,
    /// Whether the value is a whole payload column, and not just one of its fields.
    pub is_payload: bool,
    /// The SQL for the payload as unparsed text. Set only on MySQL, where the parsing in `sql` rewrites decimals.
    pub exact_text: Option<String>,
}

/// The SQL for a part of a body.
enum BodySql {
    /// An SQL value or a JSON value.
    Value(String),
    /// JSON as text, built by concatenation so that the payload keeps its stored form. See [`SqlTerm::exact_text`].
    Exact(String),
}

#[derive(Debug, Default)]
pub struct Inferred {
    pub sql: String,
    /// The values that the expression takes from the old messages, and not from the row.
    pub constants: Vec<String>,
    /// Pointers to the fields of the body that the expression leaves out.
    pub missing: Vec<String>,
    /// Whether the database would rewrite the decimals of the payload.
    pub rewrites_numbers: bool,
    /// Whether the expression so far contains the whole payload.
    has_payload: bool,
}

pub struct Inference {
    spelling: Spelling,
    terms: Vec<SqlTerm>,
}

fn fields(value: &Json) -> &[(String, Json)] {
    if let Json::Object(fields) = value { fields } else { &[] }
}

/// Relies on the parser, which sorts an object's fields by name.
fn has_field(object: &Json, (name, value): &(String, Json)) -> bool {
    let fields = fields(object);
    fields.binary_search_by(|(own, _)| own.cmp(name)).is_ok_and(|at| fields[at].1 == *value)
}

fn values_at(values: &[Json], pointer: &str) -> Vec<Json> {
    values.iter().map(|value| value.pointer(pointer).cloned().unwrap_or(Json::Null)).collect()
}

fn is_uniform(values: &[Json]) -> bool {
    values.iter().all(|value| *value == values[0])
}

/// Returns whether a term is unlikely to have these values by chance: they vary, or are long enough.
fn is_distinctive(values: &[Json]) -> bool {
    let is_long = text(&values[0]).is_some_and(|text| text.len() >= DISTINCTIVE_BYTES_MIN);
    !is_uniform(values) || is_long && !matches!(values[0], Json::Boolean(_))
}

fn normalize_name(name: &str) -> String {
    name.replace(|next: char| !next.is_alphanumeric(), "").to_lowercase()
}

fn has_few_digits(text: &str) -> bool {
    text.matches(char::is_numeric).count() <= CONSTANT_DIGITS_MAX
}

impl Inference {
    /// Adds the conversions of `terms` between text and JSON, and the payload's fields.
    pub fn new(spelling: Spelling, mut terms: Vec<SqlTerm>) -> Self {
        let parse = |value: &Json| match value {
            Json::Text(text) => bounded::parse(text.as_bytes()),
            _ => None,
        };
        for term in terms.clone() {
            if let Some(values) = term.values.iter().map(parse).collect() {
                // MySQL's JSON type stores a decimal as a double.
                let exact_text = (term.is_payload && spelling == Spelling::MySql).then(|| term.sql.clone());
                terms.push(SqlTerm { sql: spelling.json(&term.sql), values, exact_text, ..term });
            }
        }

        for payload in terms.clone().iter().filter(|term| term.is_payload) {
            let is_plain = |name: &str| name.chars().all(|next| next.is_ascii_alphanumeric() || next == '_');
            for (name, value) in
                fields(&payload.values[0]).iter().filter(|it| is_plain(&it.0)).take(FIELDS_MAX)
            {
                terms.push(SqlTerm {
                    name: name.clone(),
                    sql: spelling.field(&payload.sql, name, matches!(value, Json::Text(_))),
                    values: values_at(&payload.values, &format!("/{name}")),
                    is_payload: false,
                    exact_text: None,
                });
            }
        }

        for term in terms.clone() {
            if let Some(values) = term.values.iter().map(|it| it.number_text().map(Json::Text)).collect() {
                terms.push(SqlTerm { sql: spelling.text(&term.sql), values, exact_text: None, ..term });
            }
        }
        Self { spelling, terms }
    }

    /// Returns the expression for a key, a header or a property, which are sent as text.
    pub fn infer_text(&self, name: &str, values: &[Json]) -> Option<Inferred> {
        let mut inferred = Inferred::default();
        let term =
            self.find_term(name, values, |term| term.values.iter().map(text).eq(values.iter().map(text)));
        inferred.sql = match term {
            Some(term) => term.sql.clone(),
            None => self.write_with_constant(name, values, &mut inferred)?,
        };
        Some(inferred)
    }

    /// Returns the expression for a JSON body. It may leave out fields, which [`Inferred::missing`] lists.
    pub fn infer_body(&self, bodies: &[Json]) -> Option<Inferred> {
        let mut inferred = Inferred::default();
        let (BodySql::Value(sql) | BodySql::Exact(sql)) = self.write_value("", bodies, &mut inferred)?;
        inferred.sql = sql;
        // A body without the whole payload may be one of its fields, which the database extracts by parsing.
        inferred.rewrites_numbers |=
            !inferred.has_payload && self.terms.iter().any(|term| term.exact_text.is_some());
        let is_single_term = self.terms.iter().any(|term| term.sql == inferred.sql);
        (inferred.has_payload || is_single_term).then_some(inferred)
    }

    /// Among the terms that `matches` accepts, prefers one with the same name, and then one with a similar name. A
    /// term with an unrelated name counts only if the values are distinctive.
    fn find_term(&self, name: &str, values: &[Json], matches: impl Fn(&SqlTerm) -> bool) -> Option<&SqlTerm> {
        let name = normalize_name(name);
        let is_similar = |own: &str| !name.is_empty() && (own.ends_with(&name) || name.ends_with(own));
        let matching = || self.terms.iter().filter(|term| matches(term));
        matching()
            .find(|term| normalize_name(&term.name) == name)
            .or_else(|| matching().find(|term| is_similar(&normalize_name(&term.name))))
            .or_else(|| matching().next().filter(|_| is_distinctive(values)))
    }

    /// Returns the SQL for `values`, which the bodies have at the JSON pointer `pointer`, or `None` if none is
    /// found.
    fn write_value(&self, pointer: &str, values: &[Json], inferred: &mut Inferred) -> Option<BodySql> {
        let name = pointer.rsplit('/').next().unwrap_or_default();
        if let Some(term) = self.find_term(name, values, |term| term.values == values) {
            inferred.has_payload |= term.is_payload;
            return Some(
                term.exact_text.clone().map_or_else(|| BodySql::Value(term.sql.clone()), BodySql::Exact),
            );
        }
        match &values[0] {
            Json::Object(_) => self.write_object(pointer, values, inferred),
            Json::Array(items) if items.len() > ARGUMENTS_MAX => None,
            Json::Array(items) => {
                let steps = (0..items.len()).map(|index| format!("/{index}"));
                let items = steps.map(|step| {
                    self.write_value(&format!("{pointer}{step}"), &values_at(values, &step), inferred)
                });
                let items: Vec<BodySql> = items.collect::<Option<_>>()?;
                let items: Vec<String> =
                    items.into_iter().map(|item| self.json_argument(item, inferred)).collect();
                Some(BodySql::Value(self.spelling.array(&items)))
            }
            _ => self.write_with_constant(name, values, inferred).map(BodySql::Value),
        }
    }

    /// Converts a piece to an argument of the database's JSON functions.
    fn json_argument(&self, piece: BodySql, inferred: &mut Inferred) -> String {
        match piece {
            BodySql::Value(sql) => sql,
            BodySql::Exact(text) => {
                inferred.rewrites_numbers = true;
                self.spelling.json(&text)
            }
        }
    }

    /// Builds an object, or adds fields to the payload if the object has all of the payload's.
    fn write_object(&self, pointer: &str, values: &[Json], inferred: &mut Inferred) -> Option<BodySql> {
        // `base` is the payload if the poller only adds fields to it. Then only the added `names` need an
        // expression.
        let is_extended_by = |(part, whole): (&Json, &Json)| {
            let is_nested = fields(whole).iter().any(|(_, value)| value == part);
            !is_nested && !fields(part).is_empty() && fields(part).iter().all(|field| has_field(whole, field))
        };
        let base = self
            .terms
            .iter()
            .find(|term| term.is_payload && term.values.iter().zip(values).all(is_extended_by));
        let mut names: BTreeSet<&String> = values.iter().flat_map(fields).map(|(name, _)| name).collect();
        for (name, _) in base.iter().flat_map(|base| &base.values).flat_map(fields) {
            names.remove(name);
        }

        let mut items = Vec::new();
        // The object's text from its opening brace to the end of the field that has the payload.
        let mut exact_start = None;
        for name in names {
            if items.len() + inferred.missing.len() > ARGUMENTS_MAX {
                return None;
            }
            let step = format!("/{}", name.replace('~', "~0").replace('/', "~1"));
            let pointer = format!("{pointer}{step}");
            let had_payload = inferred.has_payload;
            match self.write_value(&pointer, &values_at(values, &step), inferred) {
                Some(BodySql::Exact(text)) if base.is_none() && exact_start.is_none() => {
                    exact_start =
                        Some(format!("{}, {text}", literal(&format!("{{{}: ", serde_json::json!(name)))?));
                }
                Some(piece) => items.extend([literal(name)?, self.json_argument(piece, inferred)]),
                None => {
                    // The field is left out, so a payload that was found inside it no longer counts.
                    inferred.has_payload = had_payload;
                    inferred.missing.push(pointer);
                }
            }
        }

        let object = self.spelling.object(&items);
        if let Some(start) = exact_start {
            // Append the other fields as text. `SUBSTRING` removes the opening brace of their object.
            let rest = if items.is_empty() { "'}'".into() } else { format!("', ', SUBSTRING({object}, 2)") };
            return Some(BodySql::Exact(self.spelling.concat(&start, &rest)));
        }

        let Some(base) = base else { return Some(BodySql::Value(object)) };
        inferred.rewrites_numbers |= base.exact_text.is_some();
        inferred.has_payload = true;
        Some(BodySql::Value(if items.is_empty() {
            base.sql.clone()
        } else {
            self.spelling.merge(&base.sql, &object)
        }))
    }

    /// Writes a constant, or a term behind a constant prefix, such as a package before a type.
    fn write_with_constant(&self, name: &str, values: &[Json], inferred: &mut Inferred) -> Option<String> {
        if let Some((prefix, term)) =
            self.terms.iter().find_map(|term| Some((common_prefix(term, values)?, term)))
        {
            let sql = self.spelling.concat(&prefix, &term.sql);
            inferred.constants.push(prefix);
            return Some(sql);
        }
        let name = normalize_name(name);
        // Values can be equal just because there are few messages. So an id is never a constant, except that of a
        // type or an application, and a number is one only if its name suggests a fixed setting.
        let is_id = ["id", "key", "keys"].iter().any(|word| name.ends_with(word))
            && !["typeid", "appid"].contains(&name.as_str());
        let is_setting = ["version", "priority", "expiration"].iter().any(|word| name.ends_with(word));
        let sql = match &values[0] {
            _ if is_id || !is_uniform(values) => return None,
            Json::Null => "NULL".into(),
            Json::Boolean(truth) => self.spelling.json(&format!("'{truth}'")),
            Json::Text(text) if is_setting || has_few_digits(text) && text.parse::<i64>().is_err() => {
                literal(text)?
            }
            Json::Number(number) if is_setting => number.plain()?,
            _ => return None,
        };
        inferred.constants.push(sql.clone());
        Some(sql)
    }
}

/// Returns the literal that precedes the term's value in each of `values`. It must end in a separator.
fn common_prefix(term: &SqlTerm, values: &[Json]) -> Option<String> {
    let prefixes = values.iter().zip(&term.values).map(|pair| match pair {
        (Json::Text(whole), Json::Text(end)) => whole.strip_suffix(end.as_str()),
        _ => None,
    });
    let prefixes: BTreeSet<&str> = prefixes.collect::<Option<_>>()?;
    let prefix = prefixes.first().filter(|_| prefixes.len() == 1 && is_distinctive(&term.values))?;
    literal(prefix)
        .filter(|_| prefix.ends_with(|last: char| last.is_ascii_punctuation()) && has_few_digits(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(json: &str) -> Vec<Json> {
        vec![Json::parse(json.as_bytes()).unwrap()]
    }

    fn inference() -> Inference {
        let row = [("id", "1"), ("type", r#""Paid""#), ("body", r#"{"order": 8234, "items": [5]}"#)];
        let term = |(name, json): (&str, &str)| SqlTerm {
            name: name.into(),
            sql: name.into(),
            values: values(json),
            is_payload: name == "body",
            exact_text: None,
        };
        Inference::new(Spelling::Sqlite, row.map(term).into())
    }

    #[test]
    fn a_body_is_built_only_around_the_stored_payload() {
        for (old, sql) in [
            (r#"{"data": {$}, "pattern": "Paid"}"#, Some("json_object('data', body, 'pattern', type)")),
            (r#"{"data": {$}, "version": 1}"#, Some("json_object('data', body, 'version', 1)")),
            (r#"{"data": {$}, "at": "2025-01-01"}"#, Some("json_object('data', body)")),
            (r#"{$, "eventId": "1"}"#, Some("json_patch(body, json_object('eventId', CAST(id AS TEXT)))")),
            ("[[], {$}, {}]", Some("json_array(json_array(), body, json_object())")),
            ("[5]", Some("(body -> 'items')")),
            (r#"{"order": 8234, "buyer": "Ada"}"#, None),
            (r#"{"arguments": [{$}, 77]}"#, None),
        ] {
            let bodies = values(&old.replace('$', r#""order": 8234, "items": [5]"#));

            assert_eq!(inference().infer_body(&bodies).map(|it| it.sql).as_deref(), sql, "{old}");
        }
    }

    #[test]
    fn an_id_or_a_time_never_becomes_a_constant() {
        for (name, old, sql) in [
            ("__TypeId__", "shop.Paid", Some("'shop.' || type")),
            ("key", "8234", Some("(body -> 'order')")),
            ("source", "Ada's shop", Some("'Ada''s shop'")),
            ("source", "shop\\", None),
            ("key", "abc", None),
            ("message_id", "abc", None),
            ("sent", "2025-01-01", None),
            ("user", "7", None),
        ] {
            let inferred = inference().infer_text(name, &[Json::Text(old.into())]);

            assert_eq!(inferred.map(|it| it.sql).as_deref(), sql, "{name}: {old}");
        }
    }
}
