//! The unvalidated `[outbox.source]` section.

use std::collections::BTreeMap;

use toml::Value;

sections! {
    #[derive(Clone)]
    pub struct RawSource {
        /// Required. Your table, as `table` or `schema.table`.
        pub table: Option<String>,
        /// Your names for the [columns that the relay reads](source-tables.md#columns):
        /// `{ event_id = "id", payload = "payload" }` unless you name others. Both may also be lists. A part of
        /// the message may be an SQL expression: `{ sql = "lower(type)" }`.
        pub columns: BTreeMap<String, Value>,
        /// The type of all events, for a table without a column for it. Default: the table's name.
        pub event_type: Option<String>,
        /// The field of the JSON payload that has the event's type, such as `"meta.type"`.
        pub event_type_field: Option<String>,
        /// Up to 32 headers, each with the column or SQL expression that gives its text:
        /// `{ tenant = "tenant_id" }`. NULL gives no header.
        pub header_columns: BTreeMap<String, Value>,
        /// The same for RabbitMQ's properties: `app_id`, `content_encoding`, `content_type`, `correlation_id`,
        /// `expiration` (milliseconds), `message_id`, `priority`, `reply_to`, `timestamp` (Unix seconds) and
        /// `type`; and for RocketMQ's `tag` and `keys`. NULL keeps the default. Other brokers get them as headers
        /// named `consign-amqp-PROPERTY` and `consign-rocketmq-PROPERTY`.
        pub property_columns: BTreeMap<String, Value>,
        /// The rows to publish: each column with its [value](source-tables.md#the-sent-marker), or a list of up to 32.
        /// Examples are `{ published = false }` and `{ sent_at = "NULL" }`. Without it, every row is pending.
        pub pending: BTreeMap<String, Value>,
        /// Leaves a row to [an application that publishes it itself](../guides/replace-your-poller.md#an-application-that-publishes-first)
        /// until it is this old, up to 86400. Needs `columns.created_at`.
        pub min_age_seconds: u64 = 0,
        /// Required. The values that the relay writes after the broker has confirmed an event, such as
        /// `{ status = "done", sent_at = "NOW" }`, or `"delete"` to delete the row. A time may have an
        /// interval, as in `"NOW + 1 day"`.
        pub sent: Option<Value>,
        /// The values that the relay writes when an event becomes a dead letter: `{ status = "failed" }`. Without
        /// it, the row stays pending.
        pub failed: BTreeMap<String, Value>,
        /// Rows that are neither pending nor sent on purpose, and that `status` and `doctor` should not report:
        /// `{ status = ["cancelled"] }`.
        pub ignored: BTreeMap<String, Value>,
        /// Columns whose values `doctor` should not report, because you have confirmed that the config treats them
        /// correctly: `["expires_at"]`. This includes the rows that such a column holds back through `pending`.
        pub accepted: Vec<String>,
    }
}
