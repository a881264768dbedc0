//! The types of each database, broker and cache that a service names.

/// MySQL and MariaDB.
#[cfg(feature = "mysql")]
pub mod mysql {
    pub use consign_store::mysql::{
        Database, Encryption, Inbox, Options, Outbox, PayloadColumn, Schema, Transaction,
    };
}

/// PostgreSQL.
#[cfg(feature = "postgres")]
pub mod postgres {
    pub use consign_store::postgres::{
        Database, Encryption, Inbox, Options, Outbox, PayloadColumn, Schema, Transaction,
    };
}

/// SQLite.
#[cfg(feature = "sqlite")]
pub mod sqlite {
    pub use consign_store::sqlite::{Creation, Database, Inbox, Options, Outbox, Schema, Transaction};
}

/// The options of [`Consign::kafka_with`](crate::Consign::kafka_with).
#[cfg(feature = "kafka")]
pub mod kafka {
    pub use consign_broker::kafka::{
        ColumnKind, ColumnType, Compression, ConnectOptions, Converter, DebeziumFormat, DestinationOptions,
        KafkaError, Part, Sasl, SaslMechanism, Tls,
    };
}

/// Amazon SQS and SNS. Pass an [`AwsBroker`](aws::AwsBroker) to `Consign::custom_broker`.
#[cfg(feature = "aws")]
pub mod aws {
    pub use consign_broker::aws::{AwsBroker, AwsError, ConnectOptions, Queue, Service};
}

/// A Redis cache of processed keys, for `Consign::duplicate_filter`.
#[cfg(feature = "filter")]
pub mod filter {
    pub use consign_filter::{FilterError, FilterOptions, FilterTotals, RedisFilter};
}
