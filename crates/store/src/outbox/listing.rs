//! Lists the statements as a database receives them, for `consign sql` and for tests of their plans.
//!
//! The SQL files are templates. They use default names, macros such as `@now`, and optional lines that are
//! marked with `-- ? CONDITION`. This module renders each file for the tables that exist in one database.
//! `outbox/source/listing.rs` renders the statements on a source table.

use std::collections::{BTreeMap, BTreeSet};

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use serde::Serialize;

use crate::driver::dialect::Dialect;
use crate::driver::{Backend, catalog};
use crate::flag::{Flag, enabled_flags};
use crate::outbox::Outbox;
use crate::sql;
use crate::statement::{ParsedTemplate, Rendering, TemplatePart};
use crate::table::mapping::{MarkerMapping, OutboxMapping, own_names};

/// A statement for one database and its tables. Each list has one item.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Statement {
    /// The header of the SQL file, as comment lines: purpose, locks, index and guards.
    pub comment: String,
    /// The text, with the database's own placeholders.
    pub sql: String,
    /// The name of each placeholder, in order. Catalog queries have unnamed placeholders.
    pub parameters: Vec<String>,
    /// The options of the SQL file that are off, such as filters and columns that the table lacks.
    pub options: BTreeSet<String>,
}

impl<D: Backend> Outbox<D> {
    /// Returns the queries and changes that consign may run in this outbox's database, by name, with `options`
    /// turned on. Leaves out DDL, and statements that need a missing table. Names and texts are not stable.
    pub async fn statements(
        &self,
        markers: &MarkerMapping,
        options: &[&str],
    ) -> Result<BTreeMap<&'static str, Statement>, StoreError> {
        let configured_names = [self.mapping().names().clone(), markers.names().clone()];
        // Read the definition of each table that consign can create. A missing table has `None`.
        let tables = self.store().read(|session| {
            async move {
                let mut tables = BTreeMap::new();
                for table in sql::ALL.iter().filter_map(|file| file.0.strip_prefix("create_")) {
                    let names = configured_names.iter().find(|names| names.get(table).is_some()).cloned();
                    let names = names.unwrap_or_else(|| own_names(table, &[]));
                    tables.insert(
                        table,
                        catalog::shape(session, table, &names).await?.map(|shape| (names, shape)),
                    );
                }
                Ok(tables)
            }
            .boxed()
        });
        let tables = tables.await?;

        let dialect = self.dialect();
        let prepared =
            if tables[OutboxMapping::TABLE].is_some() { Some(self.prepared().await?) } else { None };
        // Tests the name in a file's `-- Needs:` header, which is a table, an outbox column or `order_index`.
        let exists = |name: &str| {
            tables.get(name).is_some_and(Option::is_some)
                || prepared.as_ref().is_some_and(|prepared| {
                    prepared.shape.others.contains_key(name)
                        || name == "order_index" && prepared.order_index.keeps_order()
                })
        };

        // Renders one file. Returns `None` for DDL, and if the statement needs a table or column that is
        // missing.
        let statement = |file| {
            let template = dialect.template(file);
            let default_sql = dialect.rendering().render(template);
            let words = default_sql.split(|next: char| !next.is_alphanumeric() && next != '_');
            let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
            words.first().filter(|verb| ["SELECT", "INSERT", "UPDATE", "DELETE", "WITH"].contains(verb))?;
            let needed = template.lines().find_map(|line| line.strip_prefix("-- Needs: "));
            if words.contains(&"DROP")
                || Statement::needs_source_table(template)
                || needed.is_some_and(|name| !exists(name))
            {
                return None;
            }

            // Turn on the requested options, and those that follow from the columns of the statement's
            // tables.
            let mut present: BTreeSet<String> = options.iter().map(|&option| option.into()).collect();
            present.extend(enabled_flags([(Flag::IN_SEQUENCE, needed == Some("order_index"))]));

            let mut rendering = dialect.rendering();
            for (&table, found) in tables.iter().filter(|(table, _)| words.contains(table)) {
                let (names, shape) = found.as_ref()?;
                if table == OutboxMapping::TABLE {
                    present.extend(enabled_flags(prepared.as_ref()?.table_flags()));
                }
                if [OutboxMapping::TABLE, MarkerMapping::TABLE].contains(&table) {
                    present.extend(shape.present());
                    rendering = rendering.names(names);
                }
            }
            Some(Statement::new(dialect, template, &rendering.present(&present)))
        };

        // The statements on an application's table are only patterns, which `reconcile` completes.
        let patterns = [sql::ROW_WALK, sql::ROW_LOOKUP];
        let files =
            sql::ALL.iter().filter(|&&file| !file.0.ends_with(sql::MACROS.0) && !patterns.contains(&file));
        Ok(files.filter_map(|&file| Some((file.0, statement(file)?))).collect())
    }
}

impl Statement {
    /// Returns whether the template is that of a statement on a source table.
    pub(crate) fn needs_source_table(template: &str) -> bool {
        template.lines().any(|line| line == "-- Needs: source_table")
    }

    pub(crate) fn new(dialect: Dialect, template: &str, rendering: &Rendering<'_>) -> Self {
        let comment = template.split_inclusive('\n').take_while(|line| is_comment(line)).collect();
        let mut statement = Self { comment, ..Self::default() };
        statement.append(dialect, &rendering.draft(template));
        statement.find_options(template, rendering);
        statement
    }

    /// Collects the options that are off, from the template's conditions and those of the macros that it
    /// uses.
    fn find_options(&mut self, template: &str, rendering: &Rendering<'_>) {
        for line in template.lines().filter(|line| !is_comment(line)) {
            let condition = line.split_once("-- ? ").and_then(|(_, rest)| rest.split(':').next());
            let options = condition.unwrap_or_default().split([' ', '!']);
            self.options
                .extend(options.filter(|option| !rendering.condition_holds(option)).map(str::to_owned));
            for (body, _) in
                line.match_indices('@').filter_map(|(at, _)| rendering.macros?.expand(&line[at + 1..]))
            {
                self.find_options(&body, rendering);
            }
        }
    }

    /// Appends the rendered parts to `sql`, and the name of each placeholder to `parameters`.
    fn append(&mut self, dialect: Dialect, draft: &ParsedTemplate) {
        for part in &draft.0 {
            let mut add_placeholder = |name: &String| {
                self.parameters.push(name.clone());
                (dialect.placeholder)(self.parameters.len())
            };
            match part {
                TemplatePart::Sql(sql) => self.sql += sql,
                TemplatePart::Value(name) => self.sql += &add_placeholder(name),
                TemplatePart::List(name) => {
                    self.sql.extend([
                        if dialect.arrays { "= ANY (" } else { "IN (" },
                        &add_placeholder(name),
                        ")",
                    ]);
                }
                TemplatePart::Row { section, .. } => self.append(dialect, section),
            }
        }
    }
}

/// Returns whether the line is an ordinary comment, and not a template directive.
fn is_comment(line: &str) -> bool {
    line.starts_with("--") && !["-- ? ", "-- * ", "-- @row"].iter().any(|mark| line.starts_with(mark))
}
