//! Fuzz tests for the responses that a producer reads, and for the batches that it writes.

use bytes::Buf;
use futures_util::FutureExt;
use seeded_fuzz::run;

use super::route::PublishRoute;
use super::send::{EncodedMessage, Queue, SendResponse, request};
use crate::Message;
use crate::admin::command::RemotingCommand;
use crate::admin::connection::read_command;
use crate::admin::fastjson;

const ROUTE: &str = r#"{"orderTopicConf":"b:2;a:4","brokerDatas":[{"brokerName":"a","brokerAddrs":{0:"a:1"}}],
    "queueDatas":[{"brokerName":"a","readQueueNums":8,"writeQueueNums":8,"perm":6}]}"#;

fn read_all(mut stream: &[u8]) -> Vec<SendResponse> {
    let next = || read_command(&mut stream, "broker", "to fuzz").now_or_never()?.ok();
    std::iter::from_fn(next).map(|command| SendResponse::new(&command)).collect()
}

/// A stream yields exactly its complete responses, and damaged responses and routes cause no panic.
#[test]
fn classic_responses() {
    run("classic_responses", |source| {
        let remark = Some(source.text(5, &["busy", "\n", "\""]));
        let code = i32::try_from(source.below(20)).expect("small");
        let response = RemotingCommand { flag: 1, remark, ..RemotingCommand::request(code) }
            .with("queueOffset", source.number().to_string());
        let frame = response.encode();
        let stream = frame.repeat(3);
        let cut = source.index(stream.len() + 1);

        assert_eq!(read_all(&stream[..cut]), vec![SendResponse::new(&response); cut / frame.len()]);

        read_all(&source.mutated(&stream));
        let _either = fastjson::parse(&source.mutated(ROUTE.as_bytes())).map(PublishRoute::new);
    });
}

/// No text can add a property to its message, or damage the next message of its batch.
#[test]
fn classic_batches() {
    run("classic_batches", |source| {
        let tag = format!("t{}", source.text(4, &["\u{1}", "\u{2}", "DELAY", "3"]));
        let message = Message { tag: Some(tag.clone()), body: source.bytes(60).into(), ..Message::default() };
        let encoded = EncodedMessage::new(&message);
        assert_eq!(encoded.is_err(), tag.contains(['\u{1}', '\u{2}']));
        let Ok(encoded) = encoded else { return };
        let queue = Queue { topic: "t".into(), broker: "a".into(), id: 0 };

        let mut batch = request(&queue, &[&encoded, &encoded]).body;

        for _ in 0..2 {
            batch.advance(16);
            let length = batch.get_u32() as usize;
            assert_eq!(batch.split_to(length), message.body);
            let length = usize::from(batch.get_u16());
            assert_eq!(batch.split_to(length), format!("TAGS\u{1}{tag}\u{2}"));
        }
        assert!(batch.is_empty());
    });
}
