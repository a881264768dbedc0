//! Result rows of any dialect, and the types that their columns can be read as.

#[cfg(feature = "mysql")]
use sqlx::mysql::MySqlRow;
#[cfg(feature = "sqlite")]
use sqlx::sqlite::SqliteRow;

pub(crate) enum Row {
    #[cfg(feature = "mysql")]
    MySql(MySqlRow),
    #[cfg(feature = "sqlite")]
    Sqlite(SqliteRow),
}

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
pub(crate) trait Cell: Sized {
    fn read(row: &Row, column: ColumnKey<'_>) -> Result<Self, sqlx::Error>;
}

macro_rules! cells {
    ($($cell:ty)*) => {
        $(
            impl Cell for Option<$cell> {
                fn read(row: &Row, column: ColumnKey<'_>) -> Result<Self, sqlx::Error> {
                    // Unchecked, because statements cast to this type and SQLite's types vary by row.
                    match (row, column) {
                        #[cfg(feature = "mysql")]
                        (Row::MySql(row), ColumnKey::Name(name)) => sqlx::Row::try_get_unchecked(row, name),
                        #[cfg(feature = "mysql")]
                        (Row::MySql(row), ColumnKey::Index(index)) => sqlx::Row::try_get_unchecked(row, index),
                        #[cfg(feature = "sqlite")]
                        (Row::Sqlite(row), ColumnKey::Name(name)) => sqlx::Row::try_get_unchecked(row, name),
                        #[cfg(feature = "sqlite")]
                        (Row::Sqlite(row), ColumnKey::Index(index)) => sqlx::Row::try_get_unchecked(row, index),
                    }
                }
            }

            impl Cell for $cell {
                fn read(row: &Row, column: ColumnKey<'_>) -> Result<Self, sqlx::Error> {
                    Option::<$cell>::read(row, column)?.ok_or_else(|| sqlx::Error::ColumnDecode {
                        index: match column {
                            ColumnKey::Name(name) => name.to_owned(),
                            ColumnKey::Index(index) => index.to_string(),
                        },
                        source: "unexpected NULL".into(),
                    })
                }
            }
        )*
    };
}

cells!(String Vec<u8> i64 f64 bool);

/// Reads an unsigned column.
impl Cell for Option<u64> {
    fn read(row: &Row, column: ColumnKey<'_>) -> Result<Self, sqlx::Error> {
        match (row, column) {
            #[cfg(feature = "mysql")]
            (Row::MySql(row), ColumnKey::Name(name)) => sqlx::Row::try_get_unchecked(row, name),
            #[cfg(feature = "mysql")]
            (Row::MySql(row), ColumnKey::Index(index)) => sqlx::Row::try_get_unchecked(row, index),
            // SQLite has only signed integers.
            #[cfg(feature = "sqlite")]
            (Row::Sqlite(_), column) => Ok(Option::<i64>::read(row, column)?.map(i64::cast_unsigned)),
        }
    }
}

impl Row {
    pub(crate) fn get<'n, T: Cell>(&self, column: impl Into<ColumnKey<'n>>) -> Result<T, sqlx::Error> {
        T::read(self, column.into())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(row) => sqlx::Row::try_column(row, name).is_ok(),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(row) => sqlx::Row::try_column(row, name).is_ok(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(row) => sqlx::Row::len(row),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(row) => sqlx::Row::len(row),
        }
    }
}
