//! [`Sql`] is the stage between an SQL file and a query that can run.
//!
//! Its constructors render a file's template (see [`crate::statement`]) for one database. A statement on an
//! application's table also needs the configured [`Names`], and the [`TableShape`] that says which columns exist.
//! Pass the result to `query` in `driver/query.rs`, as often as needed, to bind values and run it.

use std::sync::Arc;

use crate::driver::dialect::Dialect;
use crate::flag::{Flag, enabled_flags};
use crate::sql::File;
use crate::statement::{ParsedTemplate, Rendering, TemplatePart};
use crate::table::introspection::TableShape;
use crate::table::mapping::Names;

/// A statement with its names, macros and optional lines resolved. Only its values and list lengths are
/// missing. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct Sql {
    dialect: Dialect,
    draft: Arc<ParsedTemplate>,
}

impl Sql {
    /// Renders a statement that needs no name mapping, such as one on consign's own tables.
    pub(crate) fn own(dialect: Dialect, file: File) -> Self {
        Self::rendered(dialect, &dialect.rendering(), file)
    }

    /// Like [`Self::own`], with template flags. Each flag comes with whether it is set.
    pub(crate) fn own_with_flags(
        dialect: Dialect,
        file: File,
        flags: impl IntoIterator<Item = (Flag, bool)>,
    ) -> Self {
        Self::with_flags(dialect, file, &Names::new(), &TableShape::default(), flags)
    }

    /// Renders `file` for a table's names and columns.
    pub(crate) fn new(dialect: Dialect, file: File, names: &Names, shape: &TableShape) -> Self {
        Self::with_flags(dialect, file, names, shape, [])
    }

    /// Like [`Self::new`], with template flags, which turn the file's `-- ? flag:` lines on or off.
    pub(crate) fn with_flags(
        dialect: Dialect,
        file: File,
        names: &Names,
        shape: &TableShape,
        flags: impl IntoIterator<Item = (Flag, bool)>,
    ) -> Self {
        let mut present = shape.present();
        present.extend(enabled_flags(flags));
        Self::rendered(dialect, &dialect.rendering().names(names).present(&present), file)
    }

    /// Renders `file` with options that the caller has prepared.
    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        Self { dialect, draft: Arc::new(rendering.draft(dialect.template(file))) }
    }

    /// Wraps SQL built from this crate's templates and validated identifiers, or taken from a config or
    /// handler. Its parameters are `?`. It must not contain payload data.
    pub(crate) fn written(dialect: Dialect, sql: impl Into<String>) -> Self {
        Self { dialect, draft: Arc::new(ParsedTemplate(vec![TemplatePart::Sql(sql.into())])) }
    }

    pub(crate) const fn dialect(&self) -> Dialect {
        self.dialect
    }

    pub(crate) fn draft(&self) -> &ParsedTemplate {
        &self.draft
    }

    /// Returns the SQL with named parameters, and with one row in each repeated section.
    pub(crate) fn sql(&self) -> String {
        self.draft.sized(1, 1)
    }
}
