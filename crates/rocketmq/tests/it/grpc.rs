//! A minimal gRPC server for the scripted proxy, built on tonic's generic request handling.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use prost::Message;
use tokio::net::TcpListener;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::Grpc;
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

pub enum Reply<T> {
    Answer(T),
    /// Fail with a gRPC status.
    Fails(Status),
    /// Never respond.
    Silence,
}

/// Turns a function that returns a future into a tower service.
#[derive(Clone)]
pub struct ServiceFn<F>(pub F);

impl<F: FnMut(Q) -> R, Q, R: Future<Output = Result<A, E>>, A, E> Service<Q> for ServiceFn<F> {
    type Response = A;
    type Error = E;
    type Future = R;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), E>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Q) -> R {
        self.0(request)
    }
}

/// Passes every call that arrives on `listener` to `dispatch`.
pub async fn serve<R: Future<Output = http::Response<Body>> + Send + 'static>(
    listener: TcpListener,
    dispatch: impl Fn(http::Request<Body>) -> R + Clone + Send + 'static,
) {
    let service = ServiceFn(move |call| dispatch(call).map(Ok::<_, Infallible>));
    Server::builder().serve_with_incoming(service, TcpIncoming::from(listener)).await.unwrap();
}

/// Returns a handler for one call that decodes requests of type `Q` and encodes responses of type `A`.
pub fn protobuf<Q: Message + Default + 'static, A: Message + 'static>() -> Grpc<ProstCodec<A, Q>> {
    Grpc::new(ProstCodec::default())
}

/// Handles a call that has one request and one response.
pub async fn unary<Q: Message + Default + 'static, A: Message + 'static>(
    call: http::Request<Body>,
    handle: impl Fn(Request<Q>) -> Reply<A>,
) -> http::Response<Body> {
    protobuf::<Q, A>().unary(ServiceFn(move |request| respond(handle(request))), call).await
}

async fn respond<T>(reply: Reply<T>) -> Result<Response<T>, Status> {
    match reply {
        Reply::Answer(answer) => Ok(Response::new(answer)),
        Reply::Fails(status) => Err(status),
        Reply::Silence => std::future::pending().await,
    }
}
