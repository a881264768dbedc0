//! Result rows of any driver, and the types that their columns can be read as.
//!
//! A caller writes `row.get::<i64>("attempts")`, or `row.get::<Option<String>>(0)` for a column that may be NULL.
//! Each driver implements [`Cells`] for its sqlx row, and each readable Rust type implements [`FromColumn`].

/// A result row. Each method returns `None` for NULL.
pub(crate) trait Cells: Send + Sync {
    fn position(&self, name: &str) -> Result<usize, sqlx::Error>;
    fn len(&self) -> usize;
    fn bytes(&self, column: usize) -> Result<Option<Vec<u8>>, sqlx::Error>;
    fn text(&self, column: usize) -> Result<Option<String>, sqlx::Error>;
    /// Reads an integer or a boolean.
    fn integer(&self, column: usize) -> Result<Option<i64>, sqlx::Error>;
    fn float(&self, column: usize) -> Result<Option<f64>, sqlx::Error>;

    fn unsigned(&self, column: usize) -> Result<Option<u64>, sqlx::Error> {
        Ok(self.integer(column)?.map(i64::cast_unsigned))
    }
}

/// Returns the position of the last column with this name. For so few columns, that is faster than sqlx's hash map.
pub(super) fn find_column(columns: &[impl sqlx::Column], name: &str) -> Result<usize, sqlx::Error> {
    let position = columns.iter().rposition(|column| column.name() == name);
    position.ok_or_else(|| sqlx::Error::ColumnNotFound(name.to_owned()))
}

pub(crate) struct Row(pub(super) Box<dyn Cells>);

#[derive(Clone, Copy)]
pub(crate) enum ColumnKey<'n> {
    Name(&'n str),
    Index(usize),
}

impl<'n> From<&'n str> for ColumnKey<'n> {
    fn from(name: &'n str) -> Self {
        Self::Name(name)
    }
}

impl From<usize> for ColumnKey<'_> {
    fn from(index: usize) -> Self {
        Self::Index(index)
    }
}

/// A type that a column can be read as. The `Option` forms accept NULL.
pub(crate) trait FromColumn: Sized {
    /// Returns `None` for a NULL that the type cannot represent.
    fn read(row: &Row, column: usize) -> Result<Option<Self>, sqlx::Error>;
}

macro_rules! cells {
    ($($cell:ty => $method:ident,)*) => {$(
        impl FromColumn for $cell {
            fn read(row: &Row, column: usize) -> Result<Option<Self>, sqlx::Error> {
                row.0.$method(column)
            }
        }
    )*};
}

cells!(String => text, Vec<u8> => bytes, i64 => integer, u64 => unsigned, f64 => float,);

impl FromColumn for bool {
    fn read(row: &Row, column: usize) -> Result<Option<Self>, sqlx::Error> {
        Ok(row.0.integer(column)?.map(|number| number != 0))
    }
}

impl<T: FromColumn> FromColumn for Option<T> {
    fn read(row: &Row, column: usize) -> Result<Option<Self>, sqlx::Error> {
        T::read(row, column).map(Some)
    }
}

impl Row {
    pub(crate) fn get<'n, T: FromColumn>(&self, column: impl Into<ColumnKey<'n>>) -> Result<T, sqlx::Error> {
        let column = column.into();
        let position = match column {
            ColumnKey::Name(name) => self.0.position(name)?,
            ColumnKey::Index(index) => index,
        };
        T::read(self, position)?.ok_or_else(|| sqlx::Error::ColumnDecode {
            index: match column {
                ColumnKey::Name(name) => name.to_owned(),
                ColumnKey::Index(index) => index.to_string(),
            },
            source: "unexpected NULL".into(),
        })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.position(name).is_ok()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}
