//! A URL in `push_to`, the settings of pushes, and the dead-letter queues of RabbitMQ.

use consign_core::event::{Aggregate, Event, EventId};

use super::*;

fn pushing(keys: &str) -> String {
    format!(
        "{LEAST}[destination.main]\ntype = 'embedded'\npath = 'q.db'\nqueue = [{{ name = 'q' }}]\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'q'\n{keys}"
    )
}

#[test]
fn a_wrong_push_is_rejected_at_its_key_without_its_url() {
    for (keys, expected) in [
        ("push_to = 'localhost:8080/?token=s3cr3t'", "push_to: must start with https:// or http://"),
        ("push_to = 'http://app:s3cr3t@localhost/'", "push_to: contains a user name"),
        ("push_to = '${UNSET}'", "push_to: "),
        ("push_to = 'http://a/?s3cr3t'\nsigning_files = ['absent.key']", "signing_files[0]: "),
        (
            "push_to = 'http://a/?s3cr3t'\n[destination.billing]\ntype = 'embedded'\npath = 'b.db'",
            "push_to: a URL creates",
        ),
        (
            "push_to = 'http://a/'\nordered = true\n[relay]\nmode = 'competing'",
            "ordered: needs the relay's ordered mode",
        ),
        ("external = true\nordered = true", "ordered: applies only with push_to"),
        ("external = true\nsigning_files = ['a']", "signing_files: applies only to a URL in push_to"),
    ] {
        let found = error_messages(&pushing(keys));

        assert_eq!(found.len(), 1, "{keys}: {found:?}");
        assert!(
            found[0].contains(&format!("consumer[0].{expected}")) && !found[0].contains("s3cr3t"),
            "{found:?}"
        );
    }
}

#[test]
fn pushes_follow_the_consumer_unless_the_destination_has_a_retry_section() {
    let attempts_max = |retry: &str| {
        let api = "[destination.api]\ntype = 'http'\nurl = 'https://a.example'\nduplicates = 'harmless'";
        let config = read(&pushing(&format!("push_to = 'api'\nattempts_max = 7\n{api}\n{retry}"))).unwrap();
        let event = Event {
            id: EventId::stored("e-1"),
            aggregate: Aggregate::default(),
            event_type: "A".into(),
            business_key: None,
            payload: None,
            headers: vec![("consign-pushed-by".into(), "billing".into())],
            destination: Some("api".into()),
            route_key: None,
            created_at_micros: None,
        };
        config.routes.retry(&event, &DestinationName::new("api")).unwrap().attempts_max
    };

    assert_eq!([attempts_max(""), attempts_max("retry.attempts_max = 9")], [7, 9]);
}

#[test]
fn the_signing_keys_of_a_url_are_rotated_by_a_reload() {
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["old.key", "new.key"].map(|file| {
        std::fs::write(folder.path().join(file), "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let text = pushing(&format!("push_to = 'http://localhost/'\nsigning_files = ['{file}']"));
        Config::read("consign.toml", &text, folder.path(), &Environment::default()).unwrap().written
    });

    assert_eq!(old.difference(&new), Difference::Changeable(vec!["consumer[0].signing_files[0]".into()]));
    assert_eq!(new.provider_secret_files(), ["new.key"]);
}

#[test]
fn the_dead_letter_queue_is_found_behind_an_exchange() {
    let dead_queue = |keys: &str| {
        let text = format!(
            "{LEAST}[destination.points]\ntype = 'rabbitmq'\nurl = 'amqp://mq.example'\nexchange = {{ name = 'shop' }}\n\
             queue = [{{ name = 'all', bindings = ['#'] }}, {{ name = 'own', bindings = ['A'], {keys} }}, \
             {{ name = 'dead', bindings = ['dead.*', {{ exchange = 'dlx', key = '#' }}] }}]"
        );
        points_broker(&read(&text).unwrap()).dead_letter_queue("own").map(str::to_owned)
    };

    for (keys, expected) in [
        ("dead_letter_queue = 'own-dead'", Some("own-dead")),
        ("dead_letter_exchange = 'shop', dead_letter_key = 'dead.own'", Some("dead")),
        ("dead_letter_exchange = 'dlx'", Some("dead")),
        ("dead_letter_exchange = 'shop', dead_letter_key = 'unbound'", None),
        ("delivery_limit = -1", None),
    ] {
        assert_eq!(dead_queue(keys).as_deref(), expected, "{keys}");
    }
}
