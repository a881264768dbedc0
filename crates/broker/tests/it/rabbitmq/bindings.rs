//! Failures of the bindings that a publisher declares on each new connection.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use consign_amqp::{FieldTable, QueueDeclaration};
use consign_broker::rabbitmq::{DestinationOptions, Queue, QueueKind, RabbitMqDestination};
use consign_core::outcome::Outcome;
use consign_core::ports::PublishMode;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::fixture::{Fixture, Server, accepting, topology_of, unique};
use crate::events::{event, eventually};

/// Returns a destination that binds `queue` to the fixture's exchange, with the key `own`.
fn binding(fixture: &Fixture, options: DestinationOptions, queue: &str) -> RabbitMqDestination {
    let queue = Queue::durable(queue, QueueKind::Classic).bound_to(&fixture.exchange, "own");
    RabbitMqDestination::new(DestinationOptions { topology: topology_of(queue), ..options }, fixture.origin)
}

/// Forwards a connection. While `is_fatal`, it answers `queue.bind` as a broker that crashes on it does.
async fn forward(mut client: TcpStream, upstream: SocketAddr, is_fatal: Arc<AtomicBool>) -> io::Result<()> {
    const QUEUE_BIND: [u8; 4] = [0, 50, 0, 20];
    /// A frame with `connection.close`, the code 541, the text `crash`, and the method that caused it.
    const CLOSE: &[u8] = b"\x01\0\0\0\0\0\x10\0\x0a\0\x32\x02\x1d\x05crash\0\x32\0\x14\xce";
    let mut server = TcpStream::connect(upstream).await?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let until_bind = async {
        let mut protocol = [0; 8];
        from_client.read_exact(&mut protocol).await?;
        to_server.write_all(&protocol).await?;
        loop {
            let mut kind_and_channel = [0; 3];
            from_client.read_exact(&mut kind_and_channel).await?;
            let length = from_client.read_u32().await?;
            let mut rest = vec![0; length as usize + 1];
            from_client.read_exact(&mut rest).await?;
            if rest.starts_with(&QUEUE_BIND) && is_fatal.load(Ordering::Relaxed) {
                return io::Result::Ok(());
            }
            to_server.write_all(&[&kind_and_channel[..], &length.to_be_bytes(), &rest].concat()).await?;
        }
    };
    tokio::select! {
        ended = tokio::io::copy(&mut from_server, &mut to_client) => return ended.map(drop),
        found = until_bind => found?,
    }
    to_client.write_all(CLOSE).await?;
    from_client.read_u8().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_binding_that_closes_the_connection_is_reported_and_does_not_stop_publishing() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut options = fixture.destination_options();
        options.connect.port = listener.local_addr().unwrap().port();
        let is_fatal = Arc::new(AtomicBool::new(true));
        let upstream = fixture.proxy.address();
        let shared = Arc::clone(&is_fatal);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, upstream, Arc::clone(&shared)));
            }
        });

        let destination = binding(&fixture, options, &fixture.queue);

        accepting(&destination).await;
        let outcome = fixture.publish(&destination, event("a", "{}")).await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
        let failure = destination.binding_failure().unwrap();
        assert!(failure.contains(&fixture.queue) && failure.contains("crash"), "{failure}");

        is_fatal.store(false, Ordering::Relaxed);
        eventually("the end of the report", || ready(destination.binding_failure().is_none())).await;
        let outcome = fixture.publish_in(&destination, PublishMode::Window, event("b", "{}"), "own").await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_failure_on_the_quarantine_connection_is_reported_only_until_the_queue_is_back() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let queue = unique("queue");
        let declaration = QueueDeclaration::durable(FieldTable::new().with("x-expires", 600_000));
        fixture.side.queue_declare(&queue, &declaration).await.unwrap();
        let destination = binding(&fixture, fixture.destination_options(), &queue);
        accepting(&destination).await;
        fixture.side.queue_delete(&queue, false, false).await.unwrap();
        let outcome =
            fixture.publish_in(&destination, PublishMode::Quarantine, event("a", "{}"), "bound").await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
        assert!(destination.binding_failure().is_some());

        fixture.side.queue_declare(&queue, &declaration).await.unwrap();

        eventually("the end of the report", || ready(destination.binding_failure().is_none())).await;
    }
}
