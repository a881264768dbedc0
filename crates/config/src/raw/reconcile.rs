//! The unvalidated `[reconcile]` and `[database.NAME]` sections.

use std::collections::BTreeMap;

sections! {
    pub struct RawDatabase {
        /// That service's config file, which names its outboxes and consumers. The secrets that it refers to
        /// need not exist on this machine.
        pub config: Option<String>,
        /// The database, instead of `[store]` in that file. The TLS keys of this file's `[store]` apply.
        pub url: Option<String>,
        /// A file with the password for `url`.
        pub password_file: Option<String>,
        /// Logs in to `url` [with IAM](../guides/aws.md#log-in-to-rds), as in `[store]`.
        pub aws_iam_region: Option<String>,
        /// The time zone of the timestamps at `url`. Default: the server's zone.
        pub time_zone: Option<String>,
        /// PostgreSQL: the schema of the tables at `url`, as in `[store]`.
        pub schema: Option<String>,
        /// PostgreSQL: whether `url` is that of a pooler, as in `[store]`.
        pub pooled: bool,
    }

    pub struct RawReconcile {
        /// Running processes [verify the new events](../operations/reconcile.md) of each
        /// consumer at this interval, up to 600. 0 turns that off.
        pub verify_seconds: u64 = 60,
        /// Running processes repeat each full check this long after its last run, one process at a time.
        pub every_minutes: Option<u64>,
        /// Rows younger than this are not checked.
        pub grace_seconds: u64 = 900,
        /// The rate limit for reading tables. 0 means no limit.
        pub rows_per_second: u64 = 10_000,
        /// The directory for temporary sort files, which take about 100 bytes per row. Default: the system's
        /// temporary directory.
        pub work_folder: Option<String>,
        /// Consumers that also receive events from outside the known outboxes. Their markers are never
        /// reported as *extra*. With `[transaction]`, this applies to all consumers.
        pub fed_by_others: Vec<String>,
        /// For consumers that were added later, the time from which they should have every event:
        /// `{ sms = "2026-12-01T09:00:00+08:00" }`.
        pub since: BTreeMap<String, String>,
        /// Additional checks.
        pub check: Vec<RawCheck>,
    }

    pub struct RawCheck {
        /// Required. The check's name in reports and metrics.
        pub name: Option<String>,
        /// Required. The expected rows or events.
        pub left: Option<RawSide>,
        /// Required. The actual rows or events.
        pub right: Option<RawSide>,
        /// An SQL expression over a row of the left table. It yields the payload of that row's missing event.
        pub repair: Option<String>,
    }

    pub struct RawSide {
        /// A table with a primary key.
        pub table: Option<String>,
        /// Instead of `table`: an event type. Selects its events in all outboxes, with any status.
        pub events: Option<String>,
        /// The name of a `[database.NAME]`. Default: this service's database.
        pub database: Option<String>,
        /// An SQL condition that selects rows of the table.
        #[serde(rename = "where")]
        pub condition: Option<String>,
        /// The timestamp column that gives a row's age.
        pub at: Option<String>,
        /// Required. A template of columns, such as `"{shop}/{id}"`. Events offer `event_id`, `aggregate_id`,
        /// `aggregate_type`, `business_key` and payload fields, such as `"{/orderId}"`.
        pub key: Option<String>,
        /// The column or field that must be equal on both sides.
        pub value: Option<String>,
        /// Instead of `value`: the column or field whose exact sum per key must be equal on both sides. The
        /// sum of no rows is 0, and the sum of only NULL values is NULL.
        pub sum: Option<String>,
    }
}
