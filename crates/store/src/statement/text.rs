//! SQL statements rendered for a dialect and a table.

use std::sync::Arc;

use crate::driver::dialect::Dialect;
use crate::sql::File;
use crate::statement::packet::ROWS_MAX;
use crate::statement::{Draft, LIST_MAX, Part, Rendering, bucket};
use crate::table::introspection::TableShape;
use crate::table::mapping::Names;

#[derive(Clone, Debug)]
pub(crate) struct Text {
    dialect: Dialect,
    draft: Arc<Draft>,
}

impl Text {
    /// Renders a statement that needs no name mapping, such as one on consign's own tables.
    pub(crate) fn own(dialect: Dialect, file: File) -> Self {
        Self::rendered(dialect, &dialect.rendering(), file)
    }

    pub(crate) fn own_where<'w>(
        dialect: Dialect,
        file: File,
        words: impl IntoIterator<Item = (&'w str, bool)>,
    ) -> Self {
        Self::with_words(dialect, file, &Names::new(), &TableShape::default(), words)
    }

    /// Renders `file` for a table's names and columns.
    pub(crate) fn new(dialect: Dialect, file: File, names: &Names, shape: &TableShape) -> Self {
        Self::with_words(dialect, file, names, shape, [])
    }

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

    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        // TRANSITIONAL: templates with positional parameters are sized here.
        let template = dialect.template(file);
        if rendering.render(template).contains('?') {
            return Self::written(dialect, rendering.render(template));
        }
        Self { dialect, draft: Arc::new(rendering.draft(template)) }
    }

    /// Wraps SQL built from this crate's templates and validated identifiers, or taken from a config or
    /// handler. Its parameters are `?`. It must not contain payload data.
    pub(crate) fn written(dialect: Dialect, sql: impl Into<String>) -> Self {
        Self { dialect, draft: Arc::new(Draft(vec![Part::Sql(sql.into())])) }
    }

    pub(crate) const fn dialect(&self) -> Dialect {
        self.dialect
    }

    pub(crate) fn draft(&self) -> &Draft {
        &self.draft
    }

    /// Returns the SQL with named parameters, and with one row in each repeated section.
    pub(crate) fn sql(&self) -> String {
        self.draft.sized(1, 1)
    }
}

/// TRANSITIONAL. A statement with an `IN` list, rendered once per padded size, because servers limit prepared statements.
#[derive(Clone, Debug)]
pub(crate) struct ListText(Vec<Text>);

impl ListText {
    /// Renders `file` for every padded size up to [`LIST_MAX`].
    pub(crate) fn new(dialect: Dialect, file: File, names: &Names, shape: &TableShape) -> Self {
        Self::with_words(dialect, file, names, shape, [])
    }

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

    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        let draft = rendering.draft(dialect.template(file));
        let text = |size| Text::written(dialect, draft.sized(size, size));
        Self(powers(LIST_MAX).map(text).collect())
    }

    /// Returns the statement for a list of `length` items, at most [`LIST_MAX`].
    pub(crate) fn sized(&self, length: usize) -> &Text {
        &self.0[bucket(length).ilog2() as usize]
    }
}

/// TRANSITIONAL. A multi-row INSERT, rendered once for each row count that `packet::rows` can return.
#[derive(Clone, Debug)]
pub(crate) struct RowsText(Vec<Text>);

impl RowsText {
    pub(crate) fn rendered(dialect: Dialect, rendering: &Rendering<'_>, file: File) -> Self {
        let draft = rendering.draft(dialect.template(file));
        let text = |size| Text::written(dialect, draft.sized(size, 1));
        Self(powers(ROWS_MAX).map(text).collect())
    }

    /// Returns the statement for `rows` rows, which must be a power of two up to [`ROWS_MAX`].
    pub(crate) fn sized(&self, rows: usize) -> &Text {
        &self.0[rows.ilog2() as usize]
    }
}

/// Returns the names of the template flags that are set.
pub(crate) fn taken<'w>(words: impl IntoIterator<Item = (&'w str, bool)>) -> impl Iterator<Item = String> {
    words.into_iter().filter(|(_, taken)| *taken).map(|(word, _)| word.to_owned())
}

fn powers(max: usize) -> impl Iterator<Item = usize> {
    (0..=max.ilog2()).map(|power| 1_usize << power)
}
