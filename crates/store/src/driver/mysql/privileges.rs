//! Reads the privileges of consign's MySQL account by parsing the output of `SHOW GRANTS`.
//!
//! They answer two questions:
//!
//! - Can the account see triggers? MySQL hides them from an account without the TRIGGER privilege. consign
//!   merges a handler's statements for a batch only if it knows that the table has no triggers.
//! - Does the account have global privileges (`ON *.*`)? It needs none, so `consign doctor` warns of them.

use consign_core::finding::Finding;
use sqlx::{MySqlConnection, Row, raw_sql};

use crate::table::mapping::Identifier;

const SHOW_GRANTS: &str = include_str!("sql/session_rights.sql");

const SESSION_SCHEMA: &str = "SELECT COALESCE(CAST(DATABASE() AS CHAR), '')";

/// The privileges of the account that a connection is logged in with.
#[derive(Debug)]
pub(crate) struct Privileges {
    /// The session's database.
    schema: String,
    grants: Vec<Grant>,
}

/// One line of `SHOW GRANTS`, such as ``GRANT SELECT, TRIGGER ON `shop`.* TO …``.
#[derive(Debug, PartialEq, Eq)]
struct Grant {
    /// Whether the line is a REVOKE, which exempts one schema from a global grant. MariaDB has no such lines.
    revoked: bool,
    /// The comma-separated list, such as `SELECT, TRIGGER`.
    privileges: String,
    /// A LIKE pattern for schema names, or `*` for all schemas.
    schema: String,
    /// A table name, or `*` for all tables.
    table: String,
}

impl Privileges {
    pub(crate) async fn read(connection: &mut MySqlConnection) -> Result<Self, sqlx::Error> {
        let lines = raw_sql(SHOW_GRANTS).fetch_all(&mut *connection).await?;
        let lines: Result<Vec<String>, _> = lines.iter().map(|line| line.try_get_unchecked(0)).collect();
        let schema = raw_sql(SESSION_SCHEMA).fetch_one(connection).await?.try_get_unchecked(0)?;
        Ok(Self::parse(schema, &lines?))
    }

    fn parse(schema: String, lines: &[impl AsRef<str>]) -> Self {
        Self { schema, grants: lines.iter().filter_map(|line| Grant::parse(line.as_ref())).collect() }
    }

    /// Returns whether the account can see a table's triggers, which needs the TRIGGER privilege.
    pub(crate) fn can_see_triggers(&self, table: &Identifier) -> bool {
        let schema = table.schema().unwrap_or(&self.schema);
        let applies = |grant: &Grant| grant.covers_table(schema, table.local()) && grant.has("TRIGGER");
        let is_granted = self.grants.iter().any(|grant| !grant.revoked && applies(grant));
        let is_revoked = self.grants.iter().any(|grant| grant.revoked && applies(grant));
        is_granted && !is_revoked
    }

    /// Reports an account that cannot see triggers, which disables the batching of handler statements.
    pub(super) fn trigger_finding(&self) -> Option<Finding> {
        let grants_trigger =
            |grant: &Grant| !grant.revoked && grant.covers_schema(&self.schema) && grant.has("TRIGGER");
        (!self.grants.iter().any(grants_trigger)).then(|| {
            Finding::warning(
                "account-triggers",
                "account",
                "the account lacks the TRIGGER privilege, so consign cannot rule out triggers on business \
                 tables and runs a batch of deliveries one statement at a time",
                format!("GRANT TRIGGER ON {}.* to the account", self.schema),
            )
        })
    }

    /// Reports global privileges, which consign does not need.
    pub(super) fn finding(&self) -> Finding {
        let global: Vec<&str> = self
            .grants
            .iter()
            .filter(|grant| grant.is_global())
            .map(|grant| grant.privileges.as_str())
            .collect();
        if global.is_empty() {
            return Finding::fine("account-rights", "account", "the account has no global privileges");
        }
        let all = global.join(", ");
        let shown =
            if all.len() > LISTED_BYTES_MAX { format!("{}...", &all[..LISTED_BYTES_MAX]) } else { all };
        Finding::warning(
            "account-rights",
            "account",
            format!("the account has global privileges: {shown}"),
            "use an account with only the privileges that consign needs; docs/operations/security.md lists \
             them",
        )
    }
}

/// Maximum length of the privilege list in a finding. Privilege names are ASCII, so slicing by bytes is safe.
const LISTED_BYTES_MAX: usize = 60;

impl Grant {
    /// Parses a GRANT or REVOKE line. Role and column grants do not count as table privileges.
    fn parse(line: &str) -> Option<Self> {
        let (verb, rest) = line.split_once(' ')?;
        let (privileges, rest) = rest.split_once(" ON ")?;
        let (schema, rest) = split_name(rest)?;
        let (table, _) = split_name(rest.strip_prefix('.')?)?;
        Some(Self { revoked: verb == "REVOKE", privileges: privileges.to_owned(), schema, table })
    }

    fn has(&self, privilege: &str) -> bool {
        self.privileges.split(',').any(|word| [privilege, "ALL PRIVILEGES"].contains(&word.trim()))
    }

    /// Returns whether the line grants anything on all schemas. USAGE is MySQL's word for "no privileges".
    fn is_global(&self) -> bool {
        !self.revoked && self.schema == "*" && self.privileges != "USAGE"
    }

    /// Returns whether the line applies to `schema`, or to a table in it.
    fn covers_schema(&self, schema: &str) -> bool {
        self.schema == "*" || is_like(&self.schema, schema)
    }

    fn covers_table(&self, schema: &str, table: &str) -> bool {
        self.covers_schema(schema) && (self.table == "*" || self.table == table)
    }
}

/// Splits a leading `*` or quoted name from the rest of the text. The quote is a backtick, or `"` under `ANSI_QUOTES`. A
/// doubled quote inside the name stands for one.
fn split_name(text: &str) -> Option<(String, &str)> {
    if let Some(rest) = text.strip_prefix('*') {
        return Some(("*".into(), rest));
    }
    let quote = text.chars().next().filter(|first| matches!(first, '`' | '"'))?;
    let quoted = &text[1..];
    let mut name = String::new();
    let mut characters = quoted.char_indices().peekable();
    while let Some((at, character)) = characters.next() {
        if character != quote {
            name.push(character);
        } else if characters.next_if(|(_, next)| *next == quote).is_some() {
            name.push(quote);
        } else {
            return Some((name, &quoted[at + 1..]));
        }
    }
    None
}

/// Matches a schema name against a grant's LIKE pattern, with `_`, `%` and the escape `\`.
fn is_like(pattern: &str, name: &str) -> bool {
    let Some(first) = pattern.chars().next() else { return name.is_empty() };
    let rest = &pattern[first.len_utf8()..];
    // Returns `name` without its first character, if that is the wanted one. `None` accepts any character.
    let skip_one = |wanted: Option<char>| {
        let next = name.chars().next()?;
        wanted.is_none_or(|wanted| wanted == next).then(|| &name[next.len_utf8()..])
    };
    match first {
        '%' => is_like(rest, name) || skip_one(None).is_some_and(|name| is_like(pattern, name)),
        '_' => skip_one(None).is_some_and(|name| is_like(rest, name)),
        '\\' if rest.starts_with(['_', '%']) => {
            let literal = rest.chars().next();
            skip_one(literal).is_some_and(|name| is_like(&rest[1..], name))
        }
        _ => skip_one(Some(first)).is_some_and(|name| is_like(rest, name)),
    }
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;

    fn can_see_triggers(lines: &[&str]) -> bool {
        Privileges::parse("shop_1".into(), lines)
            .can_see_triggers(&Identifier::table("account").expect("a name"))
    }

    #[test]
    fn triggers_are_visible_with_a_table_schema_or_global_privilege() {
        for line in [
            "GRANT ALL PRIVILEGES ON *.* TO `root`@`localhost` WITH GRANT OPTION",
            "GRANT SELECT, TRIGGER ON `shop_1`.* TO `consign`@`%`",
            r"GRANT TRIGGER ON `shop\_1`.* TO `consign`@`%`",
            "GRANT TRIGGER ON `shop%`.* TO `consign`@`%`",
            "GRANT SELECT, INSERT, TRIGGER ON `shop_1`.`account` TO `consign`@`%`",
        ] {
            assert!(can_see_triggers(&[line]), "{line}");
        }
        for line in [
            "GRANT USAGE ON *.* TO `consign`@`%`",
            "GRANT SELECT, UPDATE ON `shop_1`.* TO `consign`@`%`",
            r"GRANT TRIGGER ON `shop\_2`.* TO `consign`@`%`",
            "GRANT TRIGGER ON `shop_1`.`other` TO `consign`@`%`",
            "GRANT `TRIGGER`@`%` TO `consign`@`%`",
        ] {
            assert!(!can_see_triggers(&[line]), "{line}");
        }
        let all = "GRANT SELECT, TRIGGER ON *.* TO `consign`@`%`";
        assert!(!can_see_triggers(&[all, "REVOKE TRIGGER ON `shop_1`.* FROM `consign`@`%`"]));
    }

    #[test]
    fn names_may_have_the_quotes_of_ansi_mode() {
        assert!(can_see_triggers(&[r#"GRANT ALL PRIVILEGES ON "shop_1".* TO "consign"@"%""#]));
        assert!(can_see_triggers(&[r#"GRANT TRIGGER ON "shop_1"."account" TO "consign"@"%""#]));
        assert!(!can_see_triggers(&[r#"GRANT TRIGGER ON "shop_1"."other" TO "consign"@"%""#]));
        assert_eq!(split_name(r#""a""b`c".*"#), Some((r#"a"b`c"#.into(), ".*")));
    }

    #[test]
    fn only_global_privileges_cause_a_warning() {
        let severity = |line| Privileges::parse("shop".into(), &[line]).finding().severity;

        assert_eq!(severity("GRANT SELECT ON *.* TO `consign`@`%`"), Severity::Warning);
        assert_eq!(
            severity("GRANT USAGE ON *.* TO `consign`@`%` IDENTIFIED BY PASSWORD '*x'"),
            Severity::Fine
        );
        assert_eq!(severity("GRANT ALL PRIVILEGES ON `shop`.* TO `consign`@`%`"), Severity::Fine);
    }
}
