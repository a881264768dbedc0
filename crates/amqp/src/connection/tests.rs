//! Tests the connection's task over an in-memory stream.

use std::num::NonZeroU16;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufWriter, DuplexStream, duplex};
use tokio::time::{sleep, timeout};

use super::*;
use crate::consumer::{Consumer, DeliveryHandle};
use crate::properties::Properties;
use crate::publisher::Publication;
use crate::verdict::Verdict;

const CHANNEL_OPEN_OK: &[u8] = b"\x01\0\x01\0\0\0\x08\0\x14\0\x0b\0\0\0\0\xCE";

async fn greet(server: &mut DuplexStream) {
    introduce(server, "PLAIN").await;
    let tune = b"\x01\0\0\0\0\0\x0c\0\x0a\0\x1e\0\0\0\0\0\0\0\0\xCE";
    server.write_all(tune).await.unwrap();
    frame(server).await;
    frame(server).await;
    server.write_all(b"\x01\0\0\0\0\0\x05\0\x0a\0\x29\0\xCE").await.unwrap();
}

/// Sends `connection.start` with the given mechanisms, and returns the client's reply.
async fn introduce(server: &mut DuplexStream, mechanisms: &str) -> Vec<u8> {
    let mut header = [0; 8];
    server.read_exact(&mut header).await.unwrap();
    let length = u8::try_from(mechanisms.len()).unwrap();
    let start = b"\x00\x0a\x00\x0a\x00\x09\0\0\0\0\0\0\0";
    let words = [&[length][..], mechanisms.as_bytes(), b"\0\0\0\x05en_US"].concat();
    server.write_all(&[&[1, 0, 0, 0, 0, 0, 23 + length][..], start, &words, &[0xCE]].concat()).await.unwrap();
    frame(server).await
}

/// Shorter than the heartbeat interval, so that a heartbeat cannot hide a missing flush.
const SOONER_THAN_A_HEARTBEAT: Duration = Duration::from_secs(5);

async fn frame(server: &mut DuplexStream) -> Vec<u8> {
    let read = async {
        let mut header = [0; 7];
        server.read_exact(&mut header).await.unwrap();
        let length = u32::from_be_bytes(header[3..].try_into().unwrap()) as usize;
        let mut payload = vec![0; length + 1];
        server.read_exact(&mut payload).await.unwrap();
        assert_eq!(payload.pop(), Some(0xCE));
        payload
    };
    timeout(SOONER_THAN_A_HEARTBEAT, read)
        .await
        .expect("the client should write without waiting for a heartbeat")
}

/// `BufWriter` stands in for TLS, which also buffers bytes until it is flushed.
#[tokio::test(start_paused = true)]
async fn a_buffering_stream_is_flushed() {
    let (client, mut server) = duplex(64 * 1024);
    let options = ConnectOptions::default();
    let deadline = Instant::now() + options.connection_timeout;
    let answers = tokio::spawn(async move {
        greet(&mut server).await;
        // Without a flush, the paused clock would jump to the next timer and time out here.
        let mut open = [0; 13];
        server.read_exact(&mut open).await.unwrap();
        assert_eq!(&open, b"\x01\0\x01\0\0\0\x05\0\x14\0\x0a\0\xCE");
        server.write_all(CHANNEL_OPEN_OK).await.unwrap();
        server
    });
    let connection = Connection::establish(BufWriter::new(client), &options, deadline).await.unwrap();
    let channel = connection.open_channel().await.unwrap();
    assert_eq!(channel.id().number, 1);
    answers.await.unwrap();
}

fn delivery(tag: u8) -> Vec<u8> {
    let method = [b"\0\x3c\0\x3c\x01c\0\0\0\0\0\0\0", &[tag][..], b"\0\0\0"].concat();
    let header = b"\x02\0\x01\0\0\0\x0e\0\x3c\0\0\0\0\0\0\0\0\0\0\0\0\xCE";
    [&b"\x01\0\x01\0\0\0\x11"[..], &method, &[0xCE], header].concat()
}

/// Opens a consumer with `count` deliveries and a publisher, over a stream that buffers `capacity` bytes.
async fn holding(capacity: usize, count: u8) -> (Consumer, Vec<DeliveryHandle>, Publisher, DuplexStream) {
    let (client, mut server) = duplex(capacity);
    let options = ConnectOptions::default();
    let deadline = Instant::now() + options.connection_timeout;
    let served = tokio::spawn(async move {
        greet(&mut server).await;
        let qos_ok = b"\x01\0\x01\0\0\0\x04\0\x3c\0\x0b\xCE";
        let consume_ok = b"\x01\0\x01\0\0\0\x06\0\x3c\0\x15\x01c\xCE";
        let second_open_ok = b"\x01\0\x02\0\0\0\x08\0\x14\0\x0b\0\0\0\0\xCE";
        let select_ok = b"\x01\0\x02\0\0\0\x04\0\x55\0\x0b\xCE";
        for answer in [CHANNEL_OPEN_OK, qos_ok, consume_ok, second_open_ok, select_ok] {
            frame(&mut server).await;
            server.write_all(answer).await.unwrap();
        }
        for tag in 1..=count {
            server.write_all(&delivery(tag)).await.unwrap();
        }
        server
    });
    let connection = Connection::establish(client, &options, deadline).await.unwrap();
    let prefetch = ConsumeOptions::new(NonZeroU16::new(count.into()).unwrap());
    let mut consumer = connection.open_consumer("points", prefetch).await.unwrap();
    let publisher = connection.open_publisher().await.unwrap();
    let mut handles = Vec::new();
    for _ in 0..count {
        handles.push(consumer.next().await.unwrap().handle);
    }
    (consumer, handles, publisher, served.await.unwrap())
}

/// With the clock paused, this returns once all other tasks are idle.
async fn idle() {
    sleep(Duration::from_millis(1)).await;
}

fn ack(tag: u8, multiple: u8) -> Vec<u8> {
    [&b"\0\x3c\0\x50\0\0\0\0\0\0\0"[..], &[tag, multiple]].concat()
}

fn message(id: &str) -> Publication {
    Publication {
        exchange: String::new(),
        routing_key: String::new(),
        properties: Properties { message_id: Some(id.to_owned()), ..Properties::default() },
        body: vec![b'x'; 100].into(),
    }
}

/// An ack is 21 bytes, so the stream buffers three acks and part of the fourth.
#[tokio::test(start_paused = true)]
async fn acks_gather_while_the_socket_takes_nothing() {
    let (_consumer, handles, _publisher, mut server) = holding(64, 7).await;

    for handle in handles {
        handle.ack().unwrap();
        idle().await;
    }

    for (tag, multiple) in [(1, 0), (2, 0), (3, 0), (4, 0), (7, 1)] {
        assert_eq!(frame(&mut server).await, ack(tag, multiple), "ack of {tag}");
    }
}

/// Acks must not starve on a connection that always has something to publish.
#[tokio::test(start_paused = true)]
async fn acks_go_before_what_is_published_after_the_socket_moved_again() {
    let (_consumer, mut handles, publisher, mut server) = holding(64, 1).await;
    let deadline = Instant::now() + Duration::from_mins(1);

    let _first = publisher.publish(message("first"), deadline);
    idle().await;
    handles.remove(0).ack().unwrap();
    idle().await;
    frame(&mut server).await;
    idle().await;
    let _second = publisher.publish(message("second"), deadline);
    idle().await;

    let _header = frame(&mut server).await;
    let body = frame(&mut server).await;
    assert_eq!(body, [b'x'; 100]);
    assert_eq!(frame(&mut server).await, ack(1, 0));
    assert_eq!(frame(&mut server).await[..4], *b"\0\x3c\0\x28");
}

/// The socket is full and the queued publish is cancelled, which leaves only the ack to write.
#[tokio::test(start_paused = true)]
async fn acks_behind_a_cancelled_publish_are_written() {
    let (_consumer, handles, publisher, mut server) = holding(63, 4).await;
    let mut handles = handles.into_iter();
    for handle in handles.by_ref().take(3) {
        handle.ack().unwrap();
        idle().await;
    }

    let late = publisher.publish(message("late"), Instant::now() + Duration::from_secs(1));
    idle().await;
    handles.next().unwrap().ack().unwrap();
    assert!(matches!(late.await, Verdict::NotSent { .. }));

    for tag in 1..=4 {
        assert_eq!(frame(&mut server).await, ack(tag, 0));
    }
}

/// A publish without a verdict would occupy an in-flight slot forever. The test uses more threads than
/// processors, so that threads are often preempted in the middle of a publish.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_publish_is_answered_while_the_connection_ends() {
    const ROUNDS: usize = 300;
    const PUBLISHING: usize = 8;
    for round in 0..ROUNDS {
        let (_consumer, _handles, publisher, server) = holding(64 * 1024, 1).await;
        let deadline = Instant::now() + Duration::from_mins(1);
        let publish_to_the_end = |publisher: Publisher| {
            std::thread::spawn(move || {
                let mut verdicts = Vec::new();
                while publisher.is_open() {
                    verdicts.push(publisher.publish(message("asked"), deadline));
                }
                verdicts
            })
        };
        let publishing: Vec<_> = (0..PUBLISHING).map(|_| publish_to_the_end(publisher.clone())).collect();
        drop(server);
        for verdicts in publishing {
            for verdict in tokio::task::spawn_blocking(|| verdicts.join().unwrap()).await.unwrap() {
                let answered = timeout(Duration::from_secs(20), verdict).await;
                assert!(answered.is_ok(), "no verdict in round {round}");
            }
        }
    }
}

mod mechanisms {
    use super::*;
    use crate::options::TlsOptions;

    /// Returns the client's reply to a server that offers `mechanisms`.
    async fn answered(mechanisms: &'static str, options: ConnectOptions) -> Result<Vec<u8>, ConnectError> {
        let (client, mut server) = duplex(64 * 1024);
        let introducing = tokio::spawn(async move { introduce(&mut server, mechanisms).await });
        let deadline = Instant::now() + Duration::from_mins(1);
        tokio::select! {
            biased;
            Ok(answer) = introducing => Ok(answer),
            Err(refused) = Connection::establish(client, &options, deadline) => Err(refused),
            else => unreachable!("the handshake cannot complete"),
        }
    }

    #[tokio::test]
    async fn external_is_used_when_plain_is_not_offered() {
        let certified = || {
            let tls = TlsOptions { client_cert: Some("client.pem".into()), ..TlsOptions::default() };
            ConnectOptions { tls: Some(tls), ..ConnectOptions::default() }
        };
        let contains = |answer: &[u8], part: &[u8]| answer.windows(part.len()).any(|window| window == part);

        let external = answered("EXTERNAL", certified()).await.unwrap();
        let both = answered("EXTERNAL PLAIN", certified()).await.unwrap();
        let without = answered("EXTERNAL", ConnectOptions::default()).await.unwrap_err();

        assert!(contains(&external, b"\x08EXTERNAL\0\0\0\0\x05en_US"));
        assert!(contains(&both, b"\x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US"));
        assert!(without.to_string().contains("supports only EXTERNAL"), "{without}");
    }
}
