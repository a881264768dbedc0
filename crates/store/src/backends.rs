//! One module for each database, with its driver's types and with the stores for that driver.

/// Defines the stores for the `Database` of the surrounding module.
macro_rules! stores {
    ($name:literal) => {
        #[doc = concat!("An inbox on ", $name, ".")]
        pub type Inbox = crate::inbox::Inbox<Database>;
        #[doc = concat!("An open inbox transaction on ", $name, ".")]
        pub type Transaction = crate::inbox::Transaction<Database>;
        #[doc = concat!("An outbox on ", $name, ".")]
        pub type Outbox = crate::outbox::Outbox<Database>;
        #[doc = concat!("An outbox on ", $name, " whose claims keep the order of each aggregate.")]
        pub type OrderedOutbox = crate::outbox::ordered::OrderedOutbox<Database>;
        #[doc = concat!("consign's tables on ", $name, ".")]
        pub type Schema = crate::schema::Schema<Database>;
        #[doc = concat!("Markers of transaction messages on ", $name, ".")]
        pub type TransactionMarkers = crate::transaction::markers::TransactionMarkers<Database>;
    };
}

/// MySQL 8+ and MariaDB 10.6+.
#[cfg(feature = "mysql")]
pub mod mysql {
    pub use crate::driver::mysql::*;
    pub use crate::schema::PayloadColumn;
    use crate::table::mapping::OutboxMapping;

    stores!("MySQL");

    impl Schema {
        /// Adds the outbox table and the attempt log.
        #[must_use]
        pub fn with_outbox(self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
            self.with_events(mapping, payload)
        }
    }
}

/// PostgreSQL 14+.
#[cfg(feature = "postgres")]
pub mod postgres {
    pub use crate::driver::postgres::*;
    pub use crate::schema::PayloadColumn;
    use crate::table::mapping::OutboxMapping;

    stores!("PostgreSQL");

    impl Schema {
        /// Adds the outbox table and the attempt log.
        #[must_use]
        pub fn with_outbox(self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
            self.with_events(mapping, payload)
        }
    }
}

/// SQLite.
#[cfg(feature = "sqlite")]
pub mod sqlite {
    pub use crate::driver::sqlite::*;
    use crate::schema::PayloadColumn;
    use crate::table::mapping::OutboxMapping;

    stores!("SQLite");

    impl Schema {
        /// Adds the outbox table and the attempt log.
        #[must_use]
        pub fn with_outbox(self, mapping: OutboxMapping) -> Self {
            self.with_events(mapping, PayloadColumn::default())
        }
    }
}
