//! A config and an equivalent builder resolve to the same settings. No test connects to a database or broker.

use std::path::Path;
use std::time::Duration;

use consign::Consign;
use consign::relay::{DeadHead, RelaySettings};
use consign::retention::RetentionPeriods;
use consign::service::Subscription;
use consign_config::parts::service::{consumer_settings, relay_options};
use consign_config::{Config, Environment};
use consign_store::SourceTable;
use consign_store::mapping::Identifier;
use consign_store::retention::AttemptLog;
use sqlx::{MySql, MySqlPool};

const EMBEDDED: &str = "[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\n";

/// Reads a config with one outbox, named like the builder's. `rest` starts inside the outbox's section.
fn read(rest: &str) -> Config {
    let text = format!("[store]\nurl = 'mysql://app@127.0.0.1/shop'\n[[outbox]]\nname = 'relay'\n{rest}");
    Config::read("consign.toml", &text, Path::new("/"), &Environment::default()).unwrap()
}

fn builder() -> Consign<MySql> {
    Consign::new(&MySqlPool::connect_lazy("mysql://app@127.0.0.1/shop").unwrap())
}

#[track_caller]
fn assert_same_relay(builder: &Consign<MySql>, config: &str) {
    let config = read(config);
    // `RelaySettings` cannot be compared, but its debug output shows every field.
    assert_eq!(
        format!("{:#?}", builder.relay_options()),
        format!("{:#?}", relay_options(&config, &config.outboxes[0]))
    );
}

#[tokio::test]
async fn each_mode_has_the_same_defaults() {
    let table = SourceTable::new(Identifier::table("outboxevent").unwrap());

    assert_same_relay(&builder(), "");
    assert_same_relay(&builder().exclusive(), "[relay]\nmode = 'exclusive'");
    assert_same_relay(&builder().source_table(table), "append_only = {}");
    assert_same_relay(&builder().competing(), "[relay]\nmode = 'competing'");
    assert_same_relay(
        &builder().relay_settings(RelaySettings::ordered(DeadHead::Block)),
        "[relay]\nmode = 'ordered'",
    );
}

#[tokio::test]
async fn the_payload_limit_and_a_short_retention_have_the_same_effect() {
    let days = |days: u64| Some(Duration::from_hours(24 * days));
    let periods = RetentionPeriods { sent: days(10), attempts: days(30) };
    let builder = builder().payload_bytes_max(8192).keep(periods);

    assert_same_relay(&builder, "payload_bytes_max = 8192\nretention_days = 10\n[relay]\nattempt_days = 30");
    assert_eq!(builder.relay_options().keeping().attempts, AttemptLog::All);
}

#[cfg(feature = "kafka")]
#[tokio::test]
async fn kafka_raises_the_window_unless_the_settings_are_explicit() {
    const KAFKA: &str = "[destination.bus]\ntype = 'kafka'\nurl = 'kafka://127.0.0.1:1'\n";
    let kafka = || builder().kafka("kafka://127.0.0.1:1", "orders");

    assert_same_relay(&kafka(), KAFKA);
    assert!(kafka().relay_options().settings.window > RelaySettings::default().window);
    assert_same_relay(
        &kafka().relay_settings(RelaySettings::default()),
        &format!(
            "{KAFKA}[relay]\nwindow = 256\nheld_rows = 8000\nsweep_seconds = 2\nsweep_delay_seconds = 10"
        ),
    );
}

#[test]
fn a_consumer_has_the_same_defaults() {
    let config = read(&format!(
        "{EMBEDDED}queue = [{{ name = 'points', bindings = ['OrderPaid'] }}]\n\
         [[consumer]]\nname = 'points'\nsource = 'bus'\nqueue = 'points'\nkey = '{{event_id}}'\ncompare = []\n\
         statements = 'none'"
    ));
    let consumer = &config.consumers[0];
    let mut subscription = Subscription::new("points", "OrderPaid");
    // Only a consumer with a guard waits for gaps, and only such a consumer has this key in a config.
    subscription.settings.gap_wait = Duration::ZERO;

    assert_eq!(
        format!("{:#?}", subscription.settings),
        format!("{:#?}", consumer_settings(&config, consumer))
    );
    assert_eq!(subscription.prefetch.get(), consumer.prefetch);
    assert_eq!(Subscription::HELD_BYTES, consumer.held_bytes);
}

#[test]
fn one_outbox_per_database_purges_the_attempt_log() {
    let outbox = |table: &str, url: &str| format!("[[outbox]]\nname = {table:?}\ntable = {table:?}\n{url}\n");
    let shard = "url = 'mysql://app@127.0.0.1/shard'";
    let config = read(&[outbox("b", ""), outbox("c", shard), outbox("d", shard)].concat());

    let purges = config.outboxes.iter().map(|outbox| relay_options(&config, outbox).purges_attempts);

    assert_eq!(purges.collect::<Vec<_>>(), [true, false, true, false]);
}
