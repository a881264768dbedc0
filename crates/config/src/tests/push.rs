//! A URL in `push_to`, the settings of pushes, and the dead-letter queues of RabbitMQ.

use consign_core::event::{Aggregate, Event, EventId};
use consign_core::retry::RetryPolicy;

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
        (
            "push_to = 'http://app:s3cr3t@localhost/'",
            "push_to: contains a user name: put credentials into `auth` or `auth_file` of an HTTP destination",
        ),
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
        (
            "external = true\nordered = true",
            "ordered: consign does not read the queue of an external consumer",
        ),
        ("push_to = 'http://a/'\nsuccess_status = 302", "success_status: 302 is out of range"),
        ("push_to = 'http://a/'\nconcurrency = 0", "concurrency: 0 is out of range"),
        ("external = true\nconcurrency = 9", "concurrency: applies only to a URL in push_to"),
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
fn the_consumer_sets_the_number_of_concurrent_pushes() {
    for (key, window) in [("", 8), ("concurrency = 100", 100)] {
        let keys = format!("push_to = 'http://a/'\n{key}");
        for text in [pushing(&keys), format!("{LEAST}[[consumer]]\nname = 'billing'\n{keys}")] {
            let config = read(&text).unwrap();

            assert_eq!(config.providers().next().unwrap().1.limits.window, window, "{text}");
        }
    }
}

/// Returns the policy of the stored pushes of a consumer with these keys.
fn retry_policy(keys: &str, destination: &str) -> RetryPolicy {
    let event = Event {
        id: EventId::stored("e-1"),
        aggregate: Aggregate::default(),
        event_type: "A".into(),
        business_key: None,
        payload: None,
        headers: vec![("consign-pushed-by".into(), "billing".into())],
        destination: Some(destination.into()),
        route_key: None,
        created_at_micros: None,
    };
    *read(&pushing(keys)).unwrap().routes.retry(&event, &DestinationName::new(destination)).unwrap()
}

#[test]
fn a_push_has_a_minimum_age_unless_its_attempts_are_limited() {
    let seconds =
        |key| retry_policy(&format!("push_to = 'http://a/'\n{key}"), "billing").min_age_before_dead.as_secs();

    assert_eq!([seconds(""), seconds("attempts_max = 5")], [900, 0]);
}

#[test]
fn pushes_follow_the_consumer_unless_the_destination_has_a_retry_section() {
    let attempts_max = |retry: &str| {
        let api = "[destination.api]\ntype = 'http'\nurl = 'https://a.example'\nduplicates = 'harmless'";
        retry_policy(&format!("push_to = 'api'\nattempts_max = 7\n{api}\n{retry}"), "api").attempts_max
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

const DIRECT: &str = "[[consumer]]\nname = 'billing'\npush_to = 'http://localhost/'\n";

#[test]
fn a_consumer_without_a_source_is_a_route_to_its_handler() {
    let other = "[[consumer]]\nname = 'mail'\npush_to = 'http://localhost/mail'\nevents = ['C']";
    let config = read(&format!("{LEAST}{DIRECT}events = ['A', 'B']\n{other}")).unwrap();

    let rules = config.routes.rules().iter().map(|rule| format!("{} {}", rule.event_type, rule.destination));
    assert_eq!(rules.collect::<Vec<_>>(), ["A billing", "B billing", "C mail"]);
    assert!(config.produces() && config.needs_markers() && !config.consumes());
}

#[test]
fn a_consumer_without_a_source_refuses_what_needs_a_queue() {
    let route = |event_type: &str, to: &str| {
        format!(
            "[destination.main]\ntype = 'embedded'\npath = 'q.db'\nqueue = [{{ name = 'q', bindings = ['*'] }}]\n\
             [[route]]\nevent_type = '{event_type}'\ndestination = '{to}'"
        )
    };
    let second = "[[consumer]]\nname = 'mail'\npush_to = 'http://localhost/mail'\nevents = ['A']";
    for (rest, expected) in [
        ("key = '{event_id}'", "[0].key: has no effect without a source, because your handler deduplicates"),
        ("compare = []", "[0].compare: has no effect without a source"),
        ("workers = 2", "[0].workers: applies only to messages from a queue"),
        ("attempts_max = 0", "[0].attempts_max: "),
        ("queue = 'q'", "[0].source: required key is missing"),
        (
            second,
            "[1].events: events of type \"A\" also go to \"billing\", but without a broker an event has only one receiver: add a queue",
        ),
        (&route("A", "main"), "[0].events: events of type \"A\" also go to \"main\""),
        (
            &format!("events = ['Paid']\n{}", route("P*", "main")),
            "[0].events: events of type \"Paid\" also go",
        ),
        (
            &format!("events = ['A']\n{}", route("B", "billing")),
            "[0].push_to: a route or another consumer also uses",
        ),
    ] {
        let found = error_messages(&format!("{LEAST}{DIRECT}{rest}"));

        assert!(
            matches!(&found[..], [only] if only.contains(&format!("consumer{expected}"))),
            "{rest}: {found:?}"
        );
    }
}

#[test]
fn only_a_consumer_that_deduplicates_by_id_compares_content_by_default() {
    let by_field = "key = '{order}'\nbind.order = { pointer = '/order', type = 'integer' }";
    for (keys, expected) in [
        ("push_to = 'http://a/'", true),
        ("push_to = 'http://a/'\ncompare = []", false),
        (&format!("push_to = 'http://a/'\n{by_field}"), false),
        ("external = true", false),
        ("key = 'mail:{event_id}'\nstatements = 'none'", true),
    ] {
        assert_eq!(
            read(&pushing(keys)).unwrap().consumers[0].consumer.compares_content(),
            expected,
            "{keys}"
        );
    }
}

#[test]
fn a_wrong_applied_is_rejected_at_its_key() {
    for (keys, expected) in [
        (
            "key = '{event_id}'\nstatements = 'none'\napplied = { table = 't', key = '{id}' }",
            "applied: applies only",
        ),
        ("key = '{event_id}'\nstatements = 'none'\nkeeps_records = false", "keeps_records: applies only"),
        ("external = true\nkeeps_records = false\napplied.table = 't'", "applied: names records, but"),
        ("external = true\napplied = {}", "applied: names no records"),
        ("external = true\napplied.database = 'erp'", "applied.database: "),
        ("external = true\napplied.table = 't'", "applied.key: "),
        ("external = true\napplied = { table = 't', key = '{a}:{b}' }", "applied.key: must be one column"),
        ("external = true\napplied.where = 'TRUE'", "applied.where: applies only to a table"),
    ] {
        let found = error_messages(&pushing(keys));

        assert!(found.iter().any(|error| error.contains(expected)), "{keys}: {found:?}");
    }
}
