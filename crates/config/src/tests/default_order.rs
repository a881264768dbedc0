//! The mode of a config that states none.

use consign_core::relay::{DeadHead, Order};

use super::*;

const SERVER: &str = "store.url = 'mysql://app@localhost/shop'\n";
const FILE: &str = "store.url = 'sqlite:shop.db'\n";
const RABBITMQ: &str = "type = 'rabbitmq'\nurl = 'amqp://mq.example'";
const CLASSIC: &str = "type = 'rocketmq'\nname_servers = ['ns.example:9876']\ntopic = [{ name = 't' }]";
const PROXY: &str = "type = 'rocketmq'\nurl = 'rocketmq://mq.example:8081'\ntopic = [{ name = 't' }]";
const FIFO: &str = "type = 'rocketmq'\nurl = 'rocketmq://mq.example:8081'\nmessage_type = 'fifo'\n\
                    topic = [{ name = 't', type = 'fifo' }]";
const PROVIDER: &str = "type = 'http'\nurl = 'https://api.example'\nduplicates = 'harmless'";

/// Returns a destination, with a route for the event type of the same name.
fn routed(name: &str, keys: &str) -> String {
    format!(
        "[destination.{name}]\n{keys}\n[[route]]\nevent_type = '{name}'\ndestination = '{name}'\nkey = 't'\n"
    )
}

fn handler(name: &str) -> String {
    format!("[[consumer]]\nname = '{name}'\nevents = ['{name}']\npush_to = 'http://127.0.0.1:8000/'\n")
}

fn mode(parts: &[&str]) -> &'static str {
    let config = read(&parts.concat()).unwrap();
    let relay = config.relay;
    match relay.settings.order {
        Order::PerAggregate { .. } if config.routes.has_separate_orders() => "ordered for each",
        Order::PerAggregate { dead: DeadHead::Skip } => "ordered past dead letters",
        Order::PerAggregate { .. } => "ordered",
        Order::Pipelined if relay.exclusive => "exclusive",
        Order::Pipelined => "competing",
    }
}

#[test]
fn the_receivers_decide_the_mode() {
    let broker = routed("a", RABBITMQ);
    let proxy = routed("b", PROXY);
    let calls = routed("c", PROVIDER);
    let app = handler("app");
    let unrouted = format!("[destination.a]\n{RABBITMQ}\n");
    let queue = format!("{unrouted}queue = [{{ name = 'q' }}]\n{app}source = 'a'\nqueue = 'q'\n");

    for (parts, expected) in [
        (&[SERVER, &broker][..], "ordered for each"),
        (&[SERVER, &broker, &routed("d", CLASSIC)], "ordered for each"),
        (&[SERVER, &unrouted, &calls], "ordered for each"),
        (&[SERVER, &app], "ordered"),
        (&[SERVER, &queue], "ordered"),
        (&[SERVER, &routed("d", FIFO)], "ordered for each"),
        (&[FILE, &broker], "ordered for each"),
        (&[SERVER], "competing"),
        (&[SERVER, &calls], "ordered past dead letters"),
        (&[SERVER, "relay.on_dead = 'block'\n", &calls], "ordered"),
        (&[SERVER, &app, "ordered = false"], "competing"),
        (&[SERVER, &broker, &app, "ordered = false"], "exclusive"),
        (&[FILE, &proxy, &calls], "ordered for each"),
        (&[SERVER, &broker, &app], "ordered for each"),
        (&[SERVER, &calls, &app], "ordered for each"),
        (&[SERVER, &app, &handler("mail")], "ordered for each"),
        (&[SERVER, &broker, &proxy], "ordered for each"),
        (&[FILE, &broker, &calls], "ordered for each"),
        (&[SERVER, "relay.mode = 'competing'\n", &broker], "competing"),
        (&[SERVER, "relay.mode = 'exclusive'\n", &broker, &app], "exclusive"),
        (&[SERVER, &broker, &app, "ordered = true"], "ordered"),
    ] {
        assert_eq!(mode(parts), expected, "{}", parts.concat());
    }
}

#[cfg(feature = "aws")]
#[test]
fn only_a_fifo_queue_of_sqs_gets_ordered_mode() {
    for (queue, key, expected) in [
        ("t", "t", "competing"),
        ("t.fifo", "t.fifo", "ordered for each"),
        ("t.fifo", "{aggregate_type}", "ordered for each"),
    ] {
        let keys =
            format!("type = 'sqs'\nurl = 'sqs://us-east-1/123456789012'\nqueue = [{{ name = '{queue}' }}]");
        let destination = routed("a", &keys).replace("key = 't'", &format!("key = '{key}'"));

        assert_eq!(mode(&[SERVER, &destination]), expected, "{destination}");
    }
}

#[test]
fn a_source_table_keeps_its_leader_and_its_pushes_are_ordered_if_it_has_a_key_and_a_sequence() {
    let source = |columns: &str| {
        format!(
            "[[outbox]]\n[outbox.source]\ntable = 'jobs'\npending.at = 'NULL'\nsent.at = 'NOW'\ncolumns = {{ {columns} }}\n"
        )
    };
    let keyed = source("aggregate_id = 'account', sequence = 'n'");
    let plain = source("sequence = 'n'");
    let broker = routed("a", RABBITMQ);
    let app = handler("app");

    assert_eq!(mode(&[FILE, &keyed, &broker]), "exclusive");
    assert_eq!(mode(&[FILE, &keyed, &app]), "ordered");
    assert_eq!(mode(&[FILE, &keyed, &broker, &app]), "ordered");
    assert_eq!(mode(&[FILE, &keyed, &routed("c", PROVIDER)]), "ordered past dead letters");
    assert_eq!(mode(&[FILE, &keyed, &broker, &routed("c", PROVIDER)]), "exclusive");
    assert_eq!(mode(&[FILE, &plain, &broker, &app]), "exclusive");
    assert_eq!(mode(&[FILE, "relay.mode = 'competing'\n", &keyed, &app]), "exclusive");
}

#[test]
fn pushes_without_an_order_are_rejected_in_ordered_mode() {
    let errors = error_messages(&[SERVER, &handler("mail"), &handler("app"), "ordered = false"].concat());

    assert!(errors[0].contains("ordered mode, which orders all pushes"), "{errors:?}");
}

#[test]
fn a_queue_has_one_reader_unless_the_config_gives_up_its_order() {
    for (relay, queue, consumer, reads_alone) in [
        ("", "", "", true),
        ("", ", declared_elsewhere = true", "", true),
        ("", ", single_active_consumer = false", "", false),
        ("", "", "ordered = false", false),
        ("relay.mode = 'competing'\n", "", "", false),
    ] {
        let text = format!(
            "{SERVER}{relay}[destination.a]\n{RABBITMQ}\nqueue = [{{ name = 'q'{queue} }}]\n{}source = 'a'\nqueue = 'q'\n{consumer}",
            handler("app")
        );

        assert_eq!(read(&text).unwrap().consumers[0].reads_alone, reads_alone, "{text}");
    }
}

#[test]
fn a_fifo_topic_is_rejected_outside_ordered_mode() {
    let errors = error_messages(&[SERVER, "relay.mode = 'competing'\n", &routed("a", FIFO)].concat());

    assert!(errors[0].contains("\"fifo\" cannot preserve order outside ordered mode"), "{errors:?}");
}

#[test]
fn a_reload_that_would_change_the_default_needs_a_restart() {
    let pushes = format!(
        "{SERVER}[destination.a]\n{RABBITMQ}\nqueue = [{{ name = 'q' }}]\n{}source = 'a'\nqueue = 'q'\nordered = false\n",
        handler("app")
    );
    let with_route = format!("{pushes}[[route]]\nevent_type = '*'\ndestination = 'a'\n");

    let difference = read(&pushes).unwrap().written.difference(&read(&with_route).unwrap().written);

    assert_eq!(difference, Difference::NeedsRestart(vec!["relay.mode".into()]));
}
