//! An HTTP proxy in front of the SQS emulator. It records requests, and gives the responses that no emulator gives.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use consign_testkit::servers::address;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::fixture::Kind;

pub enum Reply {
    Forward,
    /// Forwards the request, and closes the connection in place of the response.
    LoseResponse,
    With(u16, Value),
}

impl Reply {
    pub fn error(status: u16, code: &str) -> Self {
        Self::With(
            status,
            json!({ "__type": format!("com.amazonaws.sqs#{code}"), "message": "from the gateway" }),
        )
    }
}

type Rule = Box<dyn FnMut(&str, &Value) -> Reply + Send>;

#[derive(Default)]
struct State {
    rule: Option<Rule>,
    requests: Vec<(String, Value)>,
}

pub struct Gateway {
    pub endpoint: String,
    state: Arc<Mutex<State>>,
}

impl Gateway {
    pub async fn start() -> Self {
        let upstream = address(&Kind::Standard.endpoint());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(serve(client, upstream, Arc::clone(&shared)));
            }
        });
        Self { endpoint, state }
    }

    /// Decides each further request by its action, such as `SendMessageBatch`, and its body.
    pub fn set_rule(&self, rule: impl FnMut(&str, &Value) -> Reply + Send + 'static) {
        self.state.lock().unwrap().rule = Some(Box::new(rule));
    }

    pub fn heal(&self) {
        self.state.lock().unwrap().rule = None;
    }

    /// Returns the bodies of all requests with this action.
    pub fn requests(&self, action: &str) -> Vec<Value> {
        let state = self.state.lock().unwrap();
        state.requests.iter().filter(|(name, _)| name == action).map(|(_, body)| body.clone()).collect()
    }
}

async fn serve(client: TcpStream, upstream: SocketAddr, state: Arc<Mutex<State>>) -> io::Result<()> {
    let mut client = BufReader::new(client);
    loop {
        let (head, body) = read_message(&mut client).await?;
        let action = header(&head, "x-amz-target").unwrap().trim_start_matches("AmazonSQS.");
        let reply = {
            let mut state = state.lock().unwrap();
            let body = serde_json::from_slice(&body)?;
            let reply = state.rule.as_mut().map_or(Reply::Forward, |rule| rule(action, &body));
            state.requests.push((action.into(), body));
            reply
        };
        if let Reply::With(status, body) = reply {
            let body = body.to_string();
            let response =
                format!("HTTP/1.1 {status} Status\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            client.write_all(response.as_bytes()).await?;
            continue;
        }
        let mut server = BufReader::new(TcpStream::connect(upstream).await?);
        server.write_all(&[head.as_bytes(), &body].concat()).await?;
        let (head, body) = read_message(&mut server).await?;
        if matches!(reply, Reply::LoseResponse) {
            return Ok(());
        }
        client.write_all(&[head.as_bytes(), &body].concat()).await?;
    }
}

async fn read_message(stream: &mut BufReader<TcpStream>) -> io::Result<(String, Vec<u8>)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let mut body = vec![0; header(&head, "content-length").unwrap().parse().unwrap()];
    stream.read_exact(&mut body).await?;
    Ok((head, body))
}

fn header<'a>(head: &'a str, wanted: &str) -> Option<&'a str> {
    let mut headers = head.lines().filter_map(|line| line.split_once(": "));
    headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
}
