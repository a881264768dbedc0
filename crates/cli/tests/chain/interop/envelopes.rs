//! Messages in the envelopes of service buses and task queues, which nest the payload.

use std::fmt::Write as _;

use crate::harness::command::run_command;
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};
use crate::interop::producer;

/// One framework's envelope for the message that customer 7 paid for order 1.
struct Envelope {
    queue: &'static str,
    content_type: &'static str,
    order: &'static str,
    customer: &'static str,
    /// The message body. `COPY` is replaced by a different value in each delivery.
    body: &'static str,
}

const ENVELOPES: [Envelope; 3] = [
    // MassTransit/MassTransit#396, #1707.
    Envelope {
        queue: "points",
        content_type: "application/vnd.masstransit+json",
        order: "/message/orderId",
        customer: "/message/customer/id",
        body: r#"{"messageId":"COPY","conversationId":"COPY","sourceAddress":"rabbitmq://mq/shop",
            "messageType":["urn:message:Shop:OrderPaid"],"message":{"orderId":1,"customer":{"id":7}},
            "sentTime":"2026-11-30T08:15:30.1234567Z","headers":{},"host":{"machineName":"COPY","processId":1}}"#,
    },
    // actumn/celery.node#28: positional arguments, keyword arguments and follow-up tasks.
    Envelope {
        queue: "sms",
        content_type: "application/json",
        order: "/0/0",
        customer: "/1/customer",
        body: r#"[[1],{"customer":7,"request":"COPY"},{"callbacks":null,"errbacks":null,"chain":null,"chord":null}]"#,
    },
    // dapr/components-contrib#1144.
    Envelope {
        queue: "dead",
        content_type: "text/plain",
        order: "/data/orderId",
        customer: "/data/customer",
        body: r#"{"specversion":"1.0","id":"COPY","source":"checkout","type":"com.dapr.event.sent","topic":"paid",
            "datacontenttype":"application/json","data":{"orderId":1,"customer":7},"traceparent":"COPY"}"#,
    },
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_message_in_another_frameworks_envelope_is_applied_once() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    let name = &deployment.name;
    let broker = Broker::RabbitMq4.url();
    let mut text = format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\n\n",
        base_config(&deployment.store_url())
    );
    for Envelope { queue, order, customer, .. } in &ENVELOPES {
        let _ = write!(
            text,
            "[[destination.main.queue]]\nname = \"{name}-{queue}\"\ndelivery_limit = -1\n\n\
             [[consumer]]\nname = \"{queue}\"\nsource = \"main\"\nqueue = \"{name}-{queue}\"\n\
             key = \"order:{{order}}\"\ncompare = []\n\
             bind.order = {{ pointer = \"{order}\", type = \"integer\" }}\n\
             bind.customer = {{ pointer = \"{customer}\", type = \"integer\" }}\n\
             [[consumer.statement]]\n\
             sql = \"INSERT INTO sms_message (order_id, user_id, event_type) VALUES (:order, :customer, '{queue}')\"\n\n"
        );
    }
    let config = deployment.write_file("envelopes.toml", &text);
    run_command(&["topology", "apply"], &config).assert_success();
    run_command(&["consume", "--check"], &config).assert_success();
    let mut consumer = Child::monitored("consume", &config, &[]);

    for copy in ["first", "second"] {
        for Envelope { queue, content_type, body, .. } in &ENVELOPES {
            let body = body.replace("COPY", copy);
            producer::publish(&broker, &format!("{name}-{queue}"), content_type, body.as_bytes()).await;
        }
    }

    consumer.until_deliveries("duplicate", ENVELOPES.len()).await;
    let applied = "SELECT COUNT(DISTINCT event_type) FROM sms_message WHERE order_id = 1 AND user_id = 7";
    assert_eq!(deployment.number(applied).await, 3);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM sms_message").await, 3);
    consumer.drain(WAIT_LIMIT).await;
}
