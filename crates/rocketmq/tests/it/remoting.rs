//! A sender for the remoting protocol that shares no code with the client.

use consign_testkit::rocketmq::request;
use serde_json::json;

const SEND_MESSAGE: u32 = 10;
/// The flag of a half message.
const PREPARED: u32 = 4;

pub async fn send(broker: &str, topic: &str, id: &str, body: &[u8]) {
    let properties = format!("UNIQ_KEY\u{1}{id}\u{2}KEYS\u{1}{id}-key\u{2}TAGS\u{1}paid\u{2}");
    sent(broker, topic, &properties, 0, body).await;
}

/// Sends a half message dated 1970, which the broker discards in its next round of checks.
pub async fn send_expired_half(broker: &str, topic: &str, id: &str, body: &[u8]) {
    let properties =
        format!("UNIQ_KEY\u{1}{id}\u{2}TRAN_MSG\u{1}true\u{2}PGROUP\u{1}{topic}\u{2}colour\u{1}red\u{2}");
    sent(broker, topic, &properties, PREPARED, body).await;
}

async fn sent(broker: &str, topic: &str, properties: &str, flags: u32, body: &[u8]) {
    let fields = json!({
        "producerGroup": topic, "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1",
        "queueId": "0", "sysFlag": flags.to_string(), "bornTimestamp": "0", "flag": "0", "properties": properties,
        "reconsumeTimes": "0", "unitMode": "false", "batch": "false",
    });
    let header = json!({
        "code": SEND_MESSAGE, "language": "OTHER", "version": 473, "opaque": 7, "flag": 0, "extFields": fields,
    });
    request(broker, &header, body).await.unwrap();
}
