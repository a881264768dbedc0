//! Statements rendered for the dialect and the tables at hand.

use std::sync::Arc;

use sqlx::AssertSqlSafe;

use crate::dialect::Dialect;
use crate::introspection::TableShape;
use crate::mapping::Names;
use crate::packet::ROWS_MAX;
use crate::sql::File;
use crate::statement::{LIST_MAX, Rendering, bucket};

/// One rendered statement, shared by all connections.
#[derive(Clone, Debug)]
pub(crate) struct Text {
    dialect: Dialect,
    sql: Arc<str>,
}

impl Text {
    /// Renders `file` of a table of consign's own, or of none.
    pub(crate) fn own(dialect: Dialect, file: File) -> Self {
        Self::rendered(dialect, &dialect.rendering(), file)
    }

    /// The same with the optional lines of these words.
    pub(crate) fn own_where<'w>(
        dialect: Dialect,
        file: File,
        words: impl IntoIterator<Item = (&'w str, bool)>,
    ) -> Self {
        Self::with_words(dialect, file, &Names::new(), &TableShape::default(), words)
    }

    /// Renders `file` for the names and columns at hand.
    pub(crate) fn new(dialect: Dialect, file: File, names: &Names, shape: &TableShape) -> Self {
        Self::with_words(dialect, file, names, shape, [])
    }

    /// The same with the optional lines of these words.
    pub(crate) fn with_words<'w>(
        dialect: Dialect,
        file: File,
        names: &Names,
        shape: &TableShape,
        words: impl IntoIterator<Item = (&'w str, bool)>,
    ) -> Self {
        let mut present = shape.present();
        present.extend(taken(words));
        Self::rendered(dialect, &dialect.rendering().names(names).present(&present), file)
    }

    /// Renders `file` as `rendering` has it.
    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        Self::written(dialect, rendering.render(dialect.wording(file)))
    }

    /// A statement that was put together elsewhere: from files and identifiers of this crate, or from what a config or a
    /// handler's code says. Nothing of a payload is in it.
    pub(crate) fn written(dialect: Dialect, sql: impl Into<Arc<str>>) -> Self {
        Self { dialect, sql: sql.into() }
    }

    pub(crate) const fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// For sqlx: the text holds a file of this crate, validated identifiers and placeholders, nothing else.
    pub(crate) fn sql(&self) -> AssertSqlSafe<Arc<str>> {
        AssertSqlSafe(Arc::clone(&self.sql))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.sql
    }
}

/// One statement with a list, rendered once for each size of the list: servers keep each prepared text, and have room for
/// some thousands.
#[derive(Clone, Debug)]
pub(crate) struct ListText(Vec<Text>);

impl ListText {
    /// Renders `file` for every bucket up to [`LIST_MAX`].
    pub(crate) fn new(dialect: Dialect, file: File, names: &Names, shape: &TableShape) -> Self {
        Self::with_words(dialect, file, names, shape, [])
    }

    /// The same with the optional lines of these words.
    pub(crate) fn with_words<'w>(
        dialect: Dialect,
        file: File,
        names: &Names,
        shape: &TableShape,
        words: impl IntoIterator<Item = (&'w str, bool)>,
    ) -> Self {
        let mut present = shape.present();
        present.extend(taken(words));
        Self::rendered(dialect, &dialect.rendering().names(names).present(&present), file)
    }

    /// The same as `rendering` has it.
    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        let draft = rendering.draft(dialect.wording(file));
        let text = |size| Text::written(dialect, draft.sized(size, size));
        Self(powers(LIST_MAX).map(text).collect())
    }

    /// The text for a list of `length`, at most [`LIST_MAX`].
    pub(crate) fn sized(&self, length: usize) -> &Text {
        &self.0[bucket(length).ilog2() as usize]
    }
}

/// One INSERT of many rows, rendered once for each number of rows that `packet::rows` gives.
#[derive(Clone, Debug)]
pub(crate) struct RowsText(Vec<Text>);

impl RowsText {
    /// Renders `file` as `rendering` has it.
    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        let draft = rendering.draft(dialect.wording(file));
        let text = |size| Text::written(dialect, draft.sized(size, 1));
        Self(powers(ROWS_MAX).map(text).collect())
    }

    /// The text for this many rows, a power of two up to [`ROWS_MAX`].
    pub(crate) fn sized(&self, rows: usize) -> &Text {
        &self.0[rows.ilog2() as usize]
    }
}

/// The words whose lines are taken.
pub(crate) fn taken<'w>(words: impl IntoIterator<Item = (&'w str, bool)>) -> impl Iterator<Item = String> {
    words.into_iter().filter(|(_, taken)| *taken).map(|(word, _)| word.to_owned())
}

fn powers(max: usize) -> impl Iterator<Item = usize> {
    (0..=max.ilog2()).map(|power| 1_usize << power)
}
