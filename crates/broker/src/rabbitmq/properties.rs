//! Sets and lists the AMQP properties of a message by name, as text. `mapping.rs` sets those that an event
//! overrides with its headers, and the preview of a message lists them.

use std::str::FromStr;

use consign_amqp::Properties;
use consign_core::event::NAME_BYTES_MAX;

/// The properties that an event can set. Messages are always persistent, and RabbitMQ checks `user_id` itself.
pub const AMQP_PROPERTIES: [&str; 10] = [
    "app_id",
    "content_encoding",
    "content_type",
    "correlation_id",
    "expiration",
    "message_id",
    "priority",
    "reply_to",
    "timestamp",
    "type",
];

/// Sets a property. Fails for a value on which the broker would close the channel.
pub(super) fn set(properties: &mut Properties, name: &str, value: String) -> Result<(), String> {
    if value.len() > NAME_BYTES_MAX {
        return Err(format!(
            "the property {name} has {} bytes: shorten it to at most {NAME_BYTES_MAX}",
            value.len()
        ));
    }
    match name {
        "app_id" => properties.app_id = Some(value),
        "content_encoding" => properties.content_encoding = Some(value),
        "content_type" => properties.content_type = Some(value),
        "correlation_id" => properties.correlation_id = Some(value),
        "expiration" => {
            properties.expiration = Some(number::<u64>(name, &value, "of milliseconds")?.to_string());
        }
        "message_id" if value.is_empty() => {
            return Err("the property message_id is empty: give it a value".into());
        }
        "message_id" => properties.message_id = Some(value),
        "priority" => properties.priority = Some(number(name, &value, "from 0 to 255")?),
        "reply_to" => properties.reply_to = Some(value),
        "timestamp" => properties.timestamp = Some(number(name, &value, "of seconds since 1970")?),
        "type" => properties.kind = Some(value),
        _ => {
            return Err(format!(
                "{name:?} is not an AMQP property: use one of {}",
                AMQP_PROPERTIES.join(", ")
            ));
        }
    }
    Ok(())
}

/// Parses a whole number, and drops a fraction, which SQL's arithmetic on times produces.
fn number<T: FromStr>(name: &str, value: &str, range: &str) -> Result<T, String> {
    let decimal =
        value.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|it| it.is_ascii_digit()));
    let whole = decimal.map_or(value, |(whole, _)| whole);
    whole
        .parse()
        .map_err(|_| format!("the property {name} is not a number {range}: convert it in an SQL expression"))
}

/// Returns the properties that are set, without the headers.
pub(super) fn list(properties: Properties) -> Vec<(&'static str, String)> {
    let all = [
        ("message_id", properties.message_id),
        ("type", properties.kind),
        ("content_type", properties.content_type),
        ("content_encoding", properties.content_encoding),
        ("correlation_id", properties.correlation_id),
        ("reply_to", properties.reply_to),
        ("expiration", properties.expiration),
        ("priority", properties.priority.map(|it| it.to_string())),
        ("timestamp", properties.timestamp.map(|it| it.to_string())),
        ("delivery_mode", properties.delivery_mode.map(|it| it.to_string())),
        ("app_id", properties.app_id),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_settable_property_is_listed_under_its_own_name() {
        for name in AMQP_PROPERTIES {
            let mut properties = Properties::default();

            set(&mut properties, name, "7".into()).unwrap();

            assert_eq!(list(properties), [(name, "7".to_owned())]);
        }
    }

    #[test]
    fn a_value_that_the_broker_would_refuse_is_rejected_by_name() {
        let long = "x".repeat(256);
        for (name, value) in
            [("expiration", "-1"), ("expiration", "1.5e9"), ("priority", "256"), ("type", &long)]
        {
            assert!(set(&mut Properties::default(), name, value.into()).unwrap_err().contains(name));
        }
    }
}
