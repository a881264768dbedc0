//! A scripted AMQP server on the loopback interface. It has its own codec, so that a bug in the client's
//! codec cannot be hidden by the same bug in the test.

use std::sync::mpsc;
use std::time::Duration;

use consign_amqp::{ConnectOptions, Connection, Properties, Publication, Publisher, Verdict};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout};

/// Timeout for expected events. It is under half a heartbeat, so a heartbeat cannot hide a missed wakeup.
pub const TIMEOUT: Duration = Duration::from_secs(25);

pub async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    let outcome = timeout(TIMEOUT, future).await;
    outcome.unwrap_or_else(|_| panic!("timed out after {TIMEOUT:?} waiting for {what}"))
}

pub fn far() -> Instant {
    Instant::now() + Duration::from_mins(2)
}

/// While this guard exists, only [`tokio::time::advance`] moves the clock, however slow the machine is.
pub struct StoppedClock {
    _held: mpsc::Sender<()>,
}

pub fn stop_clock() -> StoppedClock {
    tokio::time::pause();
    // A running blocking task stops the paused clock from jumping to the next timer. The task has a timeout,
    // so that a hanging test still fails.
    let (held, released) = mpsc::channel();
    tokio::task::spawn_blocking(move || released.recv_timeout(TIMEOUT));
    StoppedClock { _held: held }
}

impl Drop for StoppedClock {
    fn drop(&mut self) {
        tokio::time::resume();
    }
}

pub fn message(id: &str) -> Publication {
    Publication {
        exchange: "events".to_owned(),
        routing_key: "order.paid".to_owned(),
        properties: Properties { message_id: Some(id.to_owned()), ..Properties::default() },
        body: "{}".into(),
    }
}

#[derive(Clone, Copy)]
pub struct Tune {
    pub channel_max: u16,
    pub frame_max: u32,
    pub heartbeat: u16,
}

impl Default for Tune {
    fn default() -> Self {
        Self { channel_max: 2047, frame_max: 131_072, heartbeat: 60 }
    }
}

pub struct Listener(TcpListener);

impl Listener {
    pub async fn bind() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    pub fn options(&self) -> ConnectOptions {
        let address = self.0.local_addr().unwrap();
        format!("amqp://app:s3cr3t@{address}/orders?heartbeat=60").parse().unwrap()
    }

    pub async fn accept(&self) -> Peer {
        let (stream, _) = soon("a connection", self.0.accept()).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Peer { stream, sliced: false }
    }

    pub async fn serve(&self, tune: Tune) -> Peer {
        let mut peer = self.accept().await;
        peer.greet().await;
        peer.send(&method(
            0,
            10,
            30,
            &[&tune.channel_max.to_be_bytes(), &tune.frame_max.to_be_bytes(), &tune.heartbeat.to_be_bytes()],
        ))
        .await;
        peer.expect(0, 10, 31).await;
        let open = peer.expect(0, 10, 40).await;
        assert_eq!(open, b"\x06orders\0\0");
        peer.send(&method(0, 10, 41, &[&[0]])).await;
        peer
    }
}

pub async fn connected(tune: Tune) -> (Connection, Peer) {
    let listener = Listener::bind().await;
    let options = listener.options();
    let (connection, peer) = tokio::join!(Connection::open(&options), listener.serve(tune));
    (connection.unwrap(), peer)
}

pub async fn publishing() -> (Connection, Publisher, Peer) {
    let (connection, mut peer) = connected(Tune::default()).await;
    let publisher = peer.publisher(&connection).await;
    (connection, publisher, peer)
}

#[derive(Debug)]
pub struct Frame {
    pub kind: u8,
    pub channel: u16,
    pub payload: Vec<u8>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Published {
    pub channel: u16,
    pub exchange: String,
    pub routing_key: String,
    pub message_id: String,
    pub body: Vec<u8>,
}

pub struct Peer {
    pub stream: TcpStream,
    /// Whether to send one byte at a time.
    pub sliced: bool,
}

impl Peer {
    /// Reads the protocol header, sends `connection.start`, and returns the arguments of `start-ok`.
    pub async fn greet(&mut self) -> Vec<u8> {
        let mut header = [0; 8];
        soon("the protocol header", self.stream.read_exact(&mut header)).await.unwrap();
        assert_eq!(&header, b"AMQP\0\0\x09\x01");
        let capabilities = table(&[("publisher_confirms", b"t\x01"), ("basic.nack", b"t\x00")]);
        let server = table(&[
            ("product", &long_text("Scripted")),
            ("version", &long_text("1.2.3")),
            ("capabilities", &[b"F", &capabilities[..]].concat()),
        ]);
        let arguments: [&[u8]; 4] = [b"\x00\x09", &server, b"\0\0\0\x0ePLAIN AMQPLAIN", b"\0\0\0\x05en_US"];
        self.send(&method(0, 10, 10, &arguments)).await;
        self.expect(0, 10, 11).await
    }

    pub async fn send(&mut self, bytes: &[u8]) {
        let pieces = if self.sliced { 1 } else { bytes.len().max(1) };
        for piece in bytes.chunks(pieces) {
            soon("writing to the client", self.stream.write_all(piece)).await.unwrap();
            if self.sliced {
                tokio::task::yield_now().await;
            }
        }
    }

    pub async fn frame_or_end(&mut self) -> Option<Frame> {
        let mut header = [0; 7];
        soon("a frame from the client", self.stream.read_exact(&mut header)).await.ok()?;
        let length = u32::from_be_bytes(header[3..7].try_into().unwrap()) as usize;
        let mut payload = vec![0; length + 1];
        soon("the payload of a frame", self.stream.read_exact(&mut payload)).await.ok()?;
        assert_eq!(payload.pop(), Some(0xCE));
        Some(Frame { kind: header[0], channel: u16::from_be_bytes([header[1], header[2]]), payload })
    }

    pub async fn frame(&mut self) -> Frame {
        loop {
            let frame = self.frame_or_end().await.expect("the client closed the connection");
            if frame.kind != 8 {
                return frame;
            }
        }
    }

    pub async fn expect(&mut self, channel: u16, class: u16, number: u16) -> Vec<u8> {
        let frame = self.frame().await;
        let id = [class.to_be_bytes(), number.to_be_bytes()].concat();
        assert_eq!((frame.kind, frame.channel, &frame.payload[..4]), (1, channel, &id[..]), "{frame:?}");
        frame.payload[4..].to_vec()
    }

    pub async fn channel_opened(&mut self) -> u16 {
        let frame = self.frame().await;
        assert_eq!((frame.kind, &frame.payload[..]), (1, &b"\0\x14\0\x0a\0"[..]));
        self.send(&method(frame.channel, 20, 11, &[&[0; 4]])).await;
        frame.channel
    }

    pub async fn publisher(&mut self, connection: &Connection) -> Publisher {
        let (publisher, ()) = tokio::join!(connection.open_publisher(), async {
            let channel = self.channel_opened().await;
            assert_eq!(self.expect(channel, 85, 10).await, [0]);
            self.send(&method(channel, 85, 11, &[])).await;
        });
        publisher.unwrap()
    }

    pub async fn published(&mut self) -> Published {
        let frame = self.frame().await;
        assert_eq!((frame.kind, &frame.payload[..4]), (1, &b"\0\x3c\0\x28"[..]), "{frame:?}");
        let channel = frame.channel;
        let mut arguments = &frame.payload[6..];
        let exchange = take_short(&mut arguments);
        let routing_key = take_short(&mut arguments);
        assert_eq!(arguments, [1], "only the mandatory flag should be set");
        let header = self.frame().await;
        assert_eq!((header.kind, header.channel, &header.payload[..4]), (2, channel, &b"\0\x3c\0\0"[..]));
        let size = u64::from_be_bytes(header.payload[4..12].try_into().unwrap());
        let message_id = message_id(&header.payload[12..]);
        let mut body = Vec::new();
        while (body.len() as u64) < size {
            let part = self.frame().await;
            assert_eq!((part.kind, part.channel), (3, channel));
            body.extend_from_slice(&part.payload);
        }
        assert_eq!(body.len() as u64, size);
        Published { channel, exchange, routing_key, message_id, body }
    }

    pub async fn published_ids(&mut self, count: usize) -> Vec<String> {
        let mut ids = Vec::with_capacity(count);
        for _ in 0..count {
            ids.push(self.published().await.message_id);
        }
        ids
    }

    /// Publishes `count` messages with the ids `1`, `2` and so on, and reads them without confirming any.
    pub async fn unconfirmed<'a>(
        &mut self,
        publisher: &'a Publisher,
        count: usize,
    ) -> Vec<impl Future<Output = Verdict> + use<'a>> {
        let waiting =
            (1..=count).map(|number| publisher.publish(message(&number.to_string()), far())).collect();
        self.published_ids(count).await;
        waiting
    }

    /// Asserts that a new message is the next one on the wire, and that an ack of tag 1 confirms it.
    pub async fn assert_first_publish_is_acked(&mut self, publisher: &Publisher, channel: u16) {
        let waiting = publisher.publish(message("probe"), far());
        let published = self.published().await;
        assert_eq!((published.channel, published.message_id.as_str()), (channel, "probe"));
        self.send(&ack(channel, 1, false)).await;
        assert_eq!(soon("a verdict", waiting).await, acked(1));
    }

    pub fn reset(self) {
        self.stream.set_zero_linger().unwrap();
    }
}

fn take_short(bytes: &mut &[u8]) -> String {
    let (text, rest) = bytes[1..].split_at(usize::from(bytes[0]));
    *bytes = rest;
    String::from_utf8(text.to_vec()).unwrap()
}

fn message_id(list: &[u8]) -> String {
    let flags = u16::from_be_bytes([list[0], list[1]]);
    let mut rest = &list[2..];
    for bit in (7..16).rev() {
        if flags & 1 << bit == 0 {
            continue;
        }
        match bit {
            13 => {
                let length = u32::from_be_bytes(rest[..4].try_into().unwrap()) as usize;
                rest = &rest[4 + length..];
            }
            11 | 12 => rest = &rest[1..],
            7 => return take_short(&mut rest),
            _ => drop(take_short(&mut rest)),
        }
    }
    panic!("a message without an id: flags {flags:016b}");
}

pub fn frame(kind: u8, channel: u16, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap();
    [&[kind][..], &channel.to_be_bytes(), &length.to_be_bytes(), payload, &[0xCE]].concat()
}

pub fn method(channel: u16, class: u16, number: u16, arguments: &[&[u8]]) -> Vec<u8> {
    let id = [class.to_be_bytes(), number.to_be_bytes()].concat();
    frame(1, channel, &[&id[..], &arguments.concat()].concat())
}

pub fn short_text(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat()
}

pub fn long_text(text: &str) -> Vec<u8> {
    let length = u32::try_from(text.len()).unwrap();
    [b"S", &length.to_be_bytes()[..], text.as_bytes()].concat()
}

/// Encodes a field table. Each value must include its type tag.
pub fn table(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut content = Vec::new();
    for (key, value) in entries {
        content.extend(short_text(key));
        content.extend_from_slice(value);
    }
    [&u32::try_from(content.len()).unwrap().to_be_bytes()[..], &content].concat()
}

/// Encodes a content header, and the body in frames of at most `part` bytes.
pub fn content(channel: u16, properties: &[u8], body: &[u8], part: usize) -> Vec<u8> {
    let size = (body.len() as u64).to_be_bytes();
    let mut bytes = frame(2, channel, &[b"\0\x3c\0\0", &size[..], properties].concat());
    for part in body.chunks(part) {
        bytes.extend(frame(3, channel, part));
    }
    bytes
}

pub fn id_property(message_id: &str) -> Vec<u8> {
    [&0x0080_u16.to_be_bytes()[..], &short_text(message_id)].concat()
}

pub fn ack(channel: u16, tag: u64, multiple: bool) -> Vec<u8> {
    method(channel, 60, 80, &[&tag.to_be_bytes(), &[u8::from(multiple)]])
}

pub fn nack(channel: u16, tag: u64, multiple: bool) -> Vec<u8> {
    method(channel, 60, 120, &[&tag.to_be_bytes(), &[u8::from(multiple)]])
}

pub fn returned(channel: u16, message_id: &str) -> Vec<u8> {
    let arguments: [&[u8]; 4] =
        [&312_u16.to_be_bytes(), &short_text("NO_ROUTE"), &short_text("events"), &short_text("order.paid")];
    [method(channel, 60, 50, &arguments), content(channel, &id_property(message_id), b"{}", 1)].concat()
}

/// Encodes `channel.close`, or `connection.close` on channel 0.
pub fn close(channel: u16, code: u16, text: &str) -> Vec<u8> {
    let (class, number) = if channel == 0 { (10, 50) } else { (20, 40) };
    method(channel, class, number, &[&code.to_be_bytes(), &short_text(text), &[0; 4]])
}

pub fn acked(tag: u64) -> Verdict {
    Verdict::Acked { tag: tag.try_into().unwrap() }
}
