//! The provider declines a card with 402. That is a final decision, and retrying does not help.

use consign::effects::{AnswerRule, Condition, Meaning, Verdict};

use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};


pub async fn naive(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &["decline"; 3]).await?;
payment.commit_order().await?;
for _ in 0..3 { if payment.charge("order-1").await { break; } } Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &["decline"; 3]).await?;
payment.commit_request().await?;
let mut options = payment.options(KEYS_FOR_A_DAY);
options.answers = vec![AnswerRule { condition: Condition { statuses: vec![402..=402], values: Vec::new() }, meaning: Meaning::Decided(Verdict::Confirmed), event: Some("ChargeDeclined".into()), reference: None }];
payment.relay(options).await?;
let mailbox = life.mailbox().await?;
while let Some(letter) = mailbox.next().await? {
let event: serde_json::Value = serde_json::from_slice(&letter.body)?;
let order = event["aggregate_id"].as_str().unwrap_or_default();
life.database.execute("UPDATE purchase_order SET status = 'DECLINED' WHERE id = ?", &[order.into()]).await?;
life.tell(Actor::Consumer, What::EffectCommitted, 1);
mailbox.ack(letter).await?; } Ok(())
}
