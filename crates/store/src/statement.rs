//! Renders the SQL templates for a table's actual names and columns.
//!
//! Every template runs unchanged in an SQL client against the standard tables, because its directives are
//! comments. A condition names a column or another *template flag*. MySQL needs a space after `--`.
//!
//! ```text
//! -- ? sent_at: , `sent_at` = NOW(6)    a line for tables that have the column sent_at
//! -- ? !sent_at: …                      a line for tables that lack it
//! `payload` JSON, -- ? !longblob        a conditional line that an SQL client also runs
//! -- * comparison: , `comparison`       a line for each name of a list
//! -- @row … -- @end                     lines for each row of a multi-row INSERT, joined by commas
//! -- @row UNION ALL … -- @end           the same, joined by these words
//! IN (?)                                as many placeholders as the list is long
//! ```
//!
//! Quoted identifiers and status literals such as `'NEW'` are replaced token by token in one pass. Other
//! strings and comments are never changed, and a substituted name is never replaced again.

use std::collections::{BTreeMap, BTreeSet};

use crate::mapping::{Identifier, Names, STATUSES};

/// Maximum length of an `IN` list, which keeps a list of ids below 12 KiB. A larger packet is delayed by
/// about 40 ms (measured: claims and settles of 500 rows took half as long in lists of 128 as in lists of
/// 512).
pub const LIST_MAX: usize = 128;

/// Splits `items` into lists of at most [`LIST_MAX`].
pub fn lists<T>(items: &[T]) -> std::slice::Chunks<'_, T> {
    items.chunks(LIST_MAX)
}

/// Returns the padded size of a list: the next power of two, which limits the prepared statements.
pub fn bucket(length: usize) -> usize {
    length.max(1).next_power_of_two()
}

/// Iterates over `items`, repeating the last one up to the padded size.
pub fn padded<T>(items: &[T]) -> impl Iterator<Item = &T> {
    let last = items.last();
    items.iter().chain(last.into_iter().cycle()).take(if items.is_empty() { 0 } else { bucket(items.len()) })
}

/// The options for rendering a template.
#[derive(Clone, Debug)]
pub struct Rendering<'a> {
    quote: char,
    names: Option<&'a Names>,
    present: Option<&'a BTreeSet<String>>,
    lists: BTreeMap<&'a str, Vec<&'a Identifier>>,
    rows: usize,
    placeholders: usize,
}

/// A parsed template that lacks only its list lengths, so that it can be sized many times.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    text: String,
    /// The repeated parts, each with its offset in `text`.
    repeats: Vec<(usize, Repeat)>,
}

#[derive(Debug)]
enum Repeat {
    Placeholder,
    Row { section: Draft, joiner: String },
}

impl Draft {
    /// Returns the statement with `rows` rows, and `placeholders` placeholders in each list.
    pub(crate) fn sized(&self, rows: usize, placeholders: usize) -> String {
        let mut out = self.filled(rows, placeholders);
        out.truncate(out.trim_end().trim_end_matches(';').len());
        out
    }

    fn filled(&self, rows: usize, placeholders: usize) -> String {
        let (mut out, mut from) = (String::new(), 0);
        for (at, repeat) in &self.repeats {
            out.push_str(&self.text[from..*at]);
            from = *at;
            out.push_str(&match repeat {
                Repeat::Placeholder => joined("?", ", ", placeholders),
                Repeat::Row { section, joiner } => joined(&section.filled(rows, placeholders), joiner, rows),
            });
        }
        out + &self.text[from..]
    }

    fn repeat(&mut self, repeat: Repeat) {
        self.repeats.push((self.text.len(), repeat));
    }
}

fn joined(item: &str, joiner: &str, times: usize) -> String {
    let mut all = [item, joiner].concat().repeat(times);
    all.truncate(all.len().saturating_sub(joiner.len()));
    all
}

impl<'a> Rendering<'a> {
    /// Creates options that rename nothing. `quote` is the character that quotes identifiers.
    pub fn new(quote: char) -> Self {
        Self { quote, names: None, present: None, lists: BTreeMap::new(), rows: 1, placeholders: 1 }
    }

    /// Replaces quoted standard names with the names in `names`.
    #[must_use]
    pub fn names(mut self, names: &'a Names) -> Self {
        self.names = Some(names);
        self
    }

    /// Sets the columns and template flags that conditions test for.
    #[must_use]
    pub fn present(mut self, present: &'a BTreeSet<String>) -> Self {
        self.present = Some(present);
        self
    }

    /// Repeats each `-- * list:` line for each of `items`.
    #[must_use]
    pub fn list(mut self, list: &'a str, items: Vec<&'a Identifier>) -> Self {
        self.lists.insert(list, items);
        self
    }

    /// Repeats the row section `rows` times.
    #[must_use]
    pub fn rows(mut self, rows: usize) -> Self {
        self.rows = rows;
        self
    }

    /// Gives every `IN (?)` this many placeholders.
    #[must_use]
    pub fn placeholders(mut self, placeholders: usize) -> Self {
        self.placeholders = placeholders;
        self
    }

    pub fn render(&self, text: &str) -> String {
        self.draft(text).sized(self.rows, self.placeholders)
    }

    /// Renders everything except the list lengths.
    pub(crate) fn draft(&self, text: &str) -> Draft {
        let mut out = Draft::default();
        let mut row: Option<(Draft, String)> = None;
        for line in text.lines() {
            let trimmed = line.trim();
            if let Some(joiner) = trimmed.strip_prefix("-- @row") {
                row = Some((
                    Draft::default(),
                    if joiner.is_empty() { ",".into() } else { format!("{joiner} ") },
                ));
            } else if trimmed == "-- @end" {
                let (section, joiner) = row.take().unwrap_or_default();
                // Skip a row section whose lines are all excluded by their conditions.
                if !section.text.is_empty() {
                    out.repeat(Repeat::Row { section, joiner });
                }
            } else {
                self.line(line, row.as_mut().map_or(&mut out, |(section, _)| section));
            }
        }
        out
    }

    fn line(&self, line: &str, out: &mut Draft) {
        let trimmed = line.trim_start();
        if let Some((condition, rest)) = directive(trimmed, "-- ?") {
            if self.holds(condition) {
                self.tokens(rest, None, out);
            }
        } else if let Some((list, rest)) = directive(trimmed, "-- *") {
            for item in self.lists.get(list).into_iter().flatten() {
                self.tokens(rest, Some((list, item)), out);
            }
        } else if trimmed.starts_with("--") || trimmed.is_empty() {
            // An ordinary comment or an empty line.
        } else if let Some((line, condition)) = line.rsplit_once("-- ? ") {
            if self.holds(condition.trim()) {
                self.tokens(line, None, out);
            }
        } else {
            self.tokens(line, None, out);
        }
    }

    /// Returns whether every term of the condition holds.
    fn holds(&self, condition: &str) -> bool {
        let has = |column: &str| self.present.is_some_and(|present| present.contains(column));
        condition
            .split_whitespace()
            .all(|word| word.strip_prefix('!').map_or_else(|| has(word), |column| !has(column)))
    }

    /// Copies one line, replacing quoted identifiers. No string or comment in a template spans lines.
    fn tokens(&self, line: &str, item: Option<(&str, &Identifier)>, out: &mut Draft) {
        let mut rest = line;
        while let Some(next) = rest.chars().next() {
            let length = if next == self.quote || next == '\'' {
                1 + rest[1..].find(next).map_or(rest.len() - 1, |at| at + 1)
            } else if rest.starts_with("--") {
                rest.len()
            } else if rest.starts_with("/*") {
                rest.find("*/").map_or(rest.len(), |at| at + 2)
            } else if rest.starts_with("IN (?)") {
                "IN (?)".len()
            } else {
                // Copy up to the next byte that can start one of the tokens above.
                let begins =
                    |&byte: &u8| matches!(byte, b'\'' | b'-' | b'/' | b'I') || char::from(byte) == self.quote;
                rest.as_bytes()[1..].iter().position(begins).map_or(rest.len(), |at| at + 1)
            };
            let (token, after) = rest.split_at(length);
            rest = after;
            if next == self.quote {
                self.identifier(token, item, &mut out.text);
            } else if next == '\'' {
                self.text(token, &mut out.text);
            } else if token == "IN (?)" {
                out.text.push_str("IN (");
                out.repeat(Repeat::Placeholder);
                out.text.push(')');
            } else if !token.starts_with("--") {
                out.text.push_str(token);
            }
        }
        out.text.push('\n');
    }

    fn identifier(&self, token: &str, item: Option<(&str, &Identifier)>, out: &mut String) {
        let name = token.trim_matches(self.quote);
        let replaced = item
            .and_then(|(list, item)| (list == name).then_some(item))
            .or_else(|| self.names.and_then(|names| names.get(name)));
        match replaced {
            Some(identifier) => out.push_str(&identifier.quoted(self.quote)),
            None => out.push_str(token),
        }
    }

    /// Replaces a standard status literal with its configured value, which cannot contain quotes.
    fn text(&self, token: &str, out: &mut String) {
        let text = token.trim_matches('\'');
        match self.names {
            Some(names) if STATUSES.contains(&text) => {
                out.extend(["'", names.statuses().word(text), "'"]);
            }
            _ => out.push_str(token),
        }
    }
}

fn directive<'l>(line: &'l str, mark: &str) -> Option<(&'l str, &'l str)> {
    let (name, rest) = line.strip_prefix(mark)?.split_once(':')?;
    Some((name.trim(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapping::{OutboxMapping, Statuses};

    fn one_line(text: &str) -> String {
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// `apache/madlib#452`: chained string replacement corrupts SQL when one name contains another.
    #[test]
    fn swapped_and_nested_names_are_each_replaced_once() {
        let mapping = OutboxMapping::new(Identifier::table("shop.status").unwrap())
            .with_column("status", Identifier::column("payload").unwrap())
            .and_then(|mapping| mapping.with_column("payload", Identifier::column("status").unwrap()))
            .unwrap();
        let rendering = Rendering::new('`').names(mapping.names());

        let sql = rendering
            .render("SELECT `payload`, '`payload`' FROM `outbox_event` WHERE `status` = 'status';\n");

        assert_eq!(
            one_line(&sql),
            "SELECT `status`, '`payload`' FROM `shop`.`status` WHERE `payload` = 'status'"
        );
    }

    #[test]
    fn statuses_become_the_columns_words_and_other_texts_stay() {
        let statuses = Statuses::new([("NEW", "SENT"), ("SENT", "it is done")]).unwrap();
        let mapping = OutboxMapping::default().with_statuses(statuses);

        let sql = Rendering::new('`').names(mapping.names()).render(
            "SET `status` = 'SENT', `last_outcome` = 'sent' WHERE `status` IN ('NEW', 'DEAD', 'NEWS')",
        );

        assert_eq!(
            one_line(&sql),
            "SET `status` = 'it is done', `last_outcome` = 'sent' WHERE `status` IN ('SENT', 'DEAD', 'NEWS')"
        );
    }

    #[test]
    fn optional_lines_follow_the_columns_there_are() {
        let present = BTreeSet::from(["sent_at".to_owned()]);
        let rendering = Rendering::new('`').present(&present);

        let sql = rendering.render(
            "-- a comment\nUPDATE `t` -- trailing\nSET a = 1\n-- ? sent_at: , `sent_at` = 2\n-- ? last_error: , x = 3\n-- ? !last_error: , y = 4\n",
        );

        assert_eq!(one_line(&sql), "UPDATE `t` SET a = 1 , `sent_at` = 2 , y = 4");
    }

    #[test]
    fn a_line_with_several_conditions_needs_them_all() {
        let present = BTreeSet::from(["whole".to_owned(), "headers".to_owned()]);
        let rendering = Rendering::new('`').present(&present);

        let sql = rendering.render(
            "SELECT a\n-- ? whole headers: , b\n-- ? whole !headers: , c\n-- ? whole json: , d\n, e -- ? !json headers\n",
        );

        assert_eq!(one_line(&sql), "SELECT a , b , e");
    }

    #[test]
    fn a_line_that_clients_run_can_have_a_condition() {
        let present = BTreeSet::from(["bytes".to_owned()]);
        let file = "CREATE TABLE t (\n    p JSON -- ? !bytes\n-- ? bytes: p BLOB\n);\n";

        let bytes = Rendering::new('`').present(&present).render(file);
        let json = Rendering::new('`').render(file);

        assert_eq!(
            (one_line(&bytes), one_line(&json)),
            ("CREATE TABLE t ( p BLOB )".into(), "CREATE TABLE t ( p JSON )".into())
        );
    }

    #[test]
    fn lists_rows_and_placeholders_are_repeated() {
        let (a, b) = (Identifier::column("a").unwrap(), Identifier::column("b").unwrap());
        let rendering = Rendering::new('`').list("comparison", vec![&a, &b]).rows(2).placeholders(3);

        let sql = rendering.render(
            "INSERT `t` (k\n-- * comparison: , `comparison`\n) VALUES\n-- @row\n(?\n-- * comparison: , ?\n)\n-- @end\nAND k IN (?)\n",
        );

        assert_eq!(
            one_line(&sql),
            "INSERT `t` (k , `a` , `b` ) VALUES (? , ? , ? ) ,(? , ? , ? ) AND k IN (?, ?, ?)"
        );
    }

    #[test]
    fn one_draft_gives_every_length_also_of_a_list_in_a_row() {
        let draft = Rendering::new('`').draft("SELECT 1\n-- @row OR\nk IN (?)\n-- @end\n;\n");

        assert_eq!(one_line(&draft.sized(2, 2)), "SELECT 1 k IN (?, ?) OR k IN (?, ?)");
        assert_eq!(one_line(&draft.sized(1, 1)), "SELECT 1 k IN (?)");
        assert_eq!(one_line(&draft.sized(0, 1)), "SELECT 1");
    }

    #[test]
    fn executable_comments_pass_unchanged() {
        let sql = Rendering::new('`').render("SELECT /*!80000 `payload` */ 1;\n");

        assert_eq!(sql, "SELECT /*!80000 `payload` */ 1");
    }

    /// `zio/zio-quill#1862`: lists of every length exhaust the server's prepared statements.
    #[test]
    fn lists_are_padded_to_powers_of_two() {
        assert_eq!((1..=LIST_MAX).map(bucket).collect::<BTreeSet<_>>().len(), 8);
        assert_eq!(padded(&[1, 2, 3]).copied().collect::<Vec<_>>(), [1, 2, 3, 3]);
        assert_eq!(padded::<u8>(&[]).count(), 0);
    }
}
