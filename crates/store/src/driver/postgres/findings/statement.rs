//! Checks a consumer's statement by having the server plan it with the consumer's own role, without running it.
//!
//! There are three steps: check that each bound value converts to the type of its parameter, run EXPLAIN to
//! check the privileges, and run `check_statement.sql`, which inspects the tables that EXPLAIN has locked.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::value::ValueType;

use super::run;
use crate::driver::Statements;
use crate::driver::checks::CheckedStatement;
use crate::driver::failure::store_error;
use crate::driver::postgres::DIALECT;
use crate::driver::postgres::parameters::{can_prepare, replace_placeholders};
use crate::driver::postgres::statements::Link;
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::driver::unit::UnitError;
use crate::sql::CHECK_STATEMENT;

const INSUFFICIENT_PRIVILEGE: &str = "42501";

pub(super) async fn check(
    link: &mut Link<'_>,
    statement: &CheckedStatement,
) -> Result<Vec<Finding>, UnitError> {
    let CheckedStatement { subject, sql, parameters, .. } = statement;
    let signature = link.sessions.signatures.of(link.connection, sql, &[]).await?;
    let types = &signature.types;

    let mut findings = Vec::new();
    let mut parses_dates = false;
    for (index, ((name, binding), expected)) in parameters.iter().zip(types).enumerate() {
        parses_dates |= *binding == ValueType::String && (expected == "date" || expected.starts_with("time"));
        // The values of a user's type, such as an enum, cannot be guessed.
        let can_try = signature.is_built_in(index) || expected.ends_with("[]");
        if can_try && !can_convert(link, *binding, expected).await? {
            findings.push(wrong_type(subject, name, *binding, expected));
        }
    }

    if !can_prepare(sql) {
        return Ok(findings);
    }
    // Planning checks the privileges, and locks every table that the statement uses.
    let explain = format!(
        "EXPLAIN {}",
        replace_placeholders(sql, |number| format!("CAST(NULL AS {})", types[number - 1]))
    );
    if let Err(error) = link.script(&explain).await {
        match error.as_database_error() {
            Some(refusal) if refusal.code().as_deref() == Some(INSUFFICIENT_PRIVILEGE) => {
                let fix = "grant the consumer's role the privileges that the statement needs";
                findings.push(Finding::error("table-rights", subject, refusal.message(), fix));
            }
            // The NULLs may have caused it, or a setting that an earlier statement would have made.
            Some(_) => {}
            None => return Err(error.into()),
        }
        return Ok(findings);
    }

    let checks = query(&Sql::own(DIALECT, CHECK_STATEMENT))
        .set("subject", subject)
        .set("sql", sql)
        .set("accepts_no_row", statement.accepts_no_row)
        .set("makes_settings", statement.makes_settings)
        .set("parses_dates", parses_dates)
        .set("zone_is_set", link.sessions.options.time_zone.is_some());
    findings.extend(run(&mut link.session(), checks).await?);
    Ok(findings)
}

/// Returns whether the server can convert at least one sample value of the type `binding` to `expected`.
async fn can_convert(link: &mut Link<'_>, binding: ValueType, expected: &str) -> Result<bool, UnitError> {
    let samples: &[&str] = match binding {
        ValueType::String => return Ok(true),
        ValueType::Integer | ValueType::Decimal => &["1", "20260301"],
        ValueType::Boolean => &["1"],
        ValueType::Timestamp => &["2026-03-01 08:00:00"],
        ValueType::Json => &[r#"["a"]"#, r#"{"a":1}"#, "[1,2]", "1"],
    };
    for sample in samples {
        match link.script(&format!("SELECT CAST(CAST('{sample}' AS TEXT) AS {expected})")).await {
            Ok(()) => return Ok(true),
            Err(error) if matches!(store_error(&error), StoreError::Data(_) | StoreError::Schema(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(false)
}

fn wrong_type(subject: &str, name: &str, binding: ValueType, expected: &str) -> Finding {
    let fix = if binding == ValueType::Json && expected.ends_with("[]") {
        format!(
            "write CAST(ARRAY(SELECT jsonb_array_elements_text(:{name})) AS {expected}) in place of :{name}"
        )
    } else {
        "change the binding's type, or convert the value in the statement".to_owned()
    };
    let text = format!(
        ":{name} is bound as {binding}, which the server cannot read as {expected}, so every message fails"
    );
    Finding::error("statement-parameter-type", subject, text, fix)
}
