//! Shared by the provider scenarios: one order and its charge, made by naive code or with consign.

use std::sync::Arc;
use std::time::Duration;

use consign::NewEvent;
use consign::effects::{Options, SecondCopy};
use consign_broker::http::Provider;
use consign_core::route::DestinationName;
use consign_stub::{Stub, send};
use serde_json::json;

use crate::database::Transaction;
use crate::pipeline::{self, CHARGE, RelaySetup};
use crate::process::{Paid, Process, insert_order};
use crate::record::{Action, Actor};
use crate::shop;

pub const KEYS_FOR_A_DAY: SecondCopy = SecondCopy::Recognised(Duration::from_hours(24));

/// A scenario's order, and a stub provider that misbehaves for it.
pub struct Payment<'l> {
    process: &'l Process,
    pub stub: Stub,
    path: &'static str,
    body: String,
}

impl<'l> Payment<'l> {
    /// Starts the provider. The path `/refunds` honours idempotency keys, and `/messages` does not.
    pub async fn at(process: &'l Process, path: &'static str, quirks: &[&str]) -> anyhow::Result<Self> {
        Ok(Self {
            process,
            stub: process.sandbox.provider().await?,
            path,
            body: json!({ "order": 1, "quirks": quirks }).to_string(),
        })
    }

    pub async fn open_order(&self) -> anyhow::Result<Transaction> {
        let mut tx = self.process.database.begin().await?;
        insert_order(&mut tx, Paid::order(1)).await?;
        Ok(tx)
    }

    pub async fn commit_order(&self) -> anyhow::Result<()> {
        self.open_order().await?.commit().await?;
        self.process.record(Actor::Shop, Action::OrderCommitted, 1);
        Ok(())
    }

    /// Calls the provider directly and returns true if it reports a charge.
    pub async fn charge(&self, key: &str) -> bool {
        let answer = send(self.stub.address, &format!("POST {}", self.path), key, &self.body).await;
        let action = match answer.as_ref().map(|answer| answer.word(1)) {
            Ok("200") => Action::Charged,
            Ok("402") => Action::Declined,
            Ok(_) => Action::Failed,
            Err(_) => Action::LinkReset,
        };
        self.process.record(Actor::Shop, action, 1);
        action == Action::Charged
    }

    /// Inserts the order and the event that requests its charge, and leaves the transaction open.
    pub async fn open_request(&self) -> anyhow::Result<Transaction> {
        let mut tx = self.open_order().await?;
        shop::append_event(self.process, &mut tx, NewEvent::new(CHARGE, 1, self.body.clone())).await?;
        Ok(tx)
    }

    pub async fn commit_request(&self) -> anyhow::Result<()> {
        self.open_request().await?.commit().await?;
        self.process.record(Actor::Shop, Action::EventCommitted, 1);
        Ok(())
    }

    pub fn options(&self, duplicates: SecondCopy) -> Options {
        let mut options = Options::new(
            format!("http://{}{}", self.stub.address, self.path).parse().expect("the stub URL is valid"),
            duplicates,
        );
        options.allowed = vec!["127.0.0.1".parse().expect("the address is valid")];
        options
    }

    /// Runs a relay until it is idle.
    pub async fn relay(&self, options: Options) -> anyhow::Result<()> {
        let provider = Provider::new(DestinationName::new("provider"), options).await?;
        pipeline::run(
            self.process,
            vec![RelaySetup { provider: Some(Arc::new(provider)), ..RelaySetup::default() }],
            vec![],
        )
        .await
    }
}
