//! The provider declines a card with 402. That is a final decision, and retrying does not help.

use consign::effects::{AnswerRule, Condition, Meaning, Verdict};

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &["decline"; 3]).await?;
    payment.commit_order().await?;
    for _ in 0..3 {
        if payment.charge("order-1").await {
            break;
        }
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &["decline"; 3]).await?;
    payment.commit_request().await?;
    let mut options = payment.options(KEYS_FOR_A_DAY);
    options.answers = vec![AnswerRule {
        condition: Condition { statuses: vec![402..=402], values: Vec::new() },
        meaning: Meaning::Decided(Verdict::Confirmed),
        event: Some("ChargeDeclined".into()),
        reference: None,
    }];
    payment.relay(options).await?;
    let queue = process.queue().await?;
    while let Some(delivery) = queue.next().await? {
        let event: serde_json::Value = serde_json::from_slice(&delivery.body)?;
        let order = event["aggregate_id"].as_str().unwrap_or_default();
        process
            .database
            .execute("UPDATE purchase_order SET status = 'DECLINED' WHERE id = ?", &[order.into()])
            .await?;
        process.record(Actor::Consumer, Action::EffectCommitted, 1);
        queue.ack(delivery).await?;
    }
    Ok(())
}
