//! Gives parameters the types that their statement expects.
//!
//! sqlx declares each parameter with its Rust type, and `uuid = text` is an error. So the server is asked
//! which types it infers for a statement. Values are then sent as text and cast to those types. That is exact
//! for numbers, gives NULLs a type, and works for every column type, including enums.
//!
//! The inferred types and the rewritten SQL are the statement's [`Signature`]. For example, `WHERE id = ?`
//! becomes `WHERE id = CAST($1 AS uuid)`. [`Signatures`] caches them for `statements.rs`, which runs the
//! statements.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use consign_core::statement::scan::{Lexicon, SqlPiece, code_pieces, lenient_pieces};
use sqlx::encode::{Encode, IsNull};
use sqlx::error::BoxDynError;
use sqlx::postgres::{PgArgumentBuffer, PgArguments, PgHasArrayType, PgTypeInfo};
use sqlx::{
    Arguments, AssertSqlSafe, Either, Executor, PgConnection, Postgres, Row, SqlSafeStr, Statement, Type,
    raw_sql,
};

use crate::driver::Argument;
use crate::driver::value::Bind;

const TYPE_NAMES: &str = include_str!("sql/parameter_types.sql");
/// A much faster query for the names of built-in types, which need no lookup of a domain's base type.
const BUILT_IN_NAMES: &str = "SELECT pg_catalog.format_type(unnest($1::bigint[])::oid, -1)";
/// Types with a lower OID are built into PostgreSQL.
const BUILT_IN_END: i64 = 10_000;
const TEXT_OID: i64 = 25;

/// Maximum number of cached signatures.
const CACHE_MAX: usize = 2048;

/// The signatures of the statements of one database, by their text with `?` placeholders.
#[derive(Default)]
pub(super) struct Signatures {
    known: Mutex<HashMap<String, Arc<Signature>>>,
    /// The names of built-in types by OID, which never change.
    built_in_names: Mutex<HashMap<i64, String>>,
    /// An SQL comment that is appended to each statement; see [`Self::of_schema`].
    suffix: String,
}

/// A statement with the parameter types that the server inferred for it.
pub(super) struct Signature {
    /// The statement with numbered and cast parameters.
    pub(super) sql: Arc<str>,
    /// The type of each parameter, as it is written in SQL.
    pub(super) types: Vec<String>,
    /// The server's id of each parameter's type.
    oids: Vec<i64>,
}

impl Signatures {
    /// Creates the cache for a search path that shares its connections with other search paths.
    ///
    /// sqlx caches prepared statements by their text, but the same text can name tables with different column
    /// types in each schema. A comment with the search path keeps those statements apart.
    pub(super) fn of_schema(search_path: &str) -> Self {
        Self { suffix: format!("\n-- {}", search_path.escape_default()), ..Self::default() }
    }

    /// Forgets all signatures. Call it after a schema error, because a column's type may have changed.
    pub(super) fn clear(&self) {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Forgets one signature. Call it after a rejected value, because its column may have been widened.
    pub(super) fn forget(&self, sql: &str) {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).remove(sql);
    }

    /// Forgets the signature if the server now infers other types. Preparing the statement locks its tables, so
    /// the types cannot change again before the transaction ends.
    ///
    /// A changed column causes no error by itself. The server converts the value from the old type to the new one
    /// (section 10.4 of the manual), so a `numeric` column that was `real` would still get rounded values.
    pub(super) async fn forget_if_outdated(
        &self,
        connection: &mut PgConnection,
        sql: &str,
    ) -> sqlx::Result<()> {
        let Some(known) =
            self.cached_signature(sql).filter(|known| !known.oids.is_empty() && can_prepare(sql))
        else {
            return Ok(());
        };
        // Unlike a probe through sqlx, this takes one round trip, and leaves no prepared statement behind.
        let name = format!("consign_{}", uuid::Uuid::new_v4().simple());
        let probe = format!(
            "PREPARE {name} AS {}\n; SELECT parameter_types::oid[]::bigint[] FROM pg_catalog.pg_prepared_statements \
             WHERE name = '{name}'; DEALLOCATE {name}",
            replace_placeholders(sql, |number| format!("${number}"))
        );
        let rows = raw_sql(AssertSqlSafe(probe)).fetch_all(connection).await?;
        if rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get::<Vec<i64>, _>(0)? != known.oids {
            self.forget(sql);
        }
        Ok(())
    }

    fn cached_signature(&self, sql: &str) -> Option<Arc<Signature>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).get(sql).cloned()
    }

    /// Returns the signature of `sql`. On first use, prepares the statement to learn its types.
    pub(super) async fn of(
        &self,
        connection: &mut PgConnection,
        sql: &str,
        arguments: &[Argument<'_>],
    ) -> sqlx::Result<Arc<Signature>> {
        if let Some(known) = self.cached_signature(sql) {
            return Ok(known);
        }

        // The comment keeps sqlx from answering with types that it cached before an ALTER TABLE.
        let probe = format!(
            "/* {} */ {}",
            uuid::Uuid::new_v4(),
            replace_placeholders(sql, |number| format!("${number}"))
        );
        let prepared = connection.prepare(AssertSqlSafe(probe).into_sql_str()).await?;
        let inferred = prepared.parameters().and_then(Either::left).unwrap_or_default();
        let oids: Vec<i64> = inferred.iter().map(|info| info.oid().map_or(0, |oid| oid.0.into())).collect();
        let types = self.type_names(connection, &oids).await?;

        let cast = |number: usize| {
            // A `Column` argument is an array that `unnest` turns into one row per item.
            let is_column = matches!(arguments.get(number - 1), Some(Argument::Column(_)));
            let value = if is_column { format!("unnest(${number})") } else { format!("${number}") };
            match types.get(number - 1).map(String::as_str) {
                None | Some("text" | "bytea") => value,
                Some(name) => format!("CAST({value} AS {name})"),
            }
        };
        let text = replace_placeholders(sql, cast) + &self.suffix;
        let signature = Arc::new(Signature { sql: text.into(), types, oids });

        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= CACHE_MAX {
            known.clear();
        }
        known.insert(sql.to_owned(), Arc::clone(&signature));
        Ok(signature)
    }

    /// Returns the names of types, and runs no query if all are known. That includes an empty list, so an aborted
    /// transaction, which accepts no query, can still run ROLLBACK TO.
    async fn type_names(&self, connection: &mut PgConnection, oids: &[i64]) -> sqlx::Result<Vec<String>> {
        let built_in = || self.built_in_names.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = oids.iter().map(|oid| built_in().get(oid).cloned()).collect() {
            return Ok(known);
        }
        let are_built_in = oids.iter().all(|&oid| oid < BUILT_IN_END);
        let select = sqlx::query_scalar(if are_built_in { BUILT_IN_NAMES } else { TYPE_NAMES });
        let names: Vec<String> = select.bind(oids).persistent(false).fetch_all(connection).await?;
        if are_built_in {
            built_in().extend(oids.iter().copied().zip(names.iter().cloned()));
        }
        Ok(names)
    }
}

impl Signature {
    /// Returns the signature of a statement whose parameters are all text.
    pub(super) fn of_text(sql: &str, parameters: usize) -> Self {
        let sql = replace_placeholders(sql, |number| format!("${number}")).into();
        Self { sql, types: vec!["text".into(); parameters], oids: vec![TEXT_OID; parameters] }
    }

    /// Returns whether the parameter at `index` has one of PostgreSQL's own types.
    pub(super) fn is_built_in(&self, index: usize) -> bool {
        self.oids[index] < BUILT_IN_END
    }

    /// Encodes the values as text, or as bytes for `bytea`. The casts in [`Self::sql`] convert them.
    pub(super) fn encode(&self, values: &[Argument<'_>]) -> sqlx::Result<PgArguments> {
        if values.len() != self.types.len() {
            let wanted = self.types.len();
            let given = values.len();
            let text = format!("the statement has {wanted} placeholders and {given} values");
            return Err(sqlx::Error::Encode(text.into()));
        }
        let mut arguments = PgArguments::default();
        for (value, name) in values.iter().zip(&self.types) {
            let input_bytes = |value| input_bytes(value, name);
            let added = match (*value, name.as_str()) {
                (Argument::Value(value), "bytea") => arguments.add(input_bytes(value).as_deref()),
                (Argument::Value(value), _) => arguments.add(input_bytes(value).map(RawText)),
                (Argument::Array(values), "bytea[]") | (Argument::Column(values), "bytea") => arguments.add(
                    values.iter().map(|value| input_bytes(value).map(Cow::into_owned)).collect::<Vec<_>>(),
                ),
                (Argument::Array(values) | Argument::Column(values), _) => arguments
                    .add(values.iter().map(|value| input_bytes(value).map(RawText)).collect::<Vec<_>>()),
            };
            added.map_err(sqlx::Error::Encode)?;
        }
        Ok(arguments)
    }
}

/// Returns whether PREPARE accepts this kind of statement. The others, such as CALL, take no types from columns.
pub(super) fn can_prepare(sql: &str) -> bool {
    let mut words = code_pieces(sql, Lexicon::Postgres).map(SqlPiece::text);
    let word = words.find(|word| *word != "(").unwrap_or_default();
    ["INSERT", "UPDATE", "DELETE", "MERGE", "SELECT", "WITH"]
        .iter()
        .any(|kind| kind.eq_ignore_ascii_case(word))
}

/// Returns a value as the input for a parameter of the type `name`; `None` for NULL.
pub(super) fn input_bytes<'v>(value: &'v Bind<'_>, name: &str) -> Option<Cow<'v, [u8]>> {
    let owned = |text: String| Cow::Owned(text.into_bytes());
    Some(match value {
        Bind::Null => return None,
        // PostgreSQL cannot store NUL in text.
        Bind::Lossy(text) => owned(text.replace('\0', "\u{fffd}")),
        Bind::Text(text) | Bind::Digits(text) => text.as_bytes().into(),
        Bind::Bytes(bytes) => Cow::Borrowed(bytes),
        Bind::Integer(number) => owned(number.to_string()),
        Bind::Float(number) => owned(number.to_string()),
        Bind::Utc(time) if name == "timestamp with time zone" => owned(format!("{time}+00")),
        Bind::Utc(time) => time.as_bytes().into(),
    })
}

/// Bytes that are sent as `text`. The server rejects them as a data error if they are not valid text.
struct RawText<'v>(Cow<'v, [u8]>);

impl Type<Postgres> for RawText<'_> {
    fn type_info() -> PgTypeInfo {
        <str as Type<Postgres>>::type_info()
    }
}

impl PgHasArrayType for RawText<'_> {
    fn array_type_info() -> PgTypeInfo {
        String::array_type_info()
    }
}

impl Encode<'_, Postgres> for RawText<'_> {
    fn encode_by_ref(&self, buffer: &mut PgArgumentBuffer) -> Result<IsNull, BoxDynError> {
        buffer.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }
}

/// Replaces each `?` outside strings, quoted names and comments.
pub(super) fn replace_placeholders(sql: &str, placeholder: impl Fn(usize) -> String) -> String {
    let mut out = String::with_capacity(sql.len());
    let mut count = 0;
    for piece in lenient_pieces(sql, Lexicon::Postgres) {
        if piece == SqlPiece::Other("?") {
            count += 1;
            out.push_str(&placeholder(count));
        } else {
            out.push_str(piece.text());
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_placeholders_are_numbered() {
        let sql = r#"? '?''?' "?" E'''\'?' date'\' ? $$?$$ $a$ $$? $a$ a$b$ ? /* ? */ é? -- ?"#;

        assert_eq!(
            replace_placeholders(sql, |number| format!("${number}")),
            r#"$1 '?''?' "?" E'''\'?' date'\' $2 $$?$$ $a$ $$? $a$ a$b$ $3 /* ? */ é$4 -- ?"#
        );
    }

    #[test]
    fn block_comments_nest() {
        let numbered =
            replace_placeholders("/* é /* ? */ it's ? */ ? /*/ ? é", |number| format!("${number}"));

        assert_eq!(numbered, "/* é /* ? */ it's ? */ $1 /*/ ? é");
    }
}
