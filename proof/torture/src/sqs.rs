//! The queues of a round on the SQS emulator, and a client for them that shares no code with consign's adapter.
//!
//! A queue gives each message to one reader, but the consumers and the audit both need it. The relays therefore
//! publish to one queue, and a [`Tap`] records each message and moves it to the queue of the consumers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use crate::audit::Received;
use crate::fleet::Mode;

/// Dummy credentials, which also keep consign from looking for real ones.
pub const CLIENT_VARIABLES: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test"), ("AWS_EC2_METADATA_DISABLED", "true")];
const ACCOUNT: &str = "123456789012";

/// Returns the queues of the relays and of the consumers. Ordered mode uses FIFO queues.
fn queue_names(name: &str, mode: Mode) -> [String; 2] {
    let suffix = if mode == Mode::Ordered { ".fifo" } else { "" };
    ["audit", "effects"].map(|purpose| format!("{name}-{purpose}{suffix}"))
}

/// Returns the destination, the route and the start of the consumer.
pub fn sections(name: &str, mode: Mode, endpoint: SocketAddr) -> String {
    let [audit, effects] = queue_names(name, mode);
    format!(
        r#"type = "sqs"
url = "sqs://us-east-1/{ACCOUNT}?endpoint=http://{endpoint}"
queue = [{{ name = "{audit}" }}, {{ name = "{effects}", visibility_seconds = 3 }}]

[[route]]
event_type = "*"
destination = "main"
key = "{audit}"

[[consumer]]
queue = "{effects}""#
    )
}

pub struct Tap {
    is_ending: Arc<AtomicBool>,
    task: JoinHandle<Result<Vec<Received>>>,
}

impl Tap {
    pub fn start(server: SocketAddr, name: &str, mode: Mode) -> Self {
        let urls = queue_names(name, mode).map(|queue| format!("http://{server}/{ACCOUNT}/{queue}"));
        let is_ending = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_ending);
        let task = tokio::spawn(async move {
            let copies = move_messages(server, &urls, &flag).await;
            copies.inspect_err(|error| eprintln!("torture: the tap failed: {error:#}"))
        });
        Self { is_ending, task }
    }

    /// Reads the rest of the relays' queue, deletes both queues, and returns all messages in their order.
    pub async fn finish(self) -> Result<Vec<Received>> {
        self.is_ending.store(true, Ordering::Relaxed);
        self.task.await?
    }
}

async fn move_messages(
    server: SocketAddr,
    [from, to]: &[String; 2],
    is_ending: &AtomicBool,
) -> Result<Vec<Received>> {
    let mut copies = Vec::new();
    loop {
        let is_last = is_ending.load(Ordering::Relaxed);
        let receive = json!({
            "QueueUrl": from, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 1, "VisibilityTimeout": 600,
            "MessageAttributeNames": ["All"], "AttributeNames": ["All"],
        });
        let response = call(server, "ReceiveMessage", &receive).await?;
        let Some(messages) = response["Messages"].as_array().filter(|messages| !messages.is_empty()) else {
            if is_last {
                break;
            }
            continue;
        };
        let mut sends = Vec::new();
        let mut deletions = Vec::new();
        for message in messages {
            let id = &message["MessageId"];
            let attributes = &message["MessageAttributes"];
            let text = |name: &str| attributes[name]["StringValue"].as_str();
            copies.push(Received {
                event_id: text("ce_id").context("a message has no attribute ce_id")?.into(),
                body: message["Body"].as_str().context("a message has no body")?.into(),
                marked: text("consign-headers").is_some_and(|json| json.contains("\"consign-repeat\"")),
                ..Received::default()
            });
            let mut send =
                json!({ "Id": id, "MessageBody": message["Body"], "MessageAttributes": attributes });
            if let Some(group) = message["Attributes"].get("MessageGroupId") {
                send["MessageGroupId"] = group.clone();
                send["MessageDeduplicationId"] = id.clone();
            }
            sends.push(send);
            deletions.push(json!({ "Id": id, "ReceiptHandle": message["ReceiptHandle"] }));
        }
        call(server, "SendMessageBatch", &json!({ "QueueUrl": to, "Entries": sends })).await?;
        call(server, "DeleteMessageBatch", &json!({ "QueueUrl": from, "Entries": deletions })).await?;
    }
    for url in [from, to] {
        call(server, "DeleteQueue", &json!({ "QueueUrl": url })).await?;
    }
    Ok(copies)
}

/// Sends a request in the JSON protocol of SQS. The emulator checks no signature.
async fn call(server: SocketAddr, action: &str, body: &Value) -> Result<Value> {
    let body = body.to_string();
    let request = format!(
        "POST / HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\nX-Amz-Target: AmazonSQS.{action}\r\n\
         Content-Type: application/x-amz-json-1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (head, body) = response.split_once("\r\n\r\n").context("the response is incomplete")?;
    let result: Value = serde_json::from_str(body).unwrap_or_default();
    let has_failed = result["Failed"].as_array().is_some_and(|entries| !entries.is_empty());
    ensure!(head.starts_with("HTTP/1.1 200") && !has_failed, "{action} failed: {body}");
    Ok(result)
}
