//! Operator queries and actions on every database: conflicts, dead letters, parked messages and purging.

mod conflicts;
mod cutoff;
mod dead;
mod history;
pub mod parked;
pub mod purge;
mod retention;
mod same_content;
mod sampled;
mod trace;
mod walks;

use consign_core::delivery::Message;
use consign_store::record::Audit;

use crate::site::Site;

fn message(id: &str, body: Vec<u8>) -> Message {
    Message {
        id: Some(id.into()),
        message_type: Some("OrderPaid".into()),
        headers: vec![("a".into(), "b".into())],
        body: body.into(),
        source: "points".into(),
        delivery_count: 4,
        ..Message::default()
    }
}

pub fn ada() -> Audit {
    Audit { actor: "ada".into(), detail: Some("ticket 7".into()) }
}

async fn audits(site: &Site) -> Vec<String> {
    site.lines("SELECT CONCAT_WS('|', actor, action, subject, detail) FROM consign_audit ORDER BY id").await
}
