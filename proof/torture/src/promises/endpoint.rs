//! The application's HTTP endpoint, for pushes and webhooks. It records every request, and deduplicates by `webhook-id`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::audit::Received;
use crate::http::{Request, read_request};
use crate::load::{SECOND_EVENT_TYPE, SECOND_ID_PREFIX, scattered_id};

/// A *job* is an event whose handler can be slow. Its type and its id begin with this. The ledger omits it.
pub const JOB_PREFIX: &str = "job-";
/// The size of the application's connection pool, which is the default of node-postgres.
pub const POOL_SIZE: usize = 10;

/// How long the handler of a slow event runs. It is well within the timeout of a push.
pub const SLOW_EVENT: Duration = Duration::from_secs(2);

const ACCEPTED: &str = "HTTP/1.1 204 No Content\r\n\r\n";
const UNAVAILABLE: &str = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    Working,
    /// Accepts each event, but answers only when the behaviour changes.
    Silent,
    /// Answers 503.
    Unavailable,
    /// Answers 503 only for [`SECOND_EVENT_TYPE`].
    SecondTypeUnavailable,
    /// Each job runs for this long, or until the behaviour changes. A timeout of its push does not stop it.
    SlowJobs(Duration),
    /// The same, but every handler needs a connection of the application's pool.
    SlowJobsInPool(Duration),
    /// Answers 503 for the event with the number `failing`. The `slow` events take effect only after [`SLOW_EVENT`].
    Stragglers {
        failing: Option<u64>,
        slow: [u64; 2],
    },
}

/// A request that the endpoint has received.
#[derive(Clone)]
pub struct Call {
    /// The id that the producer wrote. It is derived from the body and the type, because `webhook-id` is under test.
    pub event_id: String,
    pub webhook_id: String,
    pub is_accepted: bool,
    body: String,
}

impl Call {
    fn new(Request { mut headers, body }: Request, behaviour: Behaviour) -> Self {
        let event_type = headers.remove("consign-event-type").unwrap_or_default();
        let is_second = event_type == SECOND_EVENT_TYPE;
        let prefix = id_prefix(&event_type);
        // No event has the number 0, so the audit reports a body without a number.
        let number = serde_json::from_str::<Value>(&body).unwrap_or_default()["number"].as_u64().unwrap_or(0);
        Self {
            event_id: format!("{prefix}{}", scattered_id(number)),
            webhook_id: headers.remove("webhook-id").unwrap_or_default(),
            is_accepted: match behaviour {
                Behaviour::Working
                | Behaviour::Silent
                | Behaviour::SlowJobs(_)
                | Behaviour::SlowJobsInPool(_) => true,
                Behaviour::Unavailable => false,
                Behaviour::SecondTypeUnavailable => !is_second,
                Behaviour::Stragglers { failing, .. } => is_second || failing != Some(number),
            },
            body,
        }
    }

    pub fn is_job(&self) -> bool {
        self.event_id.starts_with(JOB_PREFIX)
    }
}

/// Returns the text with which the ids of an event type begin.
pub fn id_prefix(event_type: &str) -> &'static str {
    match event_type {
        SECOND_EVENT_TYPE => SECOND_ID_PREFIX,
        _ if event_type.starts_with(JOB_PREFIX) => JOB_PREFIX,
        _ => "",
    }
}

struct Shared {
    behaviour: watch::Sender<Behaviour>,
    calls: Mutex<Vec<Call>>,
    pool: Semaphore,
}

impl Shared {
    fn calls(&self) -> MutexGuard<'_, Vec<Call>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Dropping the endpoint stops its server.
pub struct Endpoint {
    address: SocketAddr,
    shared: Arc<Shared>,
    server: JoinSet<()>,
    /// Keeps other rows from getting the port while the server is stopped. This socket never listens.
    _reservation: TcpSocket,
}

impl Endpoint {
    /// Listens on a free loopback port.
    pub async fn start() -> Result<Self> {
        let reservation = TcpSocket::new_v4()?;
        reservation.set_reuseaddr(true)?;
        reservation.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let address = reservation.local_addr()?;
        let shared = Arc::new(Shared {
            behaviour: watch::Sender::new(Behaviour::Working),
            calls: Mutex::default(),
            pool: Semaphore::new(POOL_SIZE),
        });
        let mut endpoint = Self { address, shared, server: JoinSet::new(), _reservation: reservation };
        endpoint.listen().await?;
        Ok(endpoint)
    }

    pub async fn listen(&mut self) -> Result<()> {
        let listener = TcpListener::bind(self.address).await?;
        self.server.spawn(accept(listener, Arc::clone(&self.shared)));
        Ok(())
    }

    /// Cuts all connections, and refuses new ones until [`Self::listen`].
    pub async fn stop(&mut self) {
        self.server.shutdown().await;
    }

    pub fn url(&self) -> String {
        format!("http://{}/events", self.address)
    }

    pub fn set(&self, behaviour: Behaviour) {
        self.shared.behaviour.send_replace(behaviour);
    }

    /// Waits for a connection of the application's pool.
    pub async fn take_connection(&self) -> SemaphorePermit<'_> {
        self.shared.pool.acquire().await.expect("the semaphore is never closed")
    }

    /// Returns the calls so far, in the order of their effects.
    pub fn calls(&self) -> Vec<Call> {
        self.shared.calls().clone()
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    // The faults break connections, so their errors are ignored. The audit finds any request that could not be read.
    let mut connections = JoinSet::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        connections.spawn(serve(stream, Arc::clone(&shared)));
    }
}

async fn serve(stream: TcpStream, shared: Arc<Shared>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut behaviour = shared.behaviour.subscribe();
    while let Some(request) = read_request(&mut stream).await? {
        let at_arrival = *behaviour.borrow();
        let call = Call::new(request, at_arrival);
        let is_job = call.is_job();
        let answer = if call.is_accepted { ACCEPTED } else { UNAVAILABLE };
        if let Behaviour::Stragglers { slow, .. } = at_arrival
            && slow.map(scattered_id).contains(&call.event_id)
        {
            sleep(SLOW_EVENT).await;
        }
        shared.calls().push(call);

        if let Behaviour::SlowJobs(duration) | Behaviour::SlowJobsInPool(duration) = at_arrival {
            let uses_pool = matches!(at_arrival, Behaviour::SlowJobsInPool(_));
            let _connection = shared.pool.acquire_many(uses_pool.into()).await?;
            if is_job {
                drop(timeout(duration, behaviour.wait_for(|now| *now != at_arrival)).await);
            }
        }
        behaviour.wait_for(|now| *now != Behaviour::Silent).await.map(drop)?;
        stream.write_all(answer.as_bytes()).await?;
    }
    Ok(())
}

/// Counts the events among `event_ids` that `calls` did not apply. Only the first accepted call with a `webhook-id` applies
/// its event.
pub fn count_unapplied(calls: &[Call], event_ids: &[String]) -> u64 {
    let mut seen = BTreeSet::new();
    let first_calls = calls.iter().filter(|call| call.is_accepted && seen.insert(call.webhook_id.clone()));
    let applied: BTreeSet<&str> = first_calls.map(|call| call.event_id.as_str()).collect();
    event_ids.iter().filter(|id| !applied.contains(id.as_str())).count() as u64
}

/// Counts the calls whose `webhook-id` differs from that of their event's first call. That call counts even if it failed,
/// because a handler can fail after its commit.
pub fn count_changed_ids(calls: &[Call]) -> u64 {
    let mut first_ids = BTreeMap::new();
    let mut changed = 0;
    for call in calls {
        let first = *first_ids.entry(call.event_id.as_str()).or_insert(call.webhook_id.as_str());
        changed += u64::from(first != call.webhook_id);
    }
    changed
}

/// Returns the accepted calls of one event type, as messages for the audit.
pub fn copies(calls: Vec<Call>, event_type: &str) -> Vec<Received> {
    let is_second = event_type == SECOND_EVENT_TYPE;
    calls
        .into_iter()
        .filter(|call| call.is_accepted && !call.is_job())
        .filter(|call| call.event_id.starts_with(SECOND_ID_PREFIX) == is_second)
        .map(|call| Received { event_id: call.event_id, body: call.body, ..Received::default() })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(event_id: &str, webhook_id: &str, is_accepted: bool) -> Call {
        Call { event_id: event_id.into(), webhook_id: webhook_id.into(), is_accepted, body: String::new() }
    }

    #[test]
    fn an_event_is_applied_only_by_an_accepted_call_with_its_own_id() {
        let unapplied = |last| count_unapplied(&[call("a", "1", true), last], &["a".into(), "b".into()]);

        assert_eq!(unapplied(call("b", "2", true)), 0);
        assert_eq!(unapplied(call("b", "2", false)), 1);
        assert_eq!(unapplied(call("b", "1", true)), 1);
    }

    #[test]
    fn a_retry_must_keep_the_id_of_a_failed_call() {
        let changed = |last| count_changed_ids(&[call("a", "1", false), call("b", "2", true), last]);

        assert_eq!(changed(call("a", "1", true)), 0);
        assert_eq!(changed(call("a", "3", true)), 1);
    }
}
