//! OpenTelemetry export and the propagation of trace contexts.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::harness::{Child, Deployment, WAIT_LIMIT};
use crate::web::Http;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SPAN: &str = "00f067aa0ba902b7";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn sampled_events_get_linked_spans_and_every_context_travels_unchanged() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}/otlp/", listener.local_addr().unwrap());
    let heard = Arc::new(Mutex::new(Vec::new()));
    let hearing = Arc::clone(&heard);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let request = Http::read(&mut stream).await;
            hearing.lock().unwrap().extend(request);
            // A collector that rejects every export must not delay events.
            let _ = stream.write_all(b"HTTP/1.1 503 Busy\r\ncontent-length: 0\r\n\r\n").await;
        }
    });
    let received = |path: &str, pointer: &str| -> Vec<Value> {
        let heard = heard.lock().unwrap();
        let requests = heard.iter().filter(|it| {
            it.head.starts_with(&format!("POST /otlp/{path} ")) && it.header("key") == "se cret"
        });
        requests
            .flat_map(|it| {
                it.body.parse::<Value>().unwrap().pointer(pointer).unwrap().as_array().unwrap().clone()
            })
            .collect()
    };
    let deployment = Deployment::prepared().await;
    let contexts = [format!("00-{TRACE}-{SPAN}-01"), format!("00-{TRACE}-{SPAN}-00"), "not one".into()];
    deployment.insert_paid_events(3).await;
    for (order, context) in (1..).zip(&contexts) {
        let headers = json!({ "traceparent": context, "tracestate": "a=b" });
        deployment
            .run(&format!("UPDATE outbox_event SET headers = '{headers}' WHERE aggregate_id = {order}"))
            .await;
    }

    let environment = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", &format!("{endpoint}of-its-own?tenant=7")),
        ("OTEL_EXPORTER_OTLP_HEADERS", "key=se%20cret"),
        ("OTEL_METRIC_EXPORT_INTERVAL", "1000"),
    ];
    let program = Child::start("run", &deployment.config, &environment);

    deployment.until_sent_and_consumed(WAIT_LIMIT, 3).await;
    let spans = || received("v1/traces", "/resourceSpans/0/scopeSpans/0/spans");
    let counts_all = |metric: &Value| {
        metric["name"] == "consign_event_delay_seconds"
            && metric["histogram"]["dataPoints"][0]["count"] == "3"
    };
    let has_received = async || {
        spans().len() >= 3
            && received("of-its-own?tenant=7", "/resourceMetrics/0/scopeMetrics/0/metrics")
                .iter()
                .any(counts_all)
    };
    deployment
        .eventually(WAIT_LIMIT, "the collector receives data (needs the feature otel)", has_received)
        .await;
    let mut names: Vec<String> =
        spans().iter().map(|span| span["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    assert_eq!(names, ["process points-award", "process sms", "publish main"]);
    for span in spans() {
        let links = span["links"].as_array().unwrap().iter().map(|link| [&link["traceId"], &link["spanId"]]);
        assert_eq!(links.collect::<Vec<_>>(), [[TRACE, SPAN]]);
        assert!(span["traceId"] != TRACE && span["attributes"].to_string().contains("e-000001"), "{span}");
    }
    let published = spans().into_iter().find(|span| span["name"] == "publish main").unwrap();
    for (key, value) in [
        ("messaging.destination.name", format!("{}:OrderPaid", deployment.name)),
        ("messaging.rabbitmq.destination.routing_key", "OrderPaid".into()),
    ] {
        let attribute = json!({ "key": key, "value": { "stringValue": value } });
        assert!(published["attributes"].as_array().unwrap().contains(&attribute), "{published}");
    }
    let mut copies = deployment.read_audit_queue().await;
    copies.sort_by(|one, other| one.event_id.cmp(&other.event_id));
    let header = |name: &str| {
        copies
            .iter()
            .map(|copy| copy.properties.headers.get(name).unwrap().as_text().unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(header("traceparent"), contexts);
    assert_eq!(header("tracestate"), ["a=b"; 3]);
    // Only one export failure is logged per minute, and on a slow machine the first may be a timeout.
    program.until_logged(3 * WAIT_LIMIT, "it answered 503").await;
    assert!(!program.log().contains("cret"));
}
