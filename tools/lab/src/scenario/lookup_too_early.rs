//! The connection drops while the provider is still processing, so an immediate lookup finds nothing.

use std::time::Duration;

use consign::effects::{Condition, Lookup, SecondCopy};
use consign_core::json::Json;

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::payment::Payment;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/messages", &["slow"]).await?;
    payment.commit_order().await?;
    if !payment.charge("order-1").await
        && consign_stub::send(payment.stub.address, "GET /charges?key=order-1", "", "")
            .await?
            .body
            .contains("[]")
    {
        process.record(Actor::Shop, Action::NothingFound, 1);
        payment.charge("order-1").await;
        // The stub provider runs in this process, so let it finish before exiting.
        payment.stub.charges().wait_for(|charges| *charges == 2).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/messages", &["slow"]).await?;
    payment.commit_request().await?;
    let mut options = payment.options(SecondCopy::Harmful);
    let found = Condition { statuses: vec![200..=200], values: Vec::new() };
    options.lookup = Some(Lookup {
        url: format!("http://{}/charges?key={{key}}", payment.stub.address)
            .parse()
            .expect("the lookup URL is valid"),
        absent: Condition {
            values: vec![("/charges".into(), vec![Json::Array(Vec::new())])],
            ..found.clone()
        },
        found,
        reference: Some("/charges/0".into()),
        event: None,
        settled: Duration::from_secs(6),
    });
    payment.relay(options).await
}
