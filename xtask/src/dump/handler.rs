//! The HTTP endpoint of the scenario. A word in the event's name selects its answer.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use anyhow::Result;
use serde_json::Value;

pub struct Handler {
    pub url: String,
    /// The requests that have had their effect, whether they were answered or not.
    pub requests: Receiver<Request>,
}

pub struct Request {
    pub name: String,
    pub idempotency_key: String,
    is_push: bool,
}

impl Handler {
    /// Listens on a free port until xtask exits.
    pub fn start(format: i64) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://{}/events", listener.local_addr()?);
        let (sender, requests) = mpsc::channel();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let sender = sender.clone();
                thread::spawn(move || serve(&stream, &sender, format));
            }
        });
        Ok(Self { url, requests })
    }
}

/// Serves a connection until the client closes it.
fn serve(mut stream: &TcpStream, requests: &Sender<Request>, format: i64) -> Option<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let request = read_request(&mut reader)?;
        let status = if request.name.contains("fails") {
            500
        } else if request.name.contains("unavailable") {
            503
        } else if request.name.contains("rejected") {
            // From format 5 on, only 422 rejects a push. For other calls, 402 saves a retry.
            if request.is_push && format >= 5 { 422 } else { 402 }
        } else {
            let hangs = request.name.contains("hangs");
            let success = if request.is_push { 204 } else { 200 };
            requests.send(request).ok()?;
            if hangs {
                continue;
            }
            success
        };
        write!(stream, "HTTP/1.1 {status} Scenario\r\ncontent-length: 0\r\n\r\n").ok()?;
    }
}

fn read_request(reader: &mut BufReader<&TcpStream>) -> Option<Request> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        reader.read_line(&mut head).ok().filter(|bytes| *bytes > 0)?;
    }
    let header = |wanted: &str| {
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim())
    };
    let mut body = vec![0; header("content-length")?.parse().ok()?];
    reader.read_exact(&mut body).ok()?;
    let payload: Value = serde_json::from_slice(&body).ok()?;
    Some(Request {
        name: payload["name"].as_str()?.into(),
        idempotency_key: header("idempotency-key")?.into(),
        is_push: header("consign-event-type") == Some("Billed"),
    })
}
