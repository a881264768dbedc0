//! The embedded queue behind the traits for topology and inspection.

use consign_broker::admin::{BrokerAdmin, Depth, DepthCounter, Inspector};
use consign_broker::embedded::{Administration, QUEUE_FILE_FIX};
use consign_core::route::DestinationName;
use serde_json::json;

#[tokio::test]
async fn an_applied_topology_passes_the_check_and_its_queues_can_be_inspected() {
    let folder = tempfile::tempdir().unwrap();
    let queues = vec![("points".into(), vec!["Order*".into()])];
    let administration = Administration::new(folder.path().join("queue.db"), queues);
    let name = DestinationName::new("local");

    let summary = administration.apply_topology(&name).await.unwrap();
    let findings = administration.check_topology(&name).await.unwrap();
    let entries = administration.describe_queues(&name).await.unwrap();
    let mut file = administration.open_file().await.unwrap();

    assert_eq!(summary.as_deref(), Some("the file has 1 queue as configured"));
    assert_eq!(findings.iter().map(|finding| finding.code).collect::<Vec<_>>(), ["embedded-queues"]);
    assert_eq!(
        entries,
        [json!({ "destination": "local", "queue": "points", "ready": 0, "delayed": 0, "leased": 0 })]
    );
    assert_eq!(file.read_depth("points").await.unwrap(), Some(Depth::new(0)));
    assert_eq!(file.read_depth("unknown").await.unwrap(), None);
}

#[tokio::test]
async fn a_file_that_cannot_be_opened_is_a_finding_with_a_fix() {
    let folder = tempfile::tempdir().unwrap();
    let administration = Administration::new(folder.path().to_owned(), Vec::new());

    let findings = administration.check_topology(&DestinationName::new("local")).await.unwrap();

    assert_eq!((findings[0].code, findings[0].fix.as_str()), ("queue-file-unavailable", QUEUE_FILE_FIX));
}
