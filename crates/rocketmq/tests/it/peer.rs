//! A scripted proxy that sends the responses a test configures and records the requests it receives.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_rocketmq::{Address, Options, Producer, Readiness};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status as GrpcStatus, Streaming};

use crate::grpc::{Reply, ServiceFn, protobuf, serve, unary};
use crate::messages::*;

const PATIENCE: Duration = Duration::from_secs(20);

pub async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    timeout(PATIENCE, future).await.unwrap_or_else(|_| panic!("{what} did not happen within {PATIENCE:?}"))
}

/// Returns a deadline that no test reaches.
pub fn far() -> Instant {
    Instant::now() + Duration::from_mins(1)
}

pub fn message(id: &str) -> consign_rocketmq::Message {
    let topic = "t".to_owned();
    let message_id = id.to_owned();
    consign_rocketmq::Message { topic, message_id, body: "{}".into(), ..Default::default() }
}

pub async fn producer(options: &Options) -> Producer {
    Producer::start(options, ["t".to_owned()]).await.unwrap()
}

pub async fn wait_until_connected(producer: &Producer) {
    let mut readiness = producer.readiness();
    let connected = readiness.wait_for(|readiness| *readiness == Readiness::Connected);
    drop(soon("the connection", connected).await.unwrap());
}

#[expect(clippy::unnecessary_wraps, reason = "a status is optional on the wire")]
pub fn status(code: i32) -> Option<Status> {
    Some(Status { code, message: format!("scripted {code}") })
}

#[derive(Debug)]
pub enum Event {
    Settings(Box<Settings>),
    Heartbeat,
    Sent(MetadataMap),
    Ended(EndTransactionRequest),
    /// A long poll started.
    Receiving,
    Acked(AckMessageRequest),
    Changed(ChangeInvisibleDurationRequest),
    Terminated,
}

type Script<Q, A> = Mutex<Box<dyn FnMut(&Q) -> Reply<A> + Send>>;

struct Scripts {
    events: mpsc::UnboundedSender<Event>,
    route: Mutex<Vec<MessageQueue>>,
    heartbeat: Script<HeartbeatRequest, HeartbeatResponse>,
    send: Script<SendMessageRequest, SendMessageResponse>,
    change: Script<ChangeInvisibleDurationRequest, ChangeInvisibleDurationResponse>,
    receive: Mutex<Vec<ReceiveMessageResponse>>,
    /// Long polls block while this is true.
    polls_wait: watch::Sender<bool>,
    /// The senders of the open telemetry streams.
    streams: Mutex<Vec<mpsc::UnboundedSender<Result<TelemetryCommand, GrpcStatus>>>>,
}

/// A scripted proxy. It stops when dropped.
pub struct Peer {
    scripts: Arc<Scripts>,
    events: mpsc::UnboundedReceiver<Event>,
    pub address: Address,
    wires: Arc<Mutex<JoinSet<()>>>,
    _tasks: JoinSet<()>,
}

impl Peer {
    /// Starts a proxy that accepts every request and routes all topics to itself.
    pub async fn start() -> Self {
        let (sender, events) = mpsc::unbounded_channel();
        let scripts = Arc::new(Scripts {
            events: sender,
            route: Mutex::default(),
            heartbeat: Mutex::new(Box::new(|_| Reply::Answer(HeartbeatResponse { status: status(20000) }))),
            send: Mutex::new(Box::new(move |request: &SendMessageRequest| {
                send_reply(20000, &vec![20000; request.messages.len()])
            })),
            change: Mutex::new(Box::new(|_| change_reply(20000))),
            receive: Mutex::default(),
            polls_wait: watch::Sender::new(false),
            streams: Mutex::default(),
        });
        let inner = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = inner.local_addr().unwrap();
        let outer = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = Address::new("127.0.0.1", outer.local_addr().unwrap().port());
        let mut tasks = JoinSet::new();
        let served = scripts.clone();
        tasks.spawn(serve(inner, move |call| served.clone().dispatch(call)));
        // Forward connections through a TCP relay, so that tests can cut them.
        let wires = Arc::new(Mutex::new(JoinSet::new()));
        let cut = wires.clone();
        tasks.spawn(async move {
            loop {
                let (mut client, _) = outer.accept().await.unwrap();
                cut.lock().unwrap().spawn(async move {
                    let mut server = TcpStream::connect(target).await.unwrap();
                    drop(tokio::io::copy_bidirectional(&mut client, &mut server).await);
                });
            }
        });
        let peer = Self { scripts, events, address, wires, _tasks: tasks };
        peer.route(&[&peer.address]);
        peer
    }

    pub fn options(&self) -> Options {
        let addresses = vec![self.address.clone()];
        Options { addresses, connection_timeout: PATIENCE, request_timeout: PATIENCE, ..Options::default() }
    }

    /// Routes every topic to one broker per given proxy.
    pub fn route(&self, addresses: &[&Address]) {
        let queues = addresses.iter().enumerate().map(|(index, address)| {
            let address =
                crate::messages::Address { host: address.host.clone(), port: i32::from(address.port) };
            let endpoints = Endpoints { scheme: AddressScheme::IPv4.into(), addresses: vec![address] };
            MessageQueue {
                permission: Permission::ReadWrite.into(),
                broker: Some(Broker { name: format!("broker-{index}"), id: 0, endpoints: Some(endpoints) }),
                accept_message_types: vec![MessageType::Normal.into()],
                ..MessageQueue::default()
            }
        });
        *self.scripts.route.lock().unwrap() = queues.collect();
    }

    pub fn on_send(
        &self,
        script: impl FnMut(&SendMessageRequest) -> Reply<SendMessageResponse> + Send + 'static,
    ) {
        *self.scripts.send.lock().unwrap() = Box::new(script);
    }

    pub fn on_heartbeat(
        &self,
        script: impl FnMut(&HeartbeatRequest) -> Reply<HeartbeatResponse> + Send + 'static,
    ) {
        *self.scripts.heartbeat.lock().unwrap() = Box::new(script);
    }

    pub fn on_change(
        &self,
        script: impl FnMut(&ChangeInvisibleDurationRequest) -> Reply<ChangeInvisibleDurationResponse>
        + Send
        + 'static,
    ) {
        *self.scripts.change.lock().unwrap() = Box::new(script);
    }

    pub fn on_receive(&self, answers: Vec<ReceiveMessageResponse>) {
        *self.scripts.receive.lock().unwrap() = answers;
    }

    pub fn let_polls_wait(&self, wait: bool) {
        self.scripts.polls_wait.send_replace(wait);
    }

    pub fn emit(&self, command: &TelemetryCommand) {
        self.scripts.streams.lock().unwrap().retain(|stream| stream.send(Ok(command.clone())).is_ok());
    }

    pub fn end_streams(&self) {
        self.scripts.streams.lock().unwrap().clear();
    }

    pub fn cut(&self) {
        self.wires.lock().unwrap().abort_all();
    }

    /// Waits for the next event for which `wanted` returns a value.
    pub async fn next<T>(&mut self, what: &str, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        let next = async {
            loop {
                let event = self.events.recv().await.expect("the peer is running");
                if let Some(found) = wanted(event) {
                    return found;
                }
            }
        };
        soon(what, next).await
    }

    pub async fn settings(&mut self) -> Settings {
        let wanted = |event| if let Event::Settings(settings) = event { Some(*settings) } else { None };
        self.next("settings", wanted).await
    }

    pub async fn end(&mut self) -> EndTransactionRequest {
        let wanted = |event| if let Event::Ended(end) = event { Some(end) } else { None };
        self.next("a commit or rollback", wanted).await
    }
}

/// Returns the reply to a send, with a top-level status code and one code for each message.
pub fn send_reply(code: i32, entry_codes: &[i32]) -> Reply<SendMessageResponse> {
    let entries = entry_codes.iter().copied().map(entry).collect();
    Reply::Answer(SendMessageResponse { status: status(code), entries })
}

/// Returns the reply to a change of the invisible duration, with the new receipt handle `changed`.
pub fn change_reply(code: i32) -> Reply<ChangeInvisibleDurationResponse> {
    let receipt_handle = "changed".to_owned();
    Reply::Answer(ChangeInvisibleDurationResponse { status: status(code), receipt_handle })
}

fn entry(code: i32) -> SendResultEntry {
    SendResultEntry {
        status: status(code),
        message_id: "the-servers".to_owned(),
        transaction_id: if code == 20000 { "tx".to_owned() } else { String::new() },
        offset: 7,
        recall_handle: String::new(),
    }
}

impl Scripts {
    async fn dispatch(self: Arc<Self>, call: http::Request<Body>) -> http::Response<Body> {
        match call.uri().path().strip_prefix("/apache.rocketmq.v2.MessagingService/").unwrap_or_default() {
            "QueryRoute" => unary(call, |request| self.query_route(request)).await,
            "Heartbeat" => unary(call, |request| self.heartbeat(&request)).await,
            "SendMessage" => unary(call, |request| self.send(request)).await,
            "AckMessage" => unary(call, |request| self.ack(request)).await,
            "ChangeInvisibleDuration" => unary(call, |request| self.change(&request)).await,
            "EndTransaction" => unary(call, |request| self.end_transaction(request)).await,
            "NotifyClientTermination" => unary(call, |request| self.terminate(request)).await,
            "ReceiveMessage" => {
                protobuf().server_streaming(ServiceFn(|request| self.receive(request)), call).await
            }
            "Telemetry" => {
                protobuf().streaming(ServiceFn(|request| ready(Ok(self.telemetry(request)))), call).await
            }
            _ => GrpcStatus::unimplemented(call.uri().path()).into_http(),
        }
    }

    fn record(&self, event: Event) {
        // The test may be over.
        drop(self.events.send(event));
    }

    fn query_route(&self, _: Request<QueryRouteRequest>) -> Reply<QueryRouteResponse> {
        let message_queues = self.route.lock().unwrap().clone();
        Reply::Answer(QueryRouteResponse { status: status(20000), message_queues })
    }

    fn heartbeat(&self, request: &Request<HeartbeatRequest>) -> Reply<HeartbeatResponse> {
        self.record(Event::Heartbeat);
        self.heartbeat.lock().unwrap()(request.get_ref())
    }

    fn send(&self, request: Request<SendMessageRequest>) -> Reply<SendMessageResponse> {
        let reply = self.send.lock().unwrap()(request.get_ref());
        self.record(Event::Sent(request.into_parts().0));
        reply
    }

    fn ack(&self, request: Request<AckMessageRequest>) -> Reply<AckMessageResponse> {
        let request = request.into_inner();
        self.record(Event::Acked(request.clone()));
        // Report every second handle as expired.
        let entries = request.entries.into_iter().enumerate().map(|(index, entry)| AckMessageResultEntry {
            message_id: entry.message_id,
            receipt_handle: entry.receipt_handle,
            status: status(if index % 2 == 0 { 20000 } else { 40013 }),
        });
        Reply::Answer(AckMessageResponse { status: status(30000), entries: entries.rev().collect() })
    }

    fn change(
        &self,
        request: &Request<ChangeInvisibleDurationRequest>,
    ) -> Reply<ChangeInvisibleDurationResponse> {
        self.record(Event::Changed(request.get_ref().clone()));
        self.change.lock().unwrap()(request.get_ref())
    }

    fn end_transaction(&self, request: Request<EndTransactionRequest>) -> Reply<EndTransactionResponse> {
        self.record(Event::Ended(request.into_inner()));
        Reply::Answer(EndTransactionResponse { status: status(20000) })
    }

    fn terminate(
        &self,
        _: Request<NotifyClientTerminationRequest>,
    ) -> Reply<NotifyClientTerminationResponse> {
        self.record(Event::Terminated);
        Reply::Answer(NotifyClientTerminationResponse { status: status(20000) })
    }

    async fn receive(
        &self,
        _: Request<ReceiveMessageRequest>,
    ) -> Result<Response<BoxStream<ReceiveMessageResponse>>, GrpcStatus> {
        self.record(Event::Receiving);
        self.polls_wait.subscribe().wait_for(|wait| !wait).await.unwrap();
        let answers = self.receive.lock().unwrap().clone();
        Ok(Response::new(Box::pin(tokio_stream::iter(answers.into_iter().map(Ok)))))
    }

    fn telemetry(
        &self,
        request: Request<Streaming<TelemetryCommand>>,
    ) -> Response<BoxStream<TelemetryCommand>> {
        let mut incoming = request.into_inner();
        let (answers, stream) = mpsc::unbounded_channel();
        let weak = answers.downgrade();
        self.streams.lock().unwrap().push(answers);
        let events = self.events.clone();
        tokio::spawn(async move {
            while let Ok(Some(command)) = incoming.message().await {
                if let Some(telemetry_command::Command::Settings(settings)) = command.command.clone()
                    && let Some(answers) = weak.upgrade()
                {
                    drop(events.send(Event::Settings(Box::new(settings))));
                    drop(answers.send(Ok(TelemetryCommand { status: status(20000), ..command })));
                }
            }
        });
        Response::new(Box::pin(UnboundedReceiverStream::new(stream)))
    }
}
