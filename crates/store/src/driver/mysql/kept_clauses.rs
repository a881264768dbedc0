//! Turns a row of `information_schema.COLUMNS` back into the SQL that a MODIFY of the column must repeat.
//!
//! MariaDB reports defaults and expressions as SQL. MySQL reports a literal without its quotes. It marks an
//! expression with `DEFAULT_GENERATED`, omits its parentheses, and escapes it like the content of a string.

use crate::driver::catalog::KeptClauses;

/// The catalog's values for one column.
#[derive(Default)]
pub(super) struct CatalogColumn {
    pub(super) is_mariadb: bool,
    pub(super) data_type: String,
    pub(super) default: Option<String>,
    pub(super) extra: String,
    pub(super) comment: String,
    pub(super) generation: String,
}

impl CatalogColumn {
    pub(super) fn kept_clauses(&self) -> KeptClauses {
        let storage = if self.extra.contains("VIRTUAL") { "VIRTUAL" } else { "STORED" };
        let generated = (!self.generation.is_empty())
            .then(|| format!(" GENERATED ALWAYS AS {} {storage}", self.expression(&self.generation)));
        let invisible = self.extra.contains("INVISIBLE").then(|| " INVISIBLE".to_owned());
        let comment = (!self.comment.is_empty()).then(|| format!(" COMMENT {}", literal(&self.comment)));
        KeptClauses {
            generated,
            default: self.default_sql(),
            attributes: invisible.into_iter().chain(comment).collect(),
        }
    }

    fn default_sql(&self) -> Option<String> {
        let text = self.default.as_deref()?;
        if self.is_mariadb {
            return (text != "NULL").then(|| text.to_owned());
        }
        Some(match (self.data_type.as_str(), text.strip_prefix("0x")) {
            ("datetime" | "timestamp", _) if text.starts_with("CURRENT_TIMESTAMP") => text.to_owned(),
            _ if self.extra.contains("DEFAULT_GENERATED") => self.expression(text),
            ("binary" | "varbinary", Some(digits)) => format!("X'{digits}'"),
            ("bit", _) => text.to_owned(),
            _ => literal(text),
        })
    }

    /// Returns the expression in parentheses.
    fn expression(&self, text: &str) -> String {
        if self.is_mariadb {
            return format!("({text})");
        }
        let parts: Vec<String> = text.split(r"\\").map(|part| part.replace(r"\'", "'")).collect();
        format!("({})", parts.join(r"\"))
    }
}

/// Quotes text on one line, because `consign migrate --print` shows fixes in SQL comments.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''").replace('\n', r"\n").replace('\r', r"\r"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_of_both_servers_become_sql() {
        for (is_mariadb, data_type, default, extra, sql) in [
            (false, "char", "uuid()", "DEFAULT_GENERATED INVISIBLE", Some("(uuid())")),
            (false, "char", "uuid()", "", Some("'uuid()'")),
            (false, "text", r"_utf8mb4\'a\\\'b\'", "DEFAULT_GENERATED", Some(r"(_utf8mb4'a\'b')")),
            (false, "char", "a'\\\n", "", Some(r"'a''\\\n'")),
            (false, "char", "NULL", "", Some("'NULL'")),
            (false, "varbinary", "0x4E4557", "", Some("X'4E4557'")),
            (false, "datetime", "CURRENT_TIMESTAMP", "DEFAULT_GENERATED", Some("CURRENT_TIMESTAMP")),
            (true, "char", "uuid()", "", Some("uuid()")),
            (true, "char", "'a''b'", "", Some("'a''b'")),
            (true, "char", "NULL", "", None),
        ] {
            let column = CatalogColumn {
                is_mariadb,
                data_type: data_type.into(),
                default: Some(default.into()),
                extra: extra.into(),
                ..CatalogColumn::default()
            };

            assert_eq!(column.kept_clauses().default.as_deref(), sql, "{default}");
        }
    }
}
