//! A proxy that fails Kafka's Produce requests on command, and forwards all other requests.
//!
//! A failed request never reaches the node. The proxy reads the requests that librdkafka sends without TLS and without
//! transactions: versions 9 to 12, with one partition each. Every request must have a response, so `acks=0` does not work.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::proxy::Proxy;
use crate::servers::{advertising, proxied, read_frame};

const PRODUCE: i16 = 0;
const NOT_ENOUGH_REPLICAS: i16 = 19;

/// How a Produce request fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The response of a leader with fewer in-sync replicas than `min.insync.replicas`.
    NotEnoughReplicas,
    /// The connection closes without a response.
    ClosedConnection,
}

/// Controls the proxies of any number of nodes. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct ProduceFaults(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    fault: Option<Fault>,
    failed: u64,
}

#[derive(Debug)]
struct Fault {
    topic: String,
    failure: Failure,
    tries_max: u32,
    /// How often each batch of records has failed. An idempotent producer retries with the same bytes.
    tries: HashMap<Vec<u8>, u32>,
}

impl ProduceFaults {
    /// Like [`proxied`], for the single Kafka node at `url`.
    pub async fn proxied(&self, url: &str) -> (Proxy, String) {
        let (proxy, through) = proxied(url).await;
        let node = advertising(url, proxy.address().port()).await;
        proxy.lead_to(self.in_front_of(node).await);
        (proxy, through)
    }

    /// Starts a proxy for `node`, and returns its address. It does not change the addresses that the node advertises.
    pub async fn in_front_of(&self, node: SocketAddr) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("no free port");
        let local = listener.local_addr().expect("a listener has an address");
        let faults = self.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(faults.clone().serve(client, node));
            }
        });
        local
    }

    /// Fails the requests for `topic` until [`Self::heal`] is called. This replaces an earlier fault.
    pub fn fail(&self, topic: &str, failure: Failure) {
        self.fail_tries(topic, failure, u32::MAX);
    }

    /// Fails the requests for `topic` until one batch of records has failed `tries` times.
    pub fn fail_tries(&self, topic: &str, failure: Failure, tries: u32) {
        self.lock().fault =
            Some(Fault { topic: topic.to_owned(), failure, tries_max: tries, tries: HashMap::new() });
    }

    /// Ends the fault.
    pub fn heal(&self) {
        self.lock().fault = None;
    }

    /// Returns whether a fault has yet to end.
    pub fn is_failing(&self) -> bool {
        self.lock().fault.is_some()
    }

    /// Number of requests that were failed, by all faults so far.
    pub fn failed(&self) -> u64 {
        self.lock().failed
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Handles one request of the connection at a time, as Kafka does, so the responses stay in order.
    async fn serve(self, mut client: TcpStream, node: SocketAddr) -> io::Result<()> {
        let mut server = TcpStream::connect(node).await?;
        let _ = (client.set_nodelay(true), server.set_nodelay(true));

        loop {
            let request = tokio::select! {
                request = read_frame(&mut client) => request?,
                // A node sends nothing unasked, so it has closed the connection.
                _ = server.read_u8() => return Ok(()),
            };

            let failed =
                Produce::parse(&request).and_then(|produce| Some((self.count_try(&produce)?, produce)));
            let response = match failed {
                Some((Failure::ClosedConnection, _)) => return Ok(()),
                Some((Failure::NotEnoughReplicas, produce)) => produce.error_response(NOT_ENOUGH_REPLICAS),
                None => {
                    server.write_all(&request).await?;
                    read_frame(&mut server).await?
                }
            };
            client.write_all(&response).await?;
        }
    }

    /// Counts the request and returns its failure, if the current fault applies to it.
    fn count_try(&self, produce: &Produce<'_>) -> Option<Failure> {
        let mut state = self.lock();
        let fault = state.fault.as_mut().filter(|fault| fault.topic.as_bytes() == produce.topic)?;
        let failure = fault.failure;

        let tries = fault.tries.entry(produce.records.to_vec()).or_default();
        *tries += 1;
        if *tries >= fault.tries_max {
            state.fault = None;
        }
        state.failed += 1;
        Some(failure)
    }
}

/// The fields of a Produce request, still encoded. A compact string or array begins with its length plus one.
struct Produce<'a> {
    correlation_id: &'a [u8],
    topic_length: u8,
    topic: &'a [u8],
    partition: &'a [u8],
    records: &'a [u8],
}

impl<'a> Produce<'a> {
    /// Returns `None` for other requests.
    fn parse(frame: &'a [u8]) -> Option<Self> {
        let mut rest = frame.get(4..)?;
        let mut take = |count: usize| rest.split_off(..count);
        let number = |bytes: &[u8]| i16::from_be_bytes([bytes[0], bytes[1]]);

        if number(take(2)?) != PRODUCE {
            return None;
        }
        let version = number(take(2)?);
        assert!((9..=12).contains(&version), "the proxy cannot read version {version} of a Produce request");
        let correlation_id = take(4)?;
        let client_id_length = number(take(2)?);
        take(usize::try_from(client_id_length).unwrap_or(0))?;

        // The header's tags (1), the null transactional id (1), acks (2) and the timeout (4).
        take(8)?;
        assert_eq!(take(1)?, [2], "the proxy needs one topic in each request");
        let topic_length = take(1)?[0];
        assert!(topic_length < 0x80, "the proxy needs a topic name of at most 126 bytes");
        let topic = take(usize::from(topic_length) - 1)?;
        assert_eq!(take(1)?, [2], "the proxy needs one partition in each request");
        let partition = take(4)?;

        Some(Self { correlation_id, topic_length, topic, partition, records: rest })
    }

    fn error_response(&self, code: i16) -> Vec<u8> {
        let body = [
            self.correlation_id,
            &[0, 2, self.topic_length], // no tags, and one topic
            self.topic,
            &[2], // one partition
            self.partition,
            &code.to_be_bytes(),
            &[0xff; 24],   // -1 as the offset, the append time and the log's start
            &[1, 0, 0, 0], // no record errors, no message, and no tags of the partition or topic
            &[0; 5],       // no throttle time, and no tags
        ]
        .concat();
        let length = u32::try_from(body.len()).expect("the response is short");
        [&length.to_be_bytes(), body.as_slice()].concat()
    }
}
