//! A fake name server and broker, which share no code with the client.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use bytes::{Buf, Bytes};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::events::within;

pub const QUEUES: u32 = 4;

/// A request. Dropping it without an answer closes its connection.
pub struct Request {
    header: Value,
    body: Bytes,
    response: oneshot::Sender<(i32, String)>,
}

impl Request {
    pub fn code(&self) -> i64 {
        self.header["code"].as_i64().unwrap()
    }

    pub fn field(&self, name: &str) -> &str {
        self.header["extFields"][name].as_str().unwrap_or_default()
    }

    /// Returns the bodies of the messages to store, separated by spaces.
    pub fn bodies(&self) -> String {
        let text = |body: Bytes| String::from_utf8(body.into()).unwrap();
        let mut rest = self.body.clone();
        if self.field("m") != "true" {
            return text(rest);
        }
        let mut bodies = Vec::new();
        while !rest.is_empty() {
            let size = rest.clone().get_u32() as usize;
            let mut entry = rest.split_to(size).split_off(16);
            let length = entry.get_u32() as usize;
            bodies.push(text(entry.split_to(length)));
        }
        bodies.join(" ")
    }

    pub fn answer(self, code: i32) {
        let _ = self.response.send((code, String::new()));
    }

    pub fn answer_with(self, body: &Value) {
        let _ = self.response.send((0, body.to_string()));
    }
}

pub async fn listen(handle: impl Fn(Request) + Clone + Send + 'static) -> (String, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut task = JoinSet::new();
    task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(serve(stream, handle.clone()));
        }
    });
    (address, task)
}

/// Returns the header and the body.
pub async fn read_frame(stream: &mut TcpStream) -> io::Result<(Value, Bytes)> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    let mut body = Bytes::from(frame);
    let length = body.get_u32() as usize;
    Ok((serde_json::from_slice(&body.split_to(length))?, body))
}

pub async fn write_frame(stream: &mut TcpStream, header: &Value, body: &[u8]) -> io::Result<()> {
    let header = header.to_string();
    let lengths =
        [4 + header.len() + body.len(), header.len()].map(|it| u32::try_from(it).unwrap().to_be_bytes());
    stream.write_all(&[lengths.as_flattened(), header.as_bytes(), body].concat()).await
}

async fn serve(mut stream: TcpStream, handle: impl Fn(Request)) -> io::Result<()> {
    loop {
        let (header, body) = read_frame(&mut stream).await?;
        let opaque = header["opaque"].clone();
        let (response, answered) = oneshot::channel();
        handle(Request { header, body, response });
        let Ok((code, body)) = answered.await else { return Ok(()) };
        let header = json!({ "code": code, "flag": 1, "opaque": opaque, "extFields": { "queueOffset": "0", "offset": "0" } });
        write_frame(&mut stream, &header, body.as_bytes()).await?;
    }
}

/// For each topic, the names and addresses of its masters.
type Routes = BTreeMap<String, Vec<(String, String)>>;

pub struct NameServer {
    pub address: String,
    routes: Arc<Mutex<Routes>>,
    _task: JoinSet<()>,
}

impl NameServer {
    pub async fn start() -> Self {
        let routes = Arc::new(Mutex::new(Routes::new()));
        let shared = Arc::clone(&routes);
        let (address, task) = listen(move |request| Self::answer(request, &shared.lock().unwrap())).await;
        Self { address, routes, _task: task }
    }

    pub fn set_route(&self, topic: &str, masters: &[(&str, &str)]) {
        let masters = masters.iter().map(|&(name, address)| (name.into(), address.into())).collect();
        self.routes.lock().unwrap().insert(topic.to_owned(), masters);
    }

    fn answer(request: Request, routes: &Routes) {
        let broker = |(name, address): &(String, String)| json!({ "brokerName": name, "brokerAddrs": { "0": address } });
        let queues = |(name, _): &(String, String)| json!({ "brokerName": name, "readQueueNums": QUEUES, "writeQueueNums": QUEUES, "perm": 6 });
        if request.header["code"] == 106 {
            let all: Value = routes.values().flatten().map(|it| (it.0.clone(), broker(it))).collect();
            return request.answer_with(&json!({ "brokerAddrTable": all }));
        }
        let Some(masters) = routes.get(request.field("topic")) else { return request.answer(17) };
        let brokers: Value = masters.iter().map(broker).collect();
        let queues: Value = masters.iter().map(queues).collect();
        request.answer_with(&json!({ "brokerDatas": brokers, "queueDatas": queues }));
    }
}

/// Leaves each send to the test, and answers other requests with an empty success.
pub struct Broker {
    pub address: String,
    sends: mpsc::UnboundedReceiver<Request>,
    unanswered: Vec<Request>,
    _task: JoinSet<()>,
}

impl Broker {
    pub async fn start() -> Self {
        let (sender, sends) = mpsc::unbounded_channel();
        let handle = move |request: Request| {
            if request.header["code"] == 310 {
                let _ = sender.send(request);
            } else {
                request.answer(0);
            }
        };
        let (address, task) = listen(handle).await;
        Self { address, sends, unanswered: Vec::new(), _task: task }
    }

    /// Answers every send with `code`, or never, until `work` ends. Also returns the number of messages received.
    pub async fn serve<T>(&mut self, code: Option<i32>, work: impl Future<Output = T>) -> (T, usize) {
        let mut work = Box::pin(work);
        let mut messages = 0;
        loop {
            let request = tokio::select! {
                result = &mut work => return (result, messages),
                request = self.sends.recv() => request.unwrap(),
            };
            messages += request.bodies().split(' ').count();
            match code {
                Some(code) => request.answer(code),
                None => self.unanswered.push(request),
            }
        }
    }

    /// Returns the next send, which must have these bodies.
    pub async fn expect(&mut self, bodies: &str) -> Request {
        let request = within("a send", self.sends.recv()).await.unwrap();
        assert_eq!(request.bodies(), bodies);
        request
    }
}
