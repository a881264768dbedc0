//! The readiness of a consumer that makes no progress.

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::{Child, Deployment};
use crate::metrics::LISTEN;
use crate::web::Client;

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_is_not_ready_while_its_only_message_keeps_failing() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(LISTEN);
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    let client = Client::of(&program).await;

    deployment.insert_event("e-bad", "OrderPaid", "{}").await;

    let unready = client.until("/readyz", "consumer points-award: no progress for").await;
    let reason = deployment.lines("SELECT detail FROM consign_parked_delivery").await.remove(0);
    assert!(unready.contains(&reason), "{unready}");
    let log = program.log();
    let line = log.lines().find(|line| line.contains("cannot parse message;"));
    assert!(line.is_some_and(|line| line.contains("message_id=\"e-bad\"")), "{log}");

    deployment.insert_payment("e-good", 1, 7, 10).await;
    client.until("/readyz", "ready\n").await;
    drain(program).await;
}
