//! Parses the privileges of the session's account from `SHOW GRANTS`.

use consign_core::finding::Finding;
use sqlx::{MySqlConnection, Row, raw_sql};

use crate::table::mapping::Identifier;

const SESSION_RIGHTS: &str = include_str!("sql/session_rights.sql");

const SESSION_SCHEMA: &str = "SELECT COALESCE(CAST(DATABASE() AS CHAR), '')";

#[derive(Debug)]
pub(crate) struct Privileges {
    /// The session's database.
    schema: String,
    grants: Vec<Grant>,
}

/// One line of `SHOW GRANTS`.
#[derive(Debug, PartialEq, Eq)]
struct Grant {
    /// Whether the line is a partial revoke, which only MySQL has.
    revoked: bool,
    rights: String,
    schema: String,
    table: String,
}

impl Privileges {
    pub(crate) async fn read(connection: &mut MySqlConnection) -> Result<Self, sqlx::Error> {
        let lines = raw_sql(SESSION_RIGHTS).fetch_all(&mut *connection).await?;
        let lines: Result<Vec<String>, _> = lines.iter().map(|line| line.try_get_unchecked(0)).collect();
        let schema = raw_sql(SESSION_SCHEMA).fetch_one(connection).await?.try_get_unchecked(0)?;
        Ok(Self::parse(schema, &lines?))
    }

    fn parse(schema: String, lines: &[impl AsRef<str>]) -> Self {
        Self { schema, grants: lines.iter().filter_map(|line| Grant::parse(line.as_ref())).collect() }
    }

    /// Returns whether the account can see a table's triggers, which needs the TRIGGER privilege.
    pub(crate) fn show_triggers(&self, table: &Identifier) -> bool {
        let schema = table.schema().unwrap_or(&self.schema);
        let about = |revoked| {
            let mut grants = self.grants.iter().filter(|grant| grant.revoked == revoked);
            grants.any(|grant| grant.covers(schema, table.local()) && grant.has("TRIGGER"))
        };
        about(false) && !about(true)
    }

    /// Reports an account that cannot see triggers, which disables the batching of handler statements.
    pub(super) fn trigger_finding(&self) -> Option<Finding> {
        let sees = |grant: &Grant| !grant.revoked && grant.covers_some(&self.schema) && grant.has("TRIGGER");
        (!self.grants.iter().any(sees)).then(|| {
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
        let wide: Vec<&str> =
            self.grants.iter().filter(|grant| grant.is_wide()).map(|grant| grant.rights.as_str()).collect();
        if wide.is_empty() {
            return Finding::fine("account-rights", "account", "the account has no global privileges");
        }
        let all = wide.join(", ");
        let shown = if all.len() > SHOWN { format!("{}...", &all[..SHOWN]) } else { all };
        Finding::warning(
            "account-rights",
            "account",
            format!("the account has global privileges: {shown}"),
            "use an account with only the privileges that consign needs; docs/reference/privileges.md lists \
             them",
        )
    }
}

/// Maximum length of the privilege list in a finding. Privilege names are ASCII, so slicing by bytes is safe.
const SHOWN: usize = 60;

impl Grant {
    /// Parses a GRANT or REVOKE line. Role and column grants do not count as table privileges.
    fn parse(line: &str) -> Option<Self> {
        let (verb, rest) = line.split_once(' ')?;
        let (rights, rest) = rest.split_once(" ON ")?;
        let (schema, rest) = name(rest)?;
        let (table, _) = name(rest.strip_prefix('.')?)?;
        Some(Self { revoked: verb == "REVOKE", rights: rights.to_owned(), schema, table })
    }

    fn has(&self, right: &str) -> bool {
        self.rights.split(',').any(|word| [right, "ALL PRIVILEGES"].contains(&word.trim()))
    }

    fn is_wide(&self) -> bool {
        !self.revoked && self.schema == "*" && self.rights != "USAGE"
    }

    fn covers_some(&self, schema: &str) -> bool {
        self.schema == "*" || is_like(&self.schema, schema)
    }

    fn covers(&self, schema: &str, table: &str) -> bool {
        self.covers_some(schema) && (self.table == "*" || self.table == table)
    }
}

/// Splits a leading `*` or quoted name from the rest of the text.
fn name(text: &str) -> Option<(String, &str)> {
    if let Some(rest) = text.strip_prefix('*') {
        return Some(("*".into(), rest));
    }
    let quoted = text.strip_prefix('`')?;
    let mut name = String::new();
    let mut characters = quoted.char_indices().peekable();
    while let Some((at, character)) = characters.next() {
        if character != '`' {
            name.push(character);
        } else if characters.next_if(|(_, next)| *next == '`').is_some() {
            name.push('`');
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
    let behind = |wanted: Option<char>| {
        let next = name.chars().next()?;
        wanted.is_none_or(|wanted| wanted == next).then(|| &name[next.len_utf8()..])
    };
    match first {
        '%' => is_like(rest, name) || behind(None).is_some_and(|name| is_like(pattern, name)),
        '_' => behind(None).is_some_and(|name| is_like(rest, name)),
        '\\' if rest.starts_with(['_', '%']) => {
            let literal = rest.chars().next();
            behind(literal).is_some_and(|name| is_like(&rest[1..], name))
        }
        _ => behind(Some(first)).is_some_and(|name| is_like(rest, name)),
    }
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;

    fn shows(lines: &[&str]) -> bool {
        Privileges::parse("shop_1".into(), lines)
            .show_triggers(&Identifier::table("account").expect("a name"))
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
            assert!(shows(&[line]), "{line}");
        }
        for line in [
            "GRANT USAGE ON *.* TO `consign`@`%`",
            "GRANT SELECT, UPDATE ON `shop_1`.* TO `consign`@`%`",
            r"GRANT TRIGGER ON `shop\_2`.* TO `consign`@`%`",
            "GRANT TRIGGER ON `shop_1`.`other` TO `consign`@`%`",
            "GRANT `TRIGGER`@`%` TO `consign`@`%`",
        ] {
            assert!(!shows(&[line]), "{line}");
        }
        let all = "GRANT SELECT, TRIGGER ON *.* TO `consign`@`%`";
        assert!(!shows(&[all, "REVOKE TRIGGER ON `shop_1`.* FROM `consign`@`%`"]));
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
