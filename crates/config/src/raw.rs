//! The unvalidated config: every key with its type and default. [`super::Config`] is the validated form.
//!
//! Required keys are optional here and enumerations are strings, so that validation can report all errors
//! together. Defaults that the library also has are read from the library, so they cannot drift apart.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::consumer::UnhandledPolicy;
use consign::once::OnceSettings;
use consign::partitions::{self, PARTITIONS};
use consign::retention::ATTEMPTS_KEPT;
use consign::transaction::service::ServiceSettings;
use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;
use consign_core::transaction::Spans;
use toml::Spanned;
use toml::de::DeValue;

use crate::broker::RawBroker;
use crate::problem::Problem;
use crate::source::Source;

/// Declares config tables in which every key is optional. A key's default follows its `=`. A key without `=`
/// defaults to `None`, `false` or an empty collection.
macro_rules! sections {
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@key $key:ident [serde(rename = $name:literal)] $($other:tt)*) => { $name };
    (@key $key:ident $first:tt $($other:tt)*) => { sections!(@key $key $($other)*) };
    (@key $key:ident) => { stringify!($key) };
    ($($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$($attribute:tt)*])* pub $key:ident: $type:ty $(= $default:expr)?,)*
    })*) => {$(
        $(#[$doc])*
        #[derive(serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        pub struct $name {
            $($(#[$($attribute)*])* pub $key: $type,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($key: sections!(@default $($default)?),)* }
            }
        }

        impl $crate::shape::Shaped for $name {
            fn shape() -> $crate::shape::Shape {
                $crate::shape::Shape::table(vec![$(
                    (sections!(@key $key $([$($attribute)*])*), <$type as $crate::shape::Shaped>::shape()),
                )*])
            }
        }
    )*};
}

mod consumer;
mod dashboard;
mod fraction;
mod reconcile;
pub mod word;

pub use consumer::{
    RawBinding, RawCompare, RawConsumer, RawDeadLetter, RawGuard, RawHistory, RawStatement, RawTombstone,
};
pub use dashboard::{LISTEN, RawDashboard, RawProxy, RawToken};
pub use fraction::Fraction;
pub use reconcile::{RawCheck, RawDatabase, RawReconcile, RawSide};
pub use word::Word;

sections! {
    /// The whole file.
    pub struct Raw {
        pub store: Option<RawStore>,
        pub outbox: Vec<RawOutbox>,
        pub inbox: RawInbox,
        pub relay: RawRelay,
        pub retry: RawRetry,
        pub destination: BTreeMap<String, RawDestination>,
        pub route: Vec<RawRoute>,
        pub consumer: Vec<RawConsumer>,
        pub transaction: Option<RawTransaction>,
        pub filter: Option<RawFilter>,
        pub api: Option<RawApi>,
        pub dashboard: Option<RawDashboard>,
        pub database: BTreeMap<String, RawDatabase>,
        pub reconcile: RawReconcile,
        pub setup: RawSetup,
    }

    pub struct RawSetup {
        pub on_start: bool,
        pub sql_file: Option<String>,
    }

    pub struct RawStore {
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub time_zone: Option<String>,
        pub schema: Option<String>,
        pub pooled: bool,
        pub tls: Option<String>,
        pub tls_ca_file: Option<String>,
        pub tls_client_cert_file: Option<String>,
        pub tls_client_key_file: Option<String>,
        pub connections: u64 = 8,
    }

    pub struct RawOutbox {
        pub name: String = "outbox".into(),
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub table: String = "outbox_event".into(),
        pub columns: BTreeMap<String, String>,
        pub statuses: BTreeMap<String, Word>,
        pub id_prefix: Option<String>,
        pub id_bytes: String = "in-order".into(),
        pub on_sent: String = "keep".into(),
        pub payload_type: String = "json".into(),
        pub payload_bytes_max: Option<u64>,
        pub retention_days: Option<u64>,
        pub append_only: Option<RawAppendOnly>,
    }

    pub struct RawAppendOnly {
        pub table: String = "outboxevent".into(),
        pub columns: BTreeMap<String, String>,
        pub header_columns: BTreeMap<String, String>,
    }

    pub struct RawInbox {
        pub table: String = "consumed_operation".into(),
        pub columns: BTreeMap<String, String>,
        pub retention_days: Option<u64>,
        pub replay_horizon_days: u64 = 7,
        pub unhandled_seconds: u64 = UnhandledPolicy::PATIENCE.as_secs(),
    }

    pub struct RawFilter {
        #[serde(rename = "type")]
        pub kind: Option<String>,
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub tls_ca_file: Option<String>,
        pub prefix: String = "consign".into(),
        pub ttl_seconds: Option<u64>,
        pub timeout_milliseconds: u64 = 50,
    }

    pub struct RawRelay {
        pub name: String = "relay".into(),
        pub mode: String = "competing".into(),
        pub on_dead: String = "block".into(),
        pub partitions: u64 = PARTITIONS.into(),
        pub partition_lease_seconds: u64 = partitions::LEASE.as_secs(),
        pub batch_rows: u64 = RelaySettings::default().batch_rows.into(),
        pub batch_bytes: u64 = whole(RelaySettings::default().batch_bytes),
        pub window: u64 = whole(RelaySettings::default().window),
        pub window_bytes: u64 = whole(RelaySettings::default().window_bytes),
        pub held_rows: Option<u64>,
        pub held_bytes: u64 = whole(RelaySettings::default().held_bytes),
        pub lease_seconds: u64 = RelaySettings::default().lease.as_secs(),
        pub publish_deadline_seconds: u64 = RelaySettings::default().publish.deadline.as_secs(),
        pub margin_seconds: u64 = RelaySettings::default().publish.margin.as_secs(),
        pub poll_min_milliseconds: u64 = milliseconds(RelaySettings::default().poll_min),
        pub poll_max_milliseconds: Option<u64>,
        pub settle_linger_milliseconds: u64 = milliseconds(RelaySettings::default().settle_linger),
        pub sweep_seconds: Option<u64>,
        pub sweep_rows: u64 = RelaySettings::default().sweep_rows.into(),
        pub sweep_delay_seconds: Option<u64>,
        pub drain_seconds: u64 = RelaySettings::default().drain.as_secs(),
        pub wakeup: Option<String>,
        pub listen_channel: Option<String>,
        pub attempt_log: String = "inline".into(),
        pub attempt_days: u64 = ATTEMPTS_KEPT.as_secs() / 86_400,
    }

    pub struct RawRetry {
        pub base_seconds: u64 = RetryPolicy::default().base.as_secs(),
        pub cap_seconds: u64 = RetryPolicy::default().cap.as_secs(),
        pub jitter: Fraction = Fraction(RetryPolicy::default().jitter),
        pub attempts_max: u64 = RetryPolicy::default().attempts_max.into(),
        pub min_age_before_dead_seconds: u64 = RetryPolicy::default().min_age_before_dead.as_secs(),
        pub max_age_seconds: Option<u64>,
        pub unroutable: String = "retry".into(),
    }

    /// `[destination.NAME.retry]` or a route's `retry`: overrides for individual `[retry]` keys.
    pub struct RawRetryPart {
        pub base_seconds: Option<u64>,
        pub cap_seconds: Option<u64>,
        pub jitter: Option<Fraction>,
        pub attempts_max: Option<u64>,
        pub min_age_before_dead_seconds: Option<u64>,
        pub max_age_seconds: Option<u64>,
        pub unroutable: Option<String>,
    }

    /// The keys common to all destination types.
    pub struct RawDestination {
        #[serde(rename = "type")]
        pub kind: Option<String>,
        pub retry: Option<RawRetryPart>,
        /// `None` if `type` is missing or unknown.
        #[serde(flatten, skip_deserializing)]
        pub broker: Option<RawBroker>,
    }

    pub struct RawTransaction {
        pub destination: Option<String>,
        pub topics: Vec<String>,
        pub store: Option<String>,
        pub longest_local_seconds: u64 = Spans::default().longest().as_secs(),
        pub first_check_seconds: Option<u64>,
        pub horizon_hours: u64 = Spans::default().horizon().as_secs() / 3600,
        pub keep_hours: u64 = Spans::default().keep().as_secs() / 3600,
        pub keep_unconfirmed_hours: u64 = Spans::default().keep_unconfirmed().as_secs() / 3600,
        pub repair_seconds: u64 = 60,
        pub send_again_hours: u64 = ServiceSettings::default().send_again.as_secs() / 3600,
    }

    pub struct RawApi {
        pub answer_hours: u64 = OnceSettings::default().answers_kept.as_secs() / 3600,
        pub token_days: u64 = OnceSettings::default().markers_kept.as_secs() / 86_400,
    }

    pub struct RawRoute {
        pub event_type: Option<String>,
        pub destination: Option<String>,
        pub key: String = "{event_type}".into(),
        pub retry: Option<RawRetryPart>,
    }
}

impl From<RawRetry> for RawRetryPart {
    fn from(whole: RawRetry) -> Self {
        Self {
            base_seconds: Some(whole.base_seconds),
            cap_seconds: Some(whole.cap_seconds),
            jitter: Some(whole.jitter),
            attempts_max: Some(whole.attempts_max),
            min_age_before_dead_seconds: Some(whole.min_age_before_dead_seconds),
            max_age_seconds: whole.max_age_seconds,
            unroutable: Some(whole.unroutable),
        }
    }
}

fn whole(number: usize) -> u64 {
    u64::try_from(number).expect("a usize has at most 64 bits")
}

pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("default durations are far below 2^64 milliseconds")
}

/// Deserializes the whole tree, then each destination according to its type.
pub fn deserialize(source: &Source<'_>, root: &Spanned<DeValue<'_>>, problems: &mut Vec<Problem>) -> Raw {
    let mut raw: Raw = source.deserialize(root.clone(), problems);
    for (name, destination) in &mut raw.destination {
        let table = root.get_ref().get("destination").and_then(|tables| tables.get_ref().get(name.as_str()));
        let table = table.expect("the destination was just read from it").clone();
        let kind = destination.kind.as_deref().unwrap_or_default();
        destination.broker = RawBroker::parse(kind, source, table, problems);
    }
    raw
}
