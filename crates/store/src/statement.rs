//! Renders the SQL templates for a database and for a table's actual names and columns.
//!
//! ```text
//! "status", 'NEW'                   a standard name or status, which the config may map to another
//! :token                            a named parameter
//! IN (:ids)                         a list of any length, which is one parameter
//! @now, @after(@now, :lease)        a macro, which each database spells in its own way (`sql/macros.sql`)
//! @verbatim(0)                      SQL from the config, in which nothing is replaced
//! -- ? sent_at: , "sent_at" = @now  a line for tables that have the column, or if a `Flag` of that name is set
//! -- ? !sent_at: …                  a line for tables that lack it
//! "payload" JSON, -- ? !longblob    the same, with the condition last
//! -- * comparison: , "comparison"   a line for each name of a list
//! -- @row … -- @end                 lines for each item of the lists that they use, joined by commas
//! -- @row UNION ALL … -- @end       the same, joined by these words
//! ```
//!
//! Names and statuses are replaced token by token in one pass. Other strings are never changed, and a
//! substituted name is never replaced again. `consign sql` prints the results, except where a header line
//! `-- Needs: name` names a table, an outbox column or the `order_index` that does not exist. `source_table`
//! stands for the application's own outbox table.
//!
//! Rendering has two stages. [`Rendering`] first resolves all that is fixed for a table: names, macros and
//! optional lines. The result is a `ParsedTemplate`. `driver/query.rs` then fills in the placeholders for each call, when
//! the lengths of the lists are known.

use std::collections::{BTreeMap, BTreeSet};

use crate::flag::Flag;
use crate::statement::macros::Macros;
use crate::table::mapping::{Identifier, Names, OutboxMapping, STATUSES};

pub(crate) mod macros;
pub(crate) mod packet;

/// Maximum length of an `IN` list in a database without arrays, which limits its prepared statements.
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
    pub(crate) macros: Option<&'a Macros>,
    names: Option<&'a Names>,
    /// The columns and flags for which `-- ?` conditions hold.
    present: Option<&'a BTreeSet<String>>,
    /// The names for each `-- *` list.
    lists: BTreeMap<&'a str, Vec<&'a Identifier>>,
    rows: usize,
    placeholders: usize,
}

/// A parsed template that lacks only its parameters, so that it can be sized many times.
#[derive(Debug, Default)]
pub(crate) struct ParsedTemplate(pub(crate) Vec<TemplatePart>);

#[derive(Debug)]
pub(crate) enum TemplatePart {
    Sql(String),
    /// `:name`.
    Value(String),
    /// `IN (:name)`. The name is empty for `IN (?)`.
    List(String),
    /// The lines between `-- @row` and `-- @end`, which are repeated with `joiner` between them.
    Row {
        section: ParsedTemplate,
        joiner: String,
    },
}

impl ParsedTemplate {
    /// Returns the statement with `rows` rows, and `placeholders` placeholders in each `IN (?)`.
    pub(crate) fn sized(&self, rows: usize, placeholders: usize) -> String {
        let part = |part: &TemplatePart| match part {
            TemplatePart::Sql(sql) => sql.clone(),
            TemplatePart::Value(name) => format!(":{name}"),
            TemplatePart::List(name) if name.is_empty() => {
                format!("IN ({})", repeat_joined("?", ", ", placeholders))
            }
            TemplatePart::List(name) => format!("IN (:{name})"),
            TemplatePart::Row { section, joiner } => {
                repeat_joined(&section.sized(rows, placeholders), joiner, rows)
            }
        };
        self.0.iter().map(part).collect()
    }

    /// Returns the last run of plain SQL, for appending.
    fn sql(&mut self) -> &mut String {
        if !matches!(self.0.last(), Some(TemplatePart::Sql(_))) {
            self.0.push(TemplatePart::Sql(String::new()));
        }
        let Some(TemplatePart::Sql(sql)) = self.0.last_mut() else { unreachable!("the last part is SQL") };
        sql
    }
}

/// Splits `text` after its leading name, which may be empty.
fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find(|next| !matches!(next, 'a'..='z' | '0'..='9' | '_')).unwrap_or(text.len()))
}

fn repeat_joined(item: &str, joiner: &str, times: usize) -> String {
    let mut all = [item, joiner].concat().repeat(times);
    all.truncate(all.len().saturating_sub(joiner.len()));
    all
}

impl<'a> Rendering<'a> {
    /// Creates options that rename nothing. `quote` is the character that quotes identifiers.
    pub fn new(quote: char) -> Self {
        Self {
            quote,
            macros: None,
            names: None,
            present: None,
            lists: BTreeMap::new(),
            rows: 1,
            placeholders: 1,
        }
    }

    /// Expands `macros`, and accepts `"` as the quote of identifiers in every dialect.
    pub(crate) const fn macros(mut self, macros: &'a Macros) -> Self {
        self.macros = Some(macros);
        self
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
        let sql = self.draft(text).sized(self.rows, self.placeholders);
        sql.trim_end().trim_end_matches(';').to_owned()
    }

    /// Renders everything except the list lengths.
    pub(crate) fn draft(&self, text: &str) -> ParsedTemplate {
        let mut out = ParsedTemplate::default();
        self.render_lines(text, None, &mut out);
        let end = out.sql();
        end.truncate(end.trim_end().trim_end_matches(';').len());
        out
    }

    /// Renders `text` into `out`. Here and below, `item` is set within a `-- *` line: it has the list's name
    /// and the current name from that list.
    fn render_lines(&self, text: &str, item: Option<(&str, &Identifier)>, out: &mut ParsedTemplate) {
        // The row section that is open, and its joiner.
        let mut row: Option<(ParsedTemplate, String)> = None;
        for line in text.lines() {
            let trimmed = line.trim();
            if let Some(joiner) = trimmed.strip_prefix("-- @row") {
                row = Some((
                    ParsedTemplate::default(),
                    if joiner.is_empty() { ",".into() } else { format!("{joiner} ") },
                ));
            } else if trimmed == "-- @end" {
                let (section, joiner) = row.take().unwrap_or_default();
                // Skip a row section whose lines are all excluded by their conditions.
                if !section.0.is_empty() {
                    out.0.push(TemplatePart::Row { section, joiner });
                }
            } else {
                self.render_line(line, item, row.as_mut().map_or(&mut *out, |(section, _)| section));
            }
        }
    }

    /// Renders one line as its directive says: not at all, once, or once for each name of a list.
    fn render_line(&self, line: &str, item: Option<(&str, &Identifier)>, out: &mut ParsedTemplate) {
        let trimmed = line.trim_start();
        if let Some((condition, rest)) = directive(trimmed, "-- ?") {
            if self.condition_holds(condition) {
                self.render_tokens(rest, item, out);
            }
        } else if let Some((list, rest)) = directive(trimmed, "-- *") {
            for item in self.lists.get(list).into_iter().flatten() {
                self.render_tokens(rest, Some((list, item)), out);
            }
        } else if trimmed.starts_with("--") || trimmed.is_empty() {
            // An ordinary comment or an empty line.
        } else if let Some((line, condition)) = line.rsplit_once("-- ? ") {
            if self.condition_holds(condition.trim()) {
                self.render_tokens(line, item, out);
            }
        } else {
            self.render_tokens(line, item, out);
        }
    }

    /// Returns whether every term of the condition holds.
    pub(crate) fn condition_holds(&self, condition: &str) -> bool {
        let has = |name: &str| {
            self.present.is_some_and(|present| present.contains(name))
                || self
                    .names
                    .is_some_and(|names| name == Flag::RECEIVER.name() && names.fragment(name).is_some())
        };
        condition
            .split_whitespace()
            .all(|term| term.strip_prefix('!').map_or_else(|| has(term), |name| !has(name)))
    }

    /// Copies one line up to its `--` comment, and replaces parameters, macros, names and statuses. No
    /// string, comment or macro call in a template spans lines.
    fn render_tokens(&self, line: &str, item: Option<(&str, &Identifier)>, out: &mut ParsedTemplate) {
        let is_quote = |next: char| next == self.quote || next == '"' && self.macros.is_some();
        let mut rest = line;
        while let Some(next) = rest.chars().next().filter(|_| !rest.starts_with("--")) {
            if let Some(after) = self.render_parameter_or_macro(rest, item, out) {
                rest = after;
                continue;
            }

            // Measure the next token. A quoted text, a block comment, `::` and `@@` are taken whole, so that
            // nothing in them is read as a parameter or macro. An optimizer hint (`/*+`) may contain names,
            // so it is scanned.
            let length = if is_quote(next) || next == '\'' {
                1 + rest[1..].find(next).map_or(rest.len() - 1, |at| at + 1)
            } else if rest.starts_with("/*") && (self.macros.is_none() || !rest.starts_with("/*+")) {
                rest.find("*/").map_or(rest.len(), |at| at + 2)
            } else if rest.starts_with("::") || rest.starts_with("@@") {
                2
            } else {
                // Copy up to the next character that can start another kind of token.
                let begins = |next: &u8| {
                    matches!(next, b'\'' | b'-' | b'/' | b'I' | b':' | b'@') || is_quote(char::from(*next))
                };
                rest.as_bytes()[1..].iter().position(begins).map_or(rest.len(), |at| at + 1)
            };

            let (token, after) = rest.split_at(length);
            rest = after;
            if is_quote(next) {
                self.render_identifier(token.trim_matches(next), item, out.sql());
            } else if next == '\'' {
                self.render_string(token, out.sql());
            } else {
                out.sql().push_str(token);
            }
        }
        out.sql().push('\n');
    }

    /// Copies the parameter or macro at the start of `text`, if there is one, and returns the rest.
    fn render_parameter_or_macro<'t>(
        &self,
        text: &'t str,
        item: Option<(&str, &Identifier)>,
        out: &mut ParsedTemplate,
    ) -> Option<&'t str> {
        if let Some((number, rest)) = text.strip_prefix("@verbatim(").and_then(|call| call.split_once(')')) {
            out.sql().push_str(self.names?.verbatim(number.parse().ok()?)?);
            return Some(rest);
        }

        if let Some((body, rest)) = self.expand(text) {
            let before = (out.sql().len(), out.0.len());
            self.render_lines(&body, item, out);
            if (out.sql().len(), out.0.len()) != before {
                // Remove the body's last line break, because the line of the call continues.
                out.sql().pop();
            }
            return Some(rest);
        }

        let (part, rest) = if let Some(rest) = text.strip_prefix("IN (?)") {
            (TemplatePart::List(String::new()), rest)
        } else if let Some((name, rest)) = text.strip_prefix("IN (:").map(split_name) {
            (TemplatePart::List(name.into()), rest.strip_prefix(')')?)
        } else {
            let (name, rest) = text.strip_prefix(':').map(split_name).filter(|(name, _)| !name.is_empty())?;
            // In the line of a `-- *` list, each name has its own parameter.
            let own = item.filter(|(list, _)| *list == name).map(|(_, item)| format!("{name}.{item}"));
            (TemplatePart::Value(own.unwrap_or_else(|| name.into())), rest)
        };
        out.0.push(part);
        Some(rest)
    }

    /// Expands the macro at the start of `text`, or the outbox's name if `names` replaces that table with a
    /// subquery. Returns the replacement and the rest of the text.
    fn expand<'t>(&self, text: &'t str) -> Option<(String, &'t str)> {
        let fragment = |name| self.names?.fragment(name).map(str::to_owned);
        if let Some(rest) = text.strip_prefix("\"outbox_event\"") {
            return Some((fragment(OutboxMapping::TABLE)?, rest));
        }
        let call = text.strip_prefix('@')?;
        let (name, rest) = split_name(call);
        let Some(body) = fragment(name) else { return self.macros?.expand(call) };
        match rest.strip_prefix('(').and_then(|argument| argument.split_once(')')) {
            Some((row, rest)) if name == Flag::RECEIVER.name() => Some((body.replace("{row}", row), rest)),
            Some(_) | None => Some((body, rest)),
        }
    }

    /// Appends the actual name for the standard name `name`, in the dialect's quotes.
    fn render_identifier(&self, name: &str, item: Option<(&str, &Identifier)>, out: &mut String) {
        let replaced = item
            .and_then(|(list, item)| (list == name).then_some(item))
            .or_else(|| self.names.and_then(|names| names.get(name)));
        match replaced {
            Some(identifier) => out.push_str(&identifier.quoted(self.quote)),
            None => out.extend([self.quote].into_iter().chain(name.chars()).chain([self.quote])),
        }
    }

    /// Replaces a standard status literal with its configured value, which cannot contain quotes.
    fn render_string(&self, token: &str, out: &mut String) {
        let text = token.trim_matches('\'');
        match self.names {
            Some(names) if STATUSES.contains(&text) => {
                out.extend(["'", names.statuses().word(text), "'"]);
            }
            _ => out.push_str(token),
        }
    }
}

/// Splits a line such as `-- ? sent_at: SQL` into the text between `mark` and the colon, and the SQL.
fn directive<'l>(line: &'l str, mark: &str) -> Option<(&'l str, &'l str)> {
    let (name, rest) = line.strip_prefix(mark)?.split_once(':')?;
    Some((name.trim(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::mapping::{OutboxMapping, Statuses};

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
        let a = Identifier::column("a").unwrap();
        let b = Identifier::column("b").unwrap();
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
    fn macros_nest_and_may_have_conditional_lines() {
        let macros = Macros::parse([
            "\n-- @define now\nnow()\n-- @define pair(a, b)\nf({a}, {b}\n-- ? extra: , 1\n)\n-- @define hint(a)\n",
            "\n-- @define now\nNOW(6)\n",
        ]);

        let sql =
            Rendering::new('`').macros(&macros).render("@hint(x)@pair(g(\"a\", ','), @now, :b) @@c d::text");

        assert_eq!(one_line(&sql), "f(g(`a`, ','), NOW(6), :b ) @@c d::text");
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
