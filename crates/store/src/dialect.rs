//! The supported SQL dialects and their differences.

use consign_core::value::Value;

use crate::demand::Typing;
use crate::introspection::Column;
use crate::sql::File;
use crate::statement::Rendering;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// MySQL and MariaDB.
    MySql,
    Sqlite,
}

impl Dialect {
    pub(crate) const fn template(self, file: File) -> &'static str {
        match self {
            Self::MySql => file.mysql,
            Self::Sqlite => file.sqlite,
        }
    }

    pub(crate) const fn quote(self) -> char {
        match self {
            Self::MySql => '`',
            Self::Sqlite => '"',
        }
    }

    /// Returns a renderer that renames no table or column.
    pub(crate) fn rendering<'a>(self) -> Rendering<'a> {
        Rendering::new(self.quote())
    }

    pub(crate) const fn typing(self) -> Typing {
        match self {
            Self::MySql => Typing::Declared,
            Self::Sqlite => Typing::Affinity,
        }
    }

    /// Rejects a value that `column` would alter, because the stored value must compare equal later.
    pub(crate) fn check_value(self, value: &Value, column: &Column) -> Result<(), String> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql => crate::mysql::value::check_value(value, column),
            #[cfg(feature = "sqlite")]
            Self::Sqlite => crate::sqlite::value::check_value(value, column),
            #[cfg(not(all(feature = "mysql", feature = "sqlite")))]
            _ => unreachable!("this dialect is not compiled in"),
        }
    }

    /// Returns whether a transaction locks the whole database. If so, idle relays and consumers first poll
    /// without a lock, so that they do not block other writers.
    pub(crate) const fn locks_all(self) -> bool {
        match self {
            Self::MySql => false,
            Self::Sqlite => true,
        }
    }
}
