//! Tests requests and responses on the wire, against a loopback server that replies with fixed bytes.

use std::io::Write;
use std::net::SocketAddr;

use consign_core::effect::{Attempt, InDoubtCall, InDoubtLog, OutgoingCall, Past, Verdict};
use consign_core::outcome::Proof;
use consign_core::ports::StoreError;
use flate2::Compression;
use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::connection::HttpResponse;
use super::tests::{condition, event, options, sealed};
use super::*;

const MINUTE: Duration = Duration::from_mins(1);
/// The maximum number of response headers, not counting Content-Length.
const HEADERS_BESIDE_LENGTH: usize = 999;

/// The time since the previous call ended without a response, or `None` if there was no previous call.
pub(super) struct Earlier(pub Option<Duration>);

impl InDoubtLog for Earlier {
    async fn depart(&self, copy: &OutgoingCall) -> Result<(String, Past), StoreError> {
        let destination = copy.destination.clone();
        let token = String::new();
        let at = String::new();
        let in_doubt =
            |quiet| Past::Doubted(InDoubtCall { destination, token, at, since: quiet, quiet, heard: None });
        Ok(("k".into(), self.0.map_or(Past::Clear, in_doubt)))
    }

    async fn depart_again(&self, _: &OutgoingCall, _: &str) -> Result<bool, StoreError> {
        Ok(true)
    }

    async fn land(&self, _: &OutgoingCall, _: bool) -> Result<(), StoreError> {
        Ok(())
    }
}

pub(super) fn http(status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
    [format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\n\r\n", body.len()).as_bytes(), body]
        .concat()
}

/// Starts a server that always sends `answer`. Returns its address and the request heads.
pub(super) async fn serve(answer: Vec<u8>) -> (SocketAddr, UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (seen, heads) = unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let answer = answer.clone();
            let seen = seen.clone();
            tokio::spawn(async move {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await?);
                }
                drop(seen.send(String::from_utf8_lossy(&head).into_owned()));
                stream.write_all(&answer).await?;
                stream.read_to_end(&mut head).await
            });
        }
    });
    (address, heads)
}

/// Runs one attempt against a server that always sends `answer`. Returns the outcome and the request heads.
async fn attempt(answer: Vec<u8>, earlier: Earlier) -> (Outcome, Vec<String>) {
    let (address, mut heads) = serve(answer).await;
    let mut options = options(&format!("http://{address}/{{key}}"));
    let reference = Some("/id".to_owned());
    let meaning = Meaning::Decided(Verdict::Confirmed);
    options.allowed = vec!["127.0.0.1".parse().unwrap()];
    options.answers = vec![AnswerRule {
        condition: condition(200, &[]),
        meaning,
        event: None,
        reference: reference.clone(),
    }];
    let found = condition(200, &[]);
    let absent = condition(404, &[]);
    options.lookup =
        Some(Lookup { url: options.url.clone(), found, reference, event: None, absent, settled: MINUTE });
    (run(options, earlier).await, std::iter::from_fn(|| heads.try_recv().ok()).collect())
}

pub(super) async fn run(options: Options, earlier: Earlier) -> Outcome {
    let destination = DestinationName::new("pay");
    let terms = options.terms();
    let provider = Provider::new(destination.clone(), options).await.unwrap();
    let attempt = Attempt { event: Arc::new(event("1", "{}")), destination, terms, token: 1 };
    attempt.run(&mut provider.talk(&attempt.event, Instant::now() + 3 * MINUTE), &earlier).await
}

fn padded(bytes: usize) -> Vec<u8> {
    format!(r#"{{"id":"re_1","rest":"{}"}}"#, "x".repeat(bytes)).into()
}

fn gzip(plain: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(plain).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn the_reference_is_read_from_unusual_responses() {
    let plain = padded(0);
    let level = Compression::fast();
    let mut zlib = ZlibEncoder::new(Vec::new(), level);
    let mut raw = DeflateEncoder::new(Vec::new(), level);
    zlib.write_all(&plain).and_then(|()| raw.write_all(&plain)).unwrap();
    for (case, answer) in [
        ("long head", http(200, &format!("X: {}\r\n", "x".repeat(60_000)), &plain)),
        ("many headers", http(200, &"X: x\r\n".repeat(HEADERS_BESIDE_LENGTH), &plain)),
        ("folded header", http(200, "X: one\r\n\ttwo\r\n", &plain)),
        ("long body", http(200, "", &padded(1_000_000))),
        ("Latin-1", http(200, "", b"{\"name\":\"M\xfcller\",\"id\":\"re_1\"}")),
        ("gzip", http(200, "Content-Encoding: GZIP\r\n", &gzip(&plain))),
        ("deflate", http(200, "Content-Encoding: deflate\r\n", &zlib.finish().unwrap())),
        ("raw deflate", http(200, "Content-Encoding: deflate\r\n", &raw.finish().unwrap())),
    ] {
        for earlier in [None, Some(MINUTE)] {
            let (outcome, _) = attempt(answer.clone(), Earlier(earlier)).await;
            let Outcome::Confirmed(Proof::Answered(ending)) = outcome else { panic!("{case}: {outcome:?}") };
            assert_eq!(ending.answer.reference.as_deref(), Some("re_1"), "{case}");
        }
    }
}

#[tokio::test]
async fn a_response_beyond_a_limit_names_the_limit() {
    for (answer, earlier, limit) in [
        (http(200, &format!("X: {}\r\n", "x".repeat(200_000)), b""), None, "65536 bytes"),
        (http(200, &"X: x\r\n".repeat(HEADERS_BESIDE_LENGTH + 1), b""), None, "1000 headers"),
        (http(200, "", &padded(1 << 20)), Some(MINUTE), "1048576 bytes"),
        (http(200, "Content-Encoding: gzip\r\n", &gzip(&padded(2 << 20))), Some(MINUTE), "1048576 bytes"),
    ] {
        let (outcome, _) = attempt(answer, Earlier(earlier)).await;
        assert!(
            !matches!(outcome, Outcome::Confirmed(_)) && format!("{outcome:?}").contains(limit),
            "{limit}"
        );
    }
}

#[tokio::test]
async fn an_error_that_repeats_a_rotated_credential_is_recorded_without_its_body() {
    for status in [400, 403, 500] {
        let (address, _) = serve(http(status, "", b"opensesame may not")).await;
        let mut options = options(&format!("http://{address}/"));
        options.allowed = vec!["127.0.0.1".parse().unwrap()];
        // The server answers once on each connection, and this setting prevents their reuse.
        options.second_copy = SecondCopy::Harmful;
        let provider = Provider::new(DestinationName::new("pay"), options).await.unwrap();
        let event = event("1", "{}");
        for (header, is_quoted) in [("Bearer other", true), ("Bearer opensesame", false)] {
            let mut credentials = Credentials::default();
            credentials.headers.insert("authorization", HeaderValue::from_static(header));
            provider.rotate(credentials);
            let mut conversation = provider.talk(&event, Instant::now() + 3 * MINUTE);
            conversation.connect().await.unwrap();

            let recorded = match conversation.send("k").await {
                Reply::Invalid(answer) => String::from_utf8_lossy(&answer.body).into_owned(),
                reply => format!("{reply:?}"),
            };

            assert_eq!(recorded.contains("opensesame"), is_quoted, "{status}: {recorded}");
        }
    }
}

#[test]
fn a_reference_that_cannot_be_read_has_a_cause() {
    for (coding, body, cause) in [
        ("br", &b"\x0b\x06"[..], "Content-Encoding br"),
        ("gzip", b"\x1f\x8b", "Content-Encoding gzip"),
        ("identity", b"<html>", "not valid JSON"),
        ("identity", b"{\"id\":\"M\xfc\"}", "/id is not UTF-8"),
        ("identity", b"{\"id\":null}", "/id is null"),
        ("identity", b"{}", "no value at /id"),
    ] {
        let mut response = HttpResponse { body: body.into(), complete: true, ..HttpResponse::default() };
        response.headers.insert("content-encoding", HeaderValue::from_static(coding));
        response.decompress();
        let found = response.reference("/id").unwrap_err();
        assert!(found.contains(cause), "{found}");
    }
}

#[tokio::test]
async fn a_cached_absent_lookup_is_backdated_by_its_age() {
    for (age, is_sent) in [
        ("", true),
        ("Age: 60\r\n", true),
        ("Age: 61\r\n", false),
        ("Age: 0, 600\r\n", false),
        ("Age: 99999999999999999999999\r\n", false),
    ] {
        let (outcome, heads) = attempt(http(404, age, b""), Earlier(Some(2 * MINUTE))).await;

        assert!(heads[0].starts_with("GET") && heads[0].contains("Cache-Control: no-cache\r\n"), "{heads:?}");
        assert_eq!(heads.iter().any(|head| head.starts_with("POST")), is_sent, "{age}");
        assert_eq!(format!("{outcome:?}").contains("from a cache"), !is_sent, "{outcome:?}");
    }
}

#[test]
fn trace_headers_are_passed_on_in_any_case_and_never_stop_a_request() {
    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let long = "a=b,".repeat(600);
    let later = PARENT.replacen("00", "01", 1) + "-more";
    for (parent, state, wanted) in [
        (PARENT, "a=b", [Some(PARENT), Some("a=b")]),
        (&later, "a=b", [Some(&later), Some("a=b")]),
        (PARENT, "a=b\r\nHost: other", [Some(PARENT), None]),
        (PARENT, "a=é", [Some(PARENT), None]),
        (PARENT, &long, [Some(PARENT), None]),
        ("x\r\nHost: other", "a=b", [None, None]),
        (&PARENT[1..], "a=b", [None, None]),
    ] {
        let mut event = event("1", "{}");
        event.headers = vec![("Traceparent".into(), parent.into()), ("TRACESTATE".into(), state.into())];
        let request = sealed(&options("https://pay.example"), &event).unwrap();
        let sent = ["traceparent", "tracestate"]
            .map(|name| request.headers().get(name).map(|value| value.to_str().unwrap()));
        assert_eq!(sent, wanted, "{parent:?} {state:.20}");
    }
}

#[test]
fn json_and_cloudevents_send_the_payload_byte_for_byte() {
    const PAYLOAD: &str = r#"{"b": 10.50, "a": 1E3}"#;
    for encoding in [Encoding::Json, Encoding::CloudEvents] {
        let options = Options { encoding, ..options("https://pay.example") };
        assert_eq!(sealed(&options, &event("1", PAYLOAD)).unwrap().into_body(), PAYLOAD);
    }
}

/// The key is that of RFC 8032, test 1.
#[tokio::test]
async fn a_version_1_client_certificate_is_named_with_its_file() {
    const CERTIFICATE: &str = "MIHCMHYCAQEwBQYDK2VwMA0xCzAJBgNVBAMMAnYxMCAXDTI2MTIyNjE0MTIzOVoY\n\
        DzIxMjYxMjAyMTQxMjM5WjANMQswCQYDVQQDDAJ2MTAqMAUGAytlcAMhANdamAGC\n\
        sQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1EaMAUGAytlcANBAN8bXBuW678BMND6\n\
        7N60jlQDjImRbQ1vFnEV+PLk8a/J7bCNoeT5KAQWA7WVHu6uYnq1Mw9FMuvnPGYQ\nSzVxjAE=";
    const KEY: &str = "MC4CAQAwBQYDK2VwBCIEIJ1hsZ3v/VpguoRK9JLsLMREScVpezJpGXA7rAMcrn9g";
    let folder = tempfile::tempdir().unwrap();
    let file = |name, label, text| {
        let path = folder.path().join(name);
        std::fs::write(&path, format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")).unwrap();
        Some(path)
    };
    let mut options = options("https://pay.example");
    options.tls.ca_file = file("ca.pem", "CERTIFICATE", CERTIFICATE);
    options.tls.client_cert = file("client.pem", "CERTIFICATE", CERTIFICATE);
    options.tls.client_key = file("client.key", "PRIVATE KEY", KEY);

    let error = Provider::new(DestinationName::new("pay"), options).await.unwrap_err().to_string();

    assert!(error.contains("client.pem is an X.509 version 1 certificate"), "{error}");
}

#[tokio::test]
async fn a_connection_in_constant_use_is_not_reused_beyond_its_maximum_age() {
    let (address, _) = serve(Vec::new()).await;
    let options = options(&format!("http://{address}/"));
    let host = Host::new(&options.url, &options).await.unwrap();
    host.keep(host.connect_to(vec![address], None, "", Keepalive::System).await.unwrap());
    tokio::time::pause();
    let young = host.idle().expect("a new connection is reused");

    tokio::time::advance(consign_socket::addresses::AGE_MAX).await;
    host.keep(young);

    assert!(host.idle().is_none());
}

#[tokio::test]
async fn the_request_after_an_unanswered_one_goes_to_another_address() {
    let (broken, _) = serve(b"no HTTP\r\n\r\n".to_vec()).await;
    let (working, _) = serve(http(200, "", b"")).await;
    let options = options(&format!("http://{working}/"));
    let host = Host::new(&options.url, &options).await.unwrap();

    let mut answered = Vec::new();
    for _ in 0..2 {
        let addresses = if answered.is_empty() { vec![broken] } else { vec![broken, working] };
        let mut connection = host.connect_to(addresses, None, "", Keepalive::System).await.unwrap();
        let request = request::HttpRequest::default();
        answered.push(host.exchange(&mut connection, request, Instant::now() + MINUTE, MINUTE).await.is_ok());
    }

    assert_eq!(answered, [false, true]);
}
