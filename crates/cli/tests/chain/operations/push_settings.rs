//! The settings that a consumer with `push_to` gets, and those that a named destination keeps.

use std::time::Duration;

use consign_config::{Config, Environment};
use consign_core::delivery::{Message, Position};
use consign_core::event::{Aggregate, Event, EventId, PUSHED_HEADER};
use consign_core::route::DestinationName;

fn pushing(keys: &str) -> Config {
    let text = format!(
        "store.url = 'sqlite:a.db'\n\
         [destination.main]\ntype = 'embedded'\npath = 'q.db'\nqueue = [{{ name = 'q' }}]\n\
         [destination.api]\ntype = 'http'\nurl = 'https://a.example'\nduplicates = 'harmless'\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'q'\npush_to = 'api'\n{keys}"
    );
    Config::read("test", &text, "".as_ref(), &Environment::default()).unwrap()
}

#[test]
fn a_named_destination_keeps_each_retry_setting_that_the_consumer_does_not_write() {
    let event = Event {
        id: EventId::stored("e-1"),
        aggregate: Aggregate::default(),
        event_type: "A".into(),
        business_key: None,
        payload: None,
        headers: vec![(PUSHED_HEADER.into(), "billing".into())],
        destination: Some("api".into()),
        route_key: None,
        created_at_micros: None,
    };
    for (keys, attempts_max, base_seconds, min_age) in [
        ("", 20, 5, Duration::from_hours(72)),
        ("[retry]\nattempts_max = 50\nbase_seconds = 2", 50, 2, Duration::from_hours(72)),
        ("retry_delay_seconds = 3", 20, 3, Duration::from_hours(72)),
        ("attempts_max = 7", 7, 5, Duration::ZERO),
        ("attempts_max = 7\n[retry]\nmin_age_before_dead_seconds = 60", 7, 5, Duration::from_mins(1)),
        ("attempts_max = 7\n[destination.api.retry]\nattempts_max = 9", 9, 5, Duration::from_hours(72)),
    ] {
        let policy = *pushing(keys).routes.retry(&event, &DestinationName::new("api")).unwrap();

        assert_eq!(
            (policy.attempts_max, policy.base.as_secs(), policy.min_age_before_dead),
            (attempts_max, base_seconds, min_age),
            "{keys}"
        );
    }
}

#[test]
fn a_record_key_is_the_aggregate_only_for_an_ordered_consumer() {
    let mut message = Message {
        id: Some("e-1".into()),
        message_type: Some("A".into()),
        body: "{}".into(),
        ..Message::default()
    };
    message.set_record(Some("order-7".into()), Position::new(0, 0));
    let aggregate = |keys: &str| {
        let (_, change) = pushing(keys).consumers[0].consumer.operation(&message).unwrap();
        change.pushed().unwrap().aggregate.id.clone()
    };

    assert_eq!(aggregate("ordered = true").as_deref(), Some("order-7"));
    assert_eq!(aggregate("[relay]\nmode = 'ordered'"), None);
}
