//! Batches, limits, deduplication ids and the outcomes of errors.

use std::collections::BTreeSet;
use std::time::Duration;

use aws_sdk_sqs::types::MessageSystemAttributeName;
use consign_core::event::Event;
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::{Destination, Readiness};
use serde_json::json;

use crate::events::{accepting, ack, event, header, next, within};
use crate::fixture::{Fixture, Kind, all_confirmed, apply, event_of, full_batches, numbered};
use crate::gateway::{Gateway, Reply};

const SEND: &str = "SendMessageBatch";

/// Entries that shared a deduplication id would vanish (`apache/camel#24728`), and a request with over ten entries
/// is rejected (`awspring/spring-cloud-aws#1659`).
#[tokio::test]
#[ignore = "needs SQS"]
async fn concurrent_publishes_share_requests_of_ten_entries() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Fifo, &gateway.endpoint, full_batches).await;

    assert!(all_confirmed(&fixture.publish_all(numbered(200)).await));

    assert_eq!(gateway.requests(SEND).len(), 20);
    assert_eq!(fixture.counts().await, [200, 0]);
}

/// The attributes count too (`Particular/NServiceBus.AmazonSQS#318`).
#[tokio::test]
#[ignore = "needs SQS"]
async fn a_batch_ends_before_it_exceeds_the_size_limit() {
    let gateway = Gateway::start().await;
    let fixture =
        Fixture::behind(Kind::Standard, &gateway.endpoint, |broker| broker.linger = Duration::from_secs(1))
            .await;
    let headers = vec![("note".to_owned(), "x".repeat(300_000))];
    let large = (0..5)
        .map(|number| Event { headers: headers.clone(), ..event(number.to_string(), "x".repeat(100_000)) });

    assert!(all_confirmed(&fixture.publish_all(large).await));

    let requests = gateway.requests(SEND);
    assert!(requests.iter().all(|request| request["Entries"].as_array().unwrap().len() <= 2));
}

/// Status 200 does not mean that every entry was stored (`vectordotdev/vector#4675`).
#[tokio::test]
#[ignore = "needs SQS"]
async fn each_entry_is_judged_by_its_own_result() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, full_batches).await;
    gateway.set_rule(|action, request| {
        if action != SEND {
            return Reply::Forward;
        }
        let entries = request["Entries"].as_array().unwrap();
        let id = |event: &str| {
            let entry =
                entries.iter().find(|entry| entry["MessageAttributes"]["ce_id"]["StringValue"] == event);
            entry.unwrap()["Id"].clone()
        };
        let stored = ["9", "8", "7", "6", "5", "0"]
            .map(|event| json!({ "Id": id(event), "MessageId": "m", "MD5OfMessageBody": "" }));
        let failed = [
            ("1", "InvalidMessageContents", true),
            ("2", "InternalError", false),
            ("3", "RequestThrottled", true),
        ]
        .map(|(event, code, fault)| json!({ "Id": id(event), "Code": code, "SenderFault": fault }));
        Reply::With(200, json!({ "Successful": stored, "Failed": failed }))
    });

    let outcomes = fixture.publish_all(numbered(10)).await;

    assert!(all_confirmed(&outcomes[..1]) && all_confirmed(&outcomes[5..]), "{outcomes:?}");
    assert!(
        matches!(
            outcomes[1..5],
            [Outcome::Rejected { .. }, Outcome::Unknown(_), Outcome::Refused { .. }, Outcome::Unknown(_)]
        ),
        "{outcomes:?}"
    );
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn an_entry_that_invalidates_its_request_fails_alone() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, full_batches).await;
    gateway.set_rule(|_, request| {
        if request.to_string().contains("poison") {
            Reply::error(400, "InvalidParameterValue")
        } else {
            Reply::Forward
        }
    });

    let outcomes = fixture.publish_all(numbered(9).chain([event("poison", "{}")])).await;

    assert!(all_confirmed(&outcomes[..9]) && matches!(outcomes[9], Outcome::Rejected { .. }), "{outcomes:?}");
    assert_eq!(fixture.counts().await, [9, 0]);
}

#[tokio::test]
#[ignore = "needs SQS and SNS"]
async fn a_message_of_exactly_the_limit_is_stored_and_a_larger_one_is_rejected() {
    for kind in [Kind::Standard, Kind::Topic] {
        let fixture = Fixture::new(kind).await;
        let limit = fixture.broker.message_bytes_max;
        let sized = |bytes| event("large", "x".repeat(bytes));
        let Outcome::Rejected { reason } = fixture.publish(sized(limit)).await else {
            panic!("not rejected")
        };
        let size: usize = reason.split(' ').find_map(|word| word.parse().ok()).unwrap();
        let fitting = limit - (size - limit);

        assert!(matches!(fixture.publish(sized(fitting + 1)).await, Outcome::Rejected { .. }));
        fixture.deliver(sized(fitting)).await;
    }
}

/// ElasticMQ enforces the number of attributes and their characters, and moto enforces their names
/// (`symfony/symfony#37038`, `asim/nitro-plugins#549`, `MassTransit/MassTransit#3718`).
#[tokio::test]
#[ignore = "needs SQS and SNS"]
async fn headers_that_cannot_be_attributes_arrive_unchanged() {
    let odd = [
        ("a:b", "1"),
        ("AWS.x", "1"),
        ("a..b", "1"),
        ("empty", ""),
        ("control", "\u{1}\u{ffff}"),
        ("consign-encoding", "base64"),
    ];
    let mut headers: Vec<(String, String)> = odd.map(|(name, value)| (name.into(), value.into())).into();
    headers.extend((0..20).map(|number| (format!("h{number}"), number.to_string())));
    for kind in [Kind::Standard, Kind::Fifo, Kind::Topic, Kind::FifoTopic] {
        let fixture = Fixture::new(kind).await;
        let sent = Event { headers: headers.clone(), ..event_of("订单 42", "id\u{1}") };

        fixture.deliver(Event { payload: Some("{\"a\": \"\u{ffff}\"}".into()), ..sent }).await;

        let message = next(&mut fixture.source().await).await.message;
        assert_eq!(message.id.as_deref(), Some("id\u{1}"));
        assert_eq!(message.body, "{\"a\": \"\u{ffff}\"}");
        assert_eq!(header(&message, "consign-aggregate-id"), Some("订单 42"));
        assert!(headers.iter().all(|sent| message.headers.contains(sent)), "{kind:?}: {message:?}");
    }
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_retry_is_deduplicated_and_a_replay_is_not() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Fifo, &gateway.endpoint, |_| {}).await;
    let labelled = |payload: &'static str, label: &str| {
        let mut event = event("a", payload);
        event.set_publication(label.into());
        event
    };
    gateway.set_rule(|action, _| if action == SEND { Reply::LoseResponse } else { Reply::Forward });
    let lost = fixture.publish(labelled("{}", "first")).await;
    assert!(matches!(lost, Outcome::Unknown(UnknownReason::ConnectionLost(_))), "{lost:?}");
    assert_eq!(gateway.requests(SEND).len(), 1, "the SDK must not retry");
    gateway.heal();

    fixture.deliver(labelled("{}", "replayed")).await;
    assert_eq!(fixture.counts().await, [2, 0], "the replay must be stored");
    let mut repeated = labelled("{}", "first");
    repeated.mark_repeat();
    fixture.deliver(repeated).await;
    assert_eq!(fixture.counts().await, [2, 0], "the retry must be dropped");
    fixture.deliver(labelled(r#"{"from": "another outbox"}"#, "first")).await;
    assert_eq!(fixture.counts().await, [3, 0]);
    assert!(
        gateway.requests(SEND).iter().all(|request| !request.to_string().contains("consign-publication"))
    );
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn an_event_without_a_label_is_never_dropped() {
    let fixture = Fixture::new(Kind::Fifo).await;

    fixture.deliver(event("a", "{}")).await;
    fixture.deliver(event("a", "{}")).await;

    assert_eq!(fixture.counts().await, [2, 0]);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn the_message_group_is_the_aggregate_id_or_its_hash() {
    let fixture = Fixture::new(Kind::Fifo).await;
    fixture.deliver(event_of("42", "a")).await;
    fixture.deliver(event_of("", "b")).await;

    let receive = fixture.sqs.receive_message().queue_url(&fixture.queue_url).max_number_of_messages(10);
    let received =
        receive.message_system_attribute_names(MessageSystemAttributeName::All).send().await.unwrap();

    let groups = received
        .messages()
        .iter()
        .map(|it| it.attributes().unwrap()[&MessageSystemAttributeName::MessageGroupId].as_str());
    let hash_of_nothing = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    assert_eq!(groups.collect::<BTreeSet<_>>(), ["42", hash_of_nothing].into());
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn throttling_is_refused_and_a_server_error_is_unknown() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;

    for (status, code) in [(400, "RequestThrottled"), (403, "ThrottlingException"), (400, "KmsThrottled")] {
        gateway.set_rule(move |_, _| Reply::error(status, code));
        let outcome = fixture.publish(event("a", "{}")).await;
        assert!(matches!(outcome, Outcome::Refused { .. }), "{code}: {outcome:?}");
    }
    gateway.set_rule(|_, _| Reply::error(503, "ServiceUnavailable"));
    assert!(matches!(
        fixture.publish(event("a", "{}")).await,
        Outcome::Unknown(UnknownReason::Inconclusive(_))
    ));
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn rejected_credentials_are_an_outage_whose_reason_quotes_no_header() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;

    for code in ["ExpiredToken", "SignatureDoesNotMatch"] {
        gateway.set_rule(move |_, _| {
            Reply::With(403, json!({ "__type": code, "message": "x-amz-security-token:s3cr3t" }))
        });
        let outcome = fixture.publish(event("a", "{}")).await;
        let readiness =
            within("the outage", fixture.destination.readiness_after(&Readiness::Accepting)).await;

        assert!(matches!(outcome, Outcome::Refused { .. }), "{outcome:?}");
        let reported = format!("{outcome:?} {readiness:?}");
        assert!(reported.contains(code) && !reported.contains("s3cr3t"), "{reported}");
        gateway.heal();
        accepting(&*fixture.destination).await;
        fixture.deliver(event("a", "{}")).await;
    }
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_denied_queue_stops_no_other() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;
    let other = Kind::Standard.unique_name();
    apply(&Kind::Standard.describe(&Kind::Standard.endpoint(), &other)).await;
    let denied = fixture.name.clone();
    gateway.set_rule(move |_, request| {
        if request.to_string().contains(&denied) { Reply::error(403, "AccessDenied") } else { Reply::Forward }
    });

    let (first, second) =
        tokio::join!(fixture.publish(event("a", "{}")), fixture.publish_to(&other, event("b", "{}")));

    assert!(matches!(first, Outcome::Unroutable { code: 403, .. }), "{first:?}");
    assert!(all_confirmed(&[second, fixture.publish_to(&other, event("c", "{}")).await]));
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_deleted_queue_is_unroutable_until_it_is_created_again() {
    let fixture = Fixture::new(Kind::Standard).await;
    fixture.deliver(event("a", "{}")).await;

    fixture.sqs.delete_queue().queue_url(&fixture.queue_url).send().await.unwrap();
    let outcome = fixture.publish(event("b", "{}")).await;

    assert!(matches!(outcome, Outcome::Unroutable { code: 404, .. }), "{outcome:?}");
    let mut source = fixture.source().await;
    apply(&fixture.broker).await;
    fixture.deliver(event("b", "{}")).await;
    let delivery = next(&mut source).await;
    assert_eq!(delivery.message.id.as_deref(), Some("b"));
    ack(delivery).await.unwrap();
}
