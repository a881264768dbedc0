//! Consumers that read one queue.

use super::*;

/// Returns `WHOLE` with a second consumer on the same queue, and `events` set for both.
fn shared(events: &str, source: &str, other_events: &str) -> String {
    let first =
        changed("queue = \"points-award\"\n", &format!("queue = \"points-award\"\nevents = {events}\n"));
    format!(
        "{first}\n[[consumer]]\nname = \"refund\"\nsource = \"{source}\"\nqueue = \"points-award\"\nevents = {other_events}\n\
         key = \"refund:{{id}}\"\ncompare = []\nstatements = \"none\"\nbind.id = {{ pointer = \"/id\", type = \"integer\" }}\n"
    )
}

#[test]
fn consumers_of_one_queue_choose_by_event_type() {
    let config = read(&shared("[\"OrderPaid\"]", "points", "[\"Refunded\", \"Returned\"]")).unwrap();

    let events: Vec<_> = config.consumers.iter().map(|consumer| consumer.events.join(" ")).collect();
    assert_eq!(events, ["OrderPaid", "Refunded Returned"]);
}

#[test]
fn consumers_that_would_take_each_others_messages_are_rejected() {
    for (events, other, key, text) in [
        ("[]", "[\"Refunded\"]", "queue", "\"points-award\" and \"refund\" both read queue"),
        ("[\"OrderPaid\"]", "[]", "queue", "\"points-award\" and \"refund\" both read queue"),
        (
            "[\"A\", \"B\"]",
            "[\"C\", \"B\"]",
            "events",
            "consumers \"points-award\" and \"refund\" both handle \"B\"",
        ),
        ("[\"A\"]", "[\"B*\"]", "events", "\"B*\" is not an event type"),
        ("[\"A\"]", "[\"\"]", "events", "\"\" is not an event type"),
    ] {
        let found = error_messages(&shared(events, "points", other));

        let [expected] = &found[..] else { panic!("{events} and {other}: {found:?}") };
        assert!(expected.contains(&format!("consumer[1].{key}: ")) && expected.contains(text), "{expected}");
    }
}

/// Two destinations can spell the same broker's address differently.
#[test]
fn a_queue_shared_through_two_destinations_is_detected() {
    let broker = "[destination.again]\ntype = \"rabbitmq\"\nurl = \"amqp://other@MQ.example:5672\"\n\
                  queue = [{ name = \"points-award\" }]\n";

    let found = error_messages(&format!("{}{broker}", shared("[\"A\"]", "again", "[\"B\"]")));

    assert!(found.iter().any(|expected| expected.contains("through [destination.points]")), "{found:?}");
}

#[test]
fn a_queue_name_too_long_for_parking_unhandled_messages_is_rejected() {
    let queue = "q".repeat(130);
    let text = changed("queue = \"points-award\"\n", &format!("queue = \"{queue}\"\nevents = [\"A\"]\n"))
        .replacen("name = \"points-award\"\nbindings", &format!("name = \"{queue}\"\nbindings"), 1);

    let found = error_messages(&text);

    assert!(
        found.iter().any(|expected| expected.contains("at most 127 characters, but they have 136")),
        "{found:?}"
    );
}

#[test]
fn external_and_push_to_reject_what_cannot_work() {
    let http = "[destination.api]\ntype = 'http'\nurl = 'https://api.example'\nduplicates = 'harmless'";
    for (keys, expected) in [
        ("external = true", "consumer[1].queue: consumers \"points-award\" and \"own\" both read queue"),
        ("external = true\nworkers = 2", "consumer[1].workers: has no effect with external = true"),
        ("external = true\npush_to = 'api'", "consumer[1].push_to: has no effect with external = true"),
        ("push_to = 'api'\nstatement = [{ sql = 'SELECT 1' }]", "statement: has no effect with push_to"),
        ("push_to = 'api'\nmessage_bytes_max = 2000000", "use 1 to 1048576"),
        ("push_to = 'points'", "\"points\" is a broker"),
        ("push_to = 'apj'", "did you mean \"api\"?"),
        (
            "push_to = 'api'\n[[outbox]]\nurl = 'mysql://app@shard.example/points'",
            "needs an outbox in the database of [store]",
        ),
    ] {
        let first = changed("queue = \"points-award\"\n", "queue = \"points-award\"\nevents = ['A']\n");
        let own = "[[consumer]]\nname = 'own'\nsource = 'points'\nqueue = 'points-award'\nevents = ['B']";

        let found = error_messages(&format!("{first}{http}\n{own}\n{keys}"));

        assert!(found.iter().any(|message| message.contains(expected)), "{keys}: {found:?}");
    }
}

#[test]
fn a_pushed_event_that_reaches_a_queue_is_rejected() {
    let message = Message { headers: vec![("consign-pushed-by".into(), "own".into())], ..Message::default() };
    let error = read(WHOLE).unwrap().consumers[0].interpreter().operation(&message).unwrap_err();
    assert!(error.contains("a relay published it to the broker"), "{error}");
}
