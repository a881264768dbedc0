//! The old names of keys.

use super::*;
use crate::{Difference, json_schema};

const OLD: &str = "inbox.stray_seconds = 5\nstore.url = 'sqlite:a.db'\n\
    destination.pay = { type = 'http', url = 'https://pay.example', second_copy = 'harmless', headers.external = '1' }\n\
    destination.bus = { type = 'rabbitmq', url = 'amqp://mq/%2f', exchange = { name = 'x', external = true }, \
    queue = [{ name = 'q', external = true }] }\n";

#[test]
fn a_config_with_the_old_names_equals_one_with_the_new_names() {
    let new = OLD
        .replace("stray_", "unhandled_")
        .replace("second_copy", "duplicates")
        .replace(" external", " declared_elsewhere");

    let difference = read(OLD).unwrap().written.difference(&read(&new).unwrap().written);

    assert_eq!(difference, Difference::Changeable(Vec::new()));
    assert!(jsonschema::is_valid(&json_schema(), &toml::from_str(OLD).unwrap()));
}

#[test]
fn a_variable_overrides_the_file_under_either_name() {
    for (key, variable) in [("stray", "UNHANDLED"), ("unhandled", "STRAY"), ("stray", "STRAY")] {
        let text = format!("{LEAST}[inbox]\n{key}_seconds = 5");

        let config = read_with(&text, &[(&format!("CONSIGN__INBOX__{variable}_SECONDS"), "7")]).unwrap();

        assert_eq!(config.inbox.stray_patience.as_secs(), 7, "{key}, {variable}");
    }
    assert_reports(
        &format!("{LEAST}[inbox]\nstray_seconds = 5\nunhandled_seconds = 6"),
        "4: inbox.stray_seconds: unknown key: expected one of background_purge, columns, purge_scope, push_outbox, replay_horizon_days, retention_days, table, unhandled_seconds",
    );
}
