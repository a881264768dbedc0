//! The methods of the gRPC service `apache.rocketmq.v2.MessagingService` that this client calls.

use http::Uri;
use http::uri::PathAndQuery;
use prost::Message;
use tokio_stream::Stream;
use tonic::client::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::carrier::Carrier;
use crate::generated::messages::{
    AckMessageRequest, AckMessageResponse, ChangeInvisibleDurationRequest, ChangeInvisibleDurationResponse,
    EndTransactionRequest, EndTransactionResponse, ForwardMessageToDeadLetterQueueRequest,
    ForwardMessageToDeadLetterQueueResponse, HeartbeatRequest, HeartbeatResponse,
    NotifyClientTerminationRequest, NotifyClientTerminationResponse, QueryRouteRequest, QueryRouteResponse,
    ReceiveMessageRequest, ReceiveMessageResponse, SendMessageRequest, SendMessageResponse, TelemetryCommand,
};

/// Maximum response size: enough for the largest message that a broker can be configured to allow.
const RESPONSE_BYTES_MAX: usize = 128 << 20;

/// The request of a method that has one request and one response.
pub(crate) trait Unary: Message + 'static {
    type Response: Message + Default + 'static;
    const PATH: &str;
}

impl Unary for QueryRouteRequest {
    type Response = QueryRouteResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/QueryRoute";
}

impl Unary for HeartbeatRequest {
    type Response = HeartbeatResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/Heartbeat";
}

impl Unary for SendMessageRequest {
    type Response = SendMessageResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/SendMessage";
}

impl Unary for AckMessageRequest {
    type Response = AckMessageResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/AckMessage";
}

impl Unary for ForwardMessageToDeadLetterQueueRequest {
    type Response = ForwardMessageToDeadLetterQueueResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/ForwardMessageToDeadLetterQueue";
}

impl Unary for EndTransactionRequest {
    type Response = EndTransactionResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/EndTransaction";
}

impl Unary for NotifyClientTerminationRequest {
    type Response = NotifyClientTerminationResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/NotifyClientTermination";
}

impl Unary for ChangeInvisibleDurationRequest {
    type Response = ChangeInvisibleDurationResponse;
    const PATH: &str = "/apache.rocketmq.v2.MessagingService/ChangeInvisibleDuration";
}

/// A gRPC client for a single call.
pub(super) struct Stub(Grpc<Carrier>);

impl Stub {
    pub(super) fn new(carrier: Carrier, origin: Uri) -> Self {
        Self(Grpc::with_origin(carrier, origin).max_decoding_message_size(RESPONSE_BYTES_MAX))
    }

    pub(super) async fn unary<Q: Unary>(self, request: Request<Q>) -> Result<Response<Q::Response>, Status> {
        self.ready().await?.unary(request, PathAndQuery::from_static(Q::PATH), ProstCodec::default()).await
    }

    pub(super) async fn receive_message(
        self,
        request: Request<ReceiveMessageRequest>,
    ) -> Result<Response<Streaming<ReceiveMessageResponse>>, Status> {
        let path = PathAndQuery::from_static("/apache.rocketmq.v2.MessagingService/ReceiveMessage");
        self.ready().await?.server_streaming(request, path, ProstCodec::default()).await
    }

    pub(super) async fn telemetry(
        self,
        request: Request<impl Stream<Item = TelemetryCommand> + Send + 'static>,
    ) -> Result<Response<Streaming<TelemetryCommand>>, Status> {
        let path = PathAndQuery::from_static("/apache.rocketmq.v2.MessagingService/Telemetry");
        self.ready().await?.streaming(request, path, ProstCodec::default()).await
    }

    async fn ready(mut self) -> Result<Grpc<Carrier>, Status> {
        self.0.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
        Ok(self.0)
    }
}
