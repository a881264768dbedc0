//! Settings that look valid but misbehave on a RocketMQ broker. Those that lose or misdeliver messages are
//! errors, and the others are findings. Applying the suggested fix clears each report.

use super::*;

const SECOND_GROUP: &str = "[[destination.points.group]]\nname = \"points\"\ntopic = \"award_points\"\n\n\
                            [[destination.points.topic]]\nname = \"award_points\"\n\n[[route]]";

fn altered_all(changes: &[(&str, &str)]) -> String {
    changes.iter().fold(CLUSTER.to_owned(), |text, (from, to)| replaced(&text, from, to))
}

#[test]
fn settings_that_lose_or_misdeliver_messages_are_rejected() {
    for (changes, expected, (fix_from, fix_to)) in [
        // `KeyBuilder.buildPopRetryTopicV1`: %RETRY%points_award_points is the retry topic of both.
        (
            &[
                ("name = \"points-award\"", "name = \"points_award\""),
                ("group = \"points-award\"", "group = \"points_award\""),
                ("[[route]]", SECOND_GROUP),
            ][..],
            "destination.points.group[1].name: group \"points\" on topic \"award_points\" and group \
             \"points_award\" on topic \"points\" share the retry topic %RETRY%points_award_points, so each \
             would receive the other's failed messages: rename one of the groups",
            ("name = \"points\"\ntopic = \"award_points\"", "name = \"rewards\"\ntopic = \"award_points\""),
        ),
        // `PopMessageResultFilterImpl`: with no retries, any redelivery is dead-lettered.
        (
            &[("tags =", "retries = 0\ntags =")],
            "destination.points.group[0].retries: must be at least 1 (the default is 16): with 0, messages \
             held by a crashed consumer go to the dead-letter topic unprocessed",
            ("retries = 0", "retries = 1"),
        ),
        // `ConsumerProcessor`: messages that do not match the filter are acknowledged for the whole group.
        (
            &[("compare = []", "compare = []\nevents = [\"OrderPaid\", \"OrderClosed\"]")],
            "consumer[0].events: \"OrderClosed\" is not among the tags of group \"points-award\", so the \
             consumer would never receive it: add it to the group's tags or remove it from events",
            ("tags = [\"OrderPaid\"]", "tags = [\"OrderPaid\", \"OrderClosed\"]"),
        ),
        // Without name servers, members with different tags could not be detected.
        (
            &[("name_servers = [\"ns.example\"]", "remoting_endpoints = [\"mq.example\"]")],
            "destination.points.remoting_endpoints: has no effect without name_servers: add name_servers or \
             remove this key",
            ("remoting_endpoints", "name_servers = [\"ns.example\"]\nremoting_endpoints"),
        ),
        (
            &[("endpoints", "remoting_tls = \"verified\"\nendpoints")],
            "destination.points.remoting_tls: \"verified\" requires TLS to the proxies too: write \
             rocketmqs:// in url",
            ("rocketmq://", "rocketmqs://"),
        ),
    ] {
        let written = altered_all(changes);
        let found = error_messages(&written);

        assert!(found.iter().any(|found| found.ends_with(expected)), "{expected}\n{found:#?}");
        assert_eq!(error_messages(&replaced(&written, fix_from, fix_to)), Vec::<String>::new(), "{expected}");
    }
}

#[test]
fn non_fatal_problems_are_reported_until_fixed() {
    let dead_letter = "statements = \"none\"\ndead_letter = { destination = \"points\", key = \"points\" }";
    let delayed = "[destination.later]\ntype = \"rocketmq\"\nurl = \"rocketmq://mq-3.example\"\nmessage_type = \"delay\"\n\
                   delay_seconds = 60\ntopic = [{ name = \"dead\", type = \"delay\" }]\n\n[[route]]";
    let again = "[destination.again]\ntype = \"rocketmq\"\nurl = \"rocketmq://mq-2.example:8082\"\n\
                 topic = [{ name = \"points\", type = \"transaction\" }]\n\n[[route]]";
    let to_later = "statements = \"none\"\ndead_letter = { destination = \"later\", key = \"dead\" }";
    for (changes, code, (fix_from, fix_to)) in [
        // Admin commands and the access key travel in plain text despite rocketmqs://.
        (
            &[("rocketmq://", "rocketmqs://")][..],
            "administration-in-plain-text",
            ("endpoints", "remoting_tls = \"verified\"\nendpoints"),
        ),
        (
            &[("rocketmq://", "rocketmqs://")],
            "administration-in-plain-text",
            ("endpoints", "remoting_tls = \"off\"\nendpoints"),
        ),
        // `GrpcValidator`: "cannot access system topic", "cannot use system consumer group".
        (
            &[("[[route]]", "[[destination.points.topic]]\nname = \"TBW102\"\n\n[[route]]")],
            "name-reserved",
            ("\"TBW102\"", "\"orders\""),
        ),
        (
            &[(
                "[[route]]",
                "[[destination.points.group]]\nname = \"CID_RMQ_SYS_A\"\ntopic = \"points\"\n\n[[route]]",
            )],
            "name-reserved",
            ("CID_RMQ_SYS_A", "a"),
        ),
        // Other clients take `requestTimeout` in milliseconds.
        (
            &[("mq.example\"", "mq.example?request_timeout=3000\"")],
            "timeout-in-milliseconds",
            ("request_timeout=3000", "request_timeout=3"),
        ),
        (
            &[("statements = \"none\"", dead_letter)],
            "dead-letters-return",
            ("\ndead_letter", "\n# dead_letter"),
        ),
        (
            &[("[[route]]", delayed), ("statements = \"none\"", to_later)],
            "dead-letters-undated",
            ("\ndead_letter", "\n# dead_letter"),
        ),
        // The broker would reject the second destination's messages with status 40014.
        (&[("[[route]]", again)], "topic-contradicts", ("{ name = \"points\"", "{ name = \"halves\"")),
    ] {
        let written = altered_all(changes);
        let codes = |text: &str| -> Vec<&str> {
            let config = read(text).unwrap_or_else(|error| panic!("{code}: {error}"));
            config.findings.iter().map(|finding| finding.code).collect()
        };

        assert_eq!(codes(&written), [code]);
        assert_eq!(codes(&replaced(&written, fix_from, fix_to)), Vec::<&str>::new(), "{code}");
    }
    assert!(read(CLUSTER).unwrap().findings.is_empty());
}

#[test]
fn an_overlong_group_name_is_reported() {
    let long = "g".repeat(121);
    let named = |name: &str| {
        let (group, reader) = (format!("name = \"{name}\"\ntopic"), format!("group = \"{name}\""));
        altered_all(&[("name = \"points-award\"\ntopic", &group), ("group = \"points-award\"", &reader)])
    };
    let config = read(&named(&long)).unwrap();

    assert_eq!(config.findings[0].code, "name-reserved");
    assert!(config.findings[0].text.ends_with("has 121 characters, but proxies allow at most 120"));
    assert!(read(&named(&long[1..])).unwrap().findings.is_empty());
}
