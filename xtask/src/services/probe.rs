//! Readiness probes in each server's own protocol, because an open port does not prove readiness.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};

use super::catalog::Service;
use super::{rocketmq, rocketmq4};

const CONNECT_LIMIT: Duration = Duration::from_secs(1);
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Sends the protocol's greeting and returns true if the start of the reply is valid.
pub fn answers(service: Service, base: u16) -> bool {
    let port = service.port(base);
    match service {
        // The server sends first: length, sequence number, then protocol version 10, or 255 for an error.
        Service::Mysql | Service::Mysql80 | Service::Mariadb => {
            exchange(port, b"", 5).is_some_and(|bytes| bytes[4] == 10)
        }
        // Send a protocol 3.0 startup message. A reply of `R` requests or grants authentication.
        Service::Postgres | Service::Pgbouncer | Service::PostgresReplica | Service::Pgpool => {
            exchange(port, POSTGRES_STARTUP, 1).is_some_and(|bytes| bytes == b"R")
        }
        Service::Redis => {
            exchange(port, b"PING\r\n", 5).is_some_and(|bytes| bytes == b"+PONG")
                && service.tls_port(base).is_none_or(|port| connect(port).is_some())
        }
        Service::Nats => exchange(port, b"", 5).is_some_and(|bytes| bytes == b"INFO "),
        // Expect a method frame (connection.start).
        Service::Rabbitmq
        | Service::Rabbitmq4
        | Service::Rabbitmq4b
        | Service::Rabbitmq43
        | Service::Rabbitmqc1
        | Service::Rabbitmqc2
        | Service::Rabbitmqc3 => {
            exchange(port, b"AMQP\x00\x00\x09\x01", 1).is_some_and(|bytes| bytes == [1])
                && service.tls_port(base).is_none_or(|port| connect(port).is_some())
        }
        Service::Sqs => answers_http(port, "/health"),
        Service::Sns => answers_http(port, "/moto-api/data.json"),
        Service::Rocketmqproxy => speaks_http2(port),
        // The proxy accepts clients before the broker has registered its topics with the name server.
        Service::Rocketmq | Service::Rocketmqsync | Service::Rocketmqflush => {
            speaks_http2(port)
                && service
                    .rocketmq_ports(base)
                    .is_some_and(|ports| has_route(ports.name_server, rocketmq::TOPICS[0].0))
        }
        // The name server may still have the route of a broker that was just killed.
        Service::Rocketmq4 | Service::Rocketmq4b => {
            service.rocketmq4_broker_port(base).and_then(connect).is_some()
                && has_route(Service::Rocketmq4.port(base), rocketmq4::broker_name(service))
        }
        // The reply has its length, a correlation id, a throttle time and then the error code.
        Service::Kafka | Service::Kafka36 | Service::Kafkac1 | Service::Kafkac2 | Service::Kafkac3 => {
            exchange(port, KAFKA_FIND_COORDINATOR, 14).is_some_and(|bytes| bytes[12..] == [0, 0])
        }
    }
}

/// Request 10 in version 1, for the group `x`. The first such request makes Kafka create its topic of offsets.
const KAFKA_FIND_COORDINATOR: &[u8] = b"\0\0\0\x0e\0\x0a\0\x01\0\0\0\x01\xff\xff\0\x01x\0";

/// The HTTP/2 client preface, followed by an empty SETTINGS frame.
const HTTP2_START: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The type of the first frame that an HTTP/2 server sends.
const HTTP2_SETTINGS: u8 = 4;

fn answers_http(port: u16, path: &str) -> bool {
    let request = format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\r\n");
    exchange(port, request.as_bytes(), 12).is_some_and(|bytes| bytes.ends_with(b" 200"))
}

fn speaks_http2(port: u16) -> bool {
    exchange(port, HTTP2_START, 4).is_some_and(|bytes| bytes[3] == HTTP2_SETTINGS)
}

/// Returns true if the name server has a route for the topic.
fn has_route(port: u16, topic: &str) -> bool {
    let fields = json!({ "topic": topic });
    // Request code 105 queries a topic's route. The reply code is 0 if the route exists.
    let header = json!({ "code": 105, "extFields": fields, "flag": 0, "language": "OTHER", "opaque": 1,
                         "serializeTypeCurrentRPC": "JSON", "version": 0 });
    remoting_exchange(port, &header).is_some_and(|answer| answer["code"] == 0)
}

/// Sends a command without a body in RocketMQ's remoting protocol, and returns the reply header.
fn remoting_exchange(port: u16, header: &Value) -> Option<Value> {
    let header = header.to_string();
    let length = u32::try_from(header.len()).ok()?;
    // The total length, then the header length, whose first byte (zero) selects JSON.
    let request = [&(length + 4).to_be_bytes()[..], &length.to_be_bytes(), header.as_bytes()].concat();
    let mut stream = connect(port)?;
    stream.set_read_timeout(Some(ANSWER_LIMIT)).ok()?;
    stream.write_all(&request).ok()?;
    let mut lengths = [0; 8];
    stream.read_exact(&mut lengths).ok()?;
    let [_, _, _, _, 0, high, middle, low] = lengths else { return None };
    let mut answer = vec![0; usize::try_from(u32::from_be_bytes([0, high, middle, low])).ok()?];
    stream.read_exact(&mut answer).ok()?;
    serde_json::from_slice(&answer).ok()
}

const POSTGRES_STARTUP: &[u8] =
    b"\x00\x00\x00\x29\x00\x03\x00\x00user\x00postgres\x00database\x00postgres\x00\x00";

/// Returns true if the port can be bound. A connection attempt cannot detect this, because the local end of
/// an outgoing connection can occupy a port without listening.
pub fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

/// Asks an Erlang port mapper to exit. It refuses while a node is registered.
pub fn end_epmd(port: u16) {
    // A two-byte length, then KILL_REQ.
    let _ = exchange(port, b"\x00\x01k", 2);
}

fn exchange(port: u16, greeting: &[u8], answer_length: usize) -> Option<Vec<u8>> {
    let mut stream = connect(port)?;
    stream.set_read_timeout(Some(ANSWER_LIMIT)).ok()?;
    stream.write_all(greeting).ok()?;
    let mut answer = vec![0; answer_length];
    stream.read_exact(&mut answer).ok()?;
    Some(answer)
}

fn connect(port: u16) -> Option<TcpStream> {
    let stream =
        TcpStream::connect_timeout(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)), CONNECT_LIMIT).ok()?;
    // In the ephemeral port range, a socket can connect to itself if no server is listening.
    (stream.local_addr().ok() != stream.peer_addr().ok()).then_some(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn startup_message_states_its_own_length() {
        assert_eq!(POSTGRES_STARTUP.len(), 0x29);
    }

    #[test]
    fn port_with_a_listener_is_not_free() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();

        assert!(!is_free(listener.local_addr().unwrap().port()));
    }
}
