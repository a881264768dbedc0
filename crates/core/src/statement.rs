//! Declared statements: SQL with `:name` parameters, and how many rows it must change.
//!
//! Users write these in `[[consumer.statement]]`, and each parameter names a value of the message. A statement is
//! parsed once, when the config is loaded: `scan` splits it into tokens, `shape` decides whether a batch can run as
//! one statement, and `upsert` finds the statements whose rows MySQL counts twice.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::spelling::nearest_name;
use crate::value::Value;

pub mod scan;
mod shape;
mod upsert;

use scan::{SqlPiece, pieces};
pub use shape::{InsertShape, Role, SetShape, UpdateShape};
use upsert::Upsert;

/// One SQL statement of a declared consumer, ready to run with `?` placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    sql: String,
    parameters: Vec<String>,
    shape: Option<SetShape>,
    upsert: Option<Upsert>,
    /// The number of rows that the statement must change.
    pub expect_rows: ExpectRows,
}

/// The rules by which a statement's text is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Syntax {
    /// Only text that every database reads alike. Use it for MySQL, MariaDB and SQLite.
    #[default]
    Common,
    /// PostgreSQL's strings and operators.
    Postgres,
}

/// How many rows a statement must change for the operation to count as applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectRows {
    /// Exactly this number.
    Exactly(u64),
    /// This number or more.
    AtLeast(u64),
    /// Any number, including zero.
    Any,
}

/// Why a statement cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidStatement {
    /// The text has only white space and comments.
    #[error("the statement is empty: write one INSERT, UPDATE or DELETE")]
    Empty,
    /// More text follows a semicolon.
    #[error("text follows the semicolon: write one statement per entry")]
    Several,
    /// A kind of statement that does not belong inside the operation's transaction.
    #[error(
        "the statement begins with {word}, which cannot be part of an operation: use INSERT, UPDATE, DELETE, REPLACE or WITH, because others may commit by themselves or change no rows"
    )]
    Kind {
        /// The first word.
        word: String,
    },
    /// A parameter names no binding.
    #[error("parameter :{name} is unknown: {fix}")]
    UnknownParameter {
        /// The parameter's name.
        name: String,
        /// The nearest known name, or how to add one.
        fix: String,
    },
    /// A quote or comment is not closed.
    #[error("a {what} is not closed")]
    Unclosed {
        /// The quote or comment that was opened.
        what: &'static str,
    },
    /// Databases parse the text differently, so a parameter could end up inside a string.
    #[error("{what}")]
    Ambiguous {
        /// What was found, and what to write instead.
        what: &'static str,
    },
}

/// The text is not a row count.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a row count: write a number, \">=n\" or \"any\"")]
pub struct InvalidRowCount(String);

impl Default for ExpectRows {
    /// Exactly one row, so that an operation cannot silently change nothing or too much.
    fn default() -> Self {
        Self::Exactly(1)
    }
}

impl fmt::Display for ExpectRows {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exactly(rows) => write!(formatter, "exactly {rows}"),
            Self::AtLeast(rows) => write!(formatter, "at least {rows}"),
            Self::Any => formatter.write_str("any number"),
        }
    }
}

impl FromStr for ExpectRows {
    type Err = InvalidRowCount;

    fn from_str(text: &str) -> Result<Self, InvalidRowCount> {
        let number = |digits: &str| match digits.trim_start() {
            digits if digits.bytes().all(|byte| byte.is_ascii_digit()) => digits.parse().ok(),
            _ => None,
        };
        match text.trim() {
            "any" => Some(Self::Any),
            text => match text.strip_prefix(">=") {
                Some(least) => number(least).map(Self::AtLeast),
                None => number(text).map(Self::Exactly),
            },
        }
        .ok_or_else(|| InvalidRowCount(text.into()))
    }
}

impl ExpectRows {
    /// Returns true if `rows` meets the expectation.
    pub fn accepts(self, rows: u64) -> bool {
        match self {
            Self::Exactly(wanted) => rows == wanted,
            Self::AtLeast(least) => rows >= least,
            Self::Any => true,
        }
    }
}

impl Statement {
    /// Parses a statement whose `:name` parameters must be in `known`. Names inside quotes or comments and
    /// after `::` are not parameters. A trailing semicolon is dropped.
    pub fn parse<'a>(
        sql: &str,
        known: impl IntoIterator<Item = &'a str>,
        expect_rows: ExpectRows,
    ) -> Result<Self, InvalidStatement> {
        Self::parse_as(Syntax::Common, sql, known, expect_rows)
    }

    /// Like [`Statement::parse`], by the rules of `syntax`.
    pub fn parse_as<'a>(
        syntax: Syntax,
        sql: &str,
        known: impl IntoIterator<Item = &'a str>,
        expect_rows: ExpectRows,
    ) -> Result<Self, InvalidStatement> {
        let known: Vec<&str> = known.into_iter().collect();
        let mut rewritten = String::with_capacity(sql.len());
        let mut parameters = Vec::new();
        let mut first_word = None;
        let mut is_after_semicolon = false;

        let pieces = pieces(sql, syntax)?;
        for &piece in &pieces {
            match piece {
                SqlPiece::Parameter(name) if !known.contains(&name) => return Err(unknown(name, &known)),
                SqlPiece::Semicolon if first_word.is_none() => return Err(InvalidStatement::Empty),
                SqlPiece::Semicolon => is_after_semicolon = true,
                SqlPiece::Word(_) | SqlPiece::Parameter(_) | SqlPiece::Quoted(_) | SqlPiece::Other(_)
                    if is_after_semicolon =>
                {
                    return Err(InvalidStatement::Several);
                }
                SqlPiece::Word(word) => {
                    first_word.get_or_insert(word);
                    rewritten.push_str(word);
                }
                SqlPiece::Parameter(name) => {
                    rewritten.push('?');
                    parameters.push(name.to_owned());
                }
                SqlPiece::Other(text) => {
                    // A statement begins with a word; anything else is reported as its kind.
                    first_word.get_or_insert(text);
                    rewritten.push_str(text);
                }
                SqlPiece::Quoted(text) | SqlPiece::Space(text) => rewritten.push_str(text),
            }
        }

        let word = first_word.ok_or(InvalidStatement::Empty)?.to_uppercase();
        let is_merge = syntax == Syntax::Postgres && word == "MERGE";
        if !is_merge && !matches!(word.as_str(), "INSERT" | "UPDATE" | "DELETE" | "REPLACE" | "WITH") {
            return Err(InvalidStatement::Kind { word });
        }

        let shape = shape::recognize(&pieces);
        let upsert = upsert::recognize(&pieces);
        Ok(Self { sql: rewritten.trim().to_owned(), parameters, shape, upsert, expect_rows })
    }

    /// Returns the SQL with a `?` for every parameter.
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Returns the parameter names in placeholder order.
    pub fn parameters(&self) -> &[String] {
        &self.parameters
    }

    /// Returns the statement's shape, if many executions of it can be merged into one.
    pub fn shape(&self) -> Option<&SetShape> {
        self.shape.as_ref()
    }

    /// Corrects the database's row count for single-row upserts, in which MySQL counts an updated row twice.
    pub fn matched(&self, rows: u64) -> u64 {
        match self.upsert {
            Some(Upsert::Row) => rows.min(1),
            Some(Upsert::Rows) | None => rows,
        }
    }

    /// Returns true for a multi-row upsert that expects an exact count, which MySQL cannot report.
    pub fn is_miscounted(&self) -> bool {
        self.upsert == Some(Upsert::Rows) && matches!(self.expect_rows, ExpectRows::Exactly(_))
    }

    /// Returns the values to bind, in placeholder order.
    pub fn values(&self, fields: &BTreeMap<String, Value>) -> Vec<Value> {
        self.parameters.iter().map(|name| fields.get(name).cloned().unwrap_or(Value::Null)).collect()
    }
}

fn unknown(name: &str, known: &[&str]) -> InvalidStatement {
    let fix = nearest_name(name, known.iter().copied()).map_or_else(
        || format!("bind it with bind.{name} = {{ pointer = \"/…\", type = \"…\" }}"),
        |near| format!("did you mean :{near}?"),
    );
    InvalidStatement::UnknownParameter { name: name.into(), fix }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [&str; 3] = ["amount", "user_id", "event_id"];

    fn parse(sql: &str) -> Result<Statement, InvalidStatement> {
        Statement::parse(sql, KNOWN, ExpectRows::default())
    }

    #[test]
    fn parameters_become_placeholders_in_the_order_of_their_use() {
        let statement = parse(
            "UPDATE points SET points = points + :amount, e = :event_id, b=b+:amount WHERE u=:user_id;\n",
        )
        .unwrap();

        assert_eq!(statement.sql(), "UPDATE points SET points = points + ?, e = ?, b=b+? WHERE u=?");
        assert_eq!(statement.parameters(), ["amount", "event_id", "amount", "user_id"]);
    }

    #[test]
    fn quotes_comments_and_casts_contain_no_parameters() {
        for untouched in [
            "INSERT INTO t VALUES (':amount')",
            "INSERT INTO t VALUES ('it''s :amount')",
            "INSERT INTO t VALUES ('\\\\', ':amount')",
            "INSERT INTO t VALUES (\":amount\"\":amount\")",
            "INSERT INTO `a:amount` VALUES (1)",
            "INSERT INTO `a``:amount` VALUES (1)",
            "INSERT INTO t /* :amount ; ' */ VALUES (1)",
            "INSERT INTO t -- :amount ; '\nVALUES (1)",
            "INSERT INTO t VALUES (1::amount)",
            "INSERT INTO t VALUES (N'ünï:amount')",
            "INSERT INTO t VALUES (1) -- ; the end",
            "INSERT INTO t VALUES (1) --",
            "UPDATE `a\\` SET b$1 = 1",
            "UPDATE t SET a = 1 /**/",
            "UPDATE t SET a = 1 /*/ + :amount */",
        ] {
            let statement = parse(untouched).unwrap();

            assert_eq!(statement.sql(), untouched);
            assert!(statement.parameters().is_empty(), "{untouched}");
        }
    }

    /// Databases disagree on where these strings and comments end, and so on what is a parameter.
    #[test]
    fn sql_that_databases_read_differently_is_rejected() {
        for sql in [
            r"INSERT INTO t VALUES ('it\'s', :amount)",
            r"INSERT INTO t VALUES ('\', :amount, ' ')",
            r#"INSERT INTO t VALUES ("\", :amount, " ")"#,
            "UPDATE t SET a = a--:amount",
            "UPDATE t SET a = 1 # :amount",
            "UPDATE t SET a = 1 /*! + :amount */",
            "UPDATE t SET a = 1 /*M! + :amount */",
            "UPDATE t SET a = 1 /* /* */ + :amount */",
            "UPDATE t SET a = ?",
            "UPDATE t SET a = $1",
            "UPDATE t SET a = @a",
            "UPDATE t SET a = :1",
            "UPDATE t SET a = : amount",
        ] {
            assert!(matches!(parse(sql), Err(InvalidStatement::Ambiguous { .. })), "{sql}");
        }
    }

    #[test]
    fn postgresql_has_its_own_strings_and_operators() {
        let parse = |sql: &str| Statement::parse_as(Syntax::Postgres, sql, KNOWN, ExpectRows::default());
        let sql = r#"UPDATE "T\" SET a = '\' || E'a''\':x' || $$:x;'$$ || $q$ $$:x $q$ || b[1:2] #>> c @> :amount::int --:x"#;

        assert_eq!(parse(sql).unwrap().sql(), sql.replace(":amount", "?"));
        assert!(parse(r#"UPDATE "T" SET "A" = "A" + 1 WHERE "Id" = :user_id"#).unwrap().shape().is_some());
        for sql in ["UPDATE t SET a = $1 || $2", "UPDATE t SET a = b ? 'c'", "UPDATE t SET a = $q$ :amount"] {
            assert!(parse(sql).is_err(), "{sql}");
        }
    }

    #[test]
    fn open_quotes_and_comments_are_rejected() {
        for (sql, what) in [
            ("UPDATE t SET a = 'x", "single quote"),
            ("UPDATE t SET a = \"x", "double quote"),
            ("UPDATE `t SET a = 1", "backtick"),
            ("UPDATE t /* x", "comment"),
            ("UPDATE t /*/", "comment"),
        ] {
            assert_eq!(parse(sql), Err(InvalidStatement::Unclosed { what }), "{sql}");
        }
    }

    #[test]
    fn exactly_one_statement_is_accepted() {
        for (sql, error) in [
            ("", InvalidStatement::Empty),
            (" -- nothing\n/* at all */ ", InvalidStatement::Empty),
            (";", InvalidStatement::Empty),
            ("; UPDATE t SET a = 1", InvalidStatement::Empty),
            ("UPDATE t SET a = 1;; UPDATE t SET a = 2", InvalidStatement::Several),
            ("UPDATE t SET a = 1; DROP TABLE t", InvalidStatement::Several),
            ("UPDATE t SET a = 1; 'x'", InvalidStatement::Several),
            ("UPDATE t SET a = 1; :amount", InvalidStatement::Several),
        ] {
            assert_eq!(parse(sql), Err(error), "{sql}");
        }
        assert!(parse("UPDATE t SET a = 1 ; -- done").is_ok());
    }

    /// DDL and transaction statements commit implicitly, storing the marker without its business change.
    #[test]
    fn statements_that_may_commit_by_themselves_are_rejected() {
        for word in ["COMMIT", "BEGIN", "SET", "CREATE", "TRUNCATE", "CALL", "LOCK", "SELECT"] {
            let refused = parse(&format!("{} x", word.to_lowercase()));

            assert_eq!(refused, Err(InvalidStatement::Kind { word: word.into() }));
        }
        assert!(parse("/* why */ insert into t values (1)").is_ok());
        assert!(matches!(parse("(UPDATE t)"), Err(InvalidStatement::Kind { .. })));
    }

    #[test]
    fn an_unknown_parameter_names_the_nearest_known_one() {
        let typo = parse("UPDATE t SET a = :amuont").unwrap_err();
        let unrelated = parse("UPDATE t SET a = :colour").unwrap_err();

        assert_eq!(typo.to_string(), "parameter :amuont is unknown: did you mean :amount?");
        assert!(unrelated.to_string().contains("bind.colour = "));
        assert!(parse("UPDATE t SET a = :amounté").is_err());
    }

    #[test]
    fn row_counts_are_numbers_lower_bounds_or_any() {
        for (text, expected) in [
            ("1", Some(ExpectRows::Exactly(1))),
            ("0", Some(ExpectRows::Exactly(0))),
            (">=2", Some(ExpectRows::AtLeast(2))),
            (">= 2", Some(ExpectRows::AtLeast(2))),
            ("any", Some(ExpectRows::Any)),
            ("", None),
            ("-1", None),
            ("+1", None),
            (">2", None),
            (">=", None),
            (">=+2", None),
        ] {
            assert_eq!(text.parse().ok(), expected, "{text:?}");
        }
        for (expected, text, accepted) in [
            (ExpectRows::Exactly(1), "exactly 1", [false, true, false, false]),
            (ExpectRows::AtLeast(2), "at least 2", [false, false, true, true]),
            (ExpectRows::Any, "any number", [true; 4]),
        ] {
            assert_eq!([0, 1, 2, 3].map(|rows| expected.accepts(rows)), accepted, "{text}");
            assert_eq!(expected.to_string(), text);
        }
    }
}
