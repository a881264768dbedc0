//! A TCP proxy that injects network faults on command: delays, stalls, lost bytes and broken connections.
//!
//! [`Flow::Swallow`] keeps both sockets open and keeps reading, so that each side sees only silence.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const CHUNK_BYTES: usize = 16 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    ToServer,
    ToClient,
}

/// How a connection ends when it is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// FIN on both sides, as when a process exits.
    Close,
    /// RST on both sides, as when a host or a firewall drops the connection.
    Reset,
}

/// What happens to bytes in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Flow {
    /// Forward immediately.
    #[default]
    Pass,
    /// Forward after this delay.
    Delay(Duration),
    /// Forward in small slices, at this many bytes per second.
    Slow(u64),
    /// Buffer until the flow is changed.
    Hold,
    /// Read and discard, so that the sender sees no error.
    Swallow,
    /// Forward this many more bytes of each connection, then cut it.
    CutAfter(u64),
}

#[derive(Clone, Copy, Debug)]
struct Faults {
    upstream: SocketAddr,
    to_server: Flow,
    to_client: Flow,
    refuse: bool,
    /// Incremented when a flow changes, so that connections restart their byte budget.
    generation: u64,
    /// Incremented by each cut, which ends all connections that were opened earlier.
    cuts: u64,
    cut_resets: bool,
}

impl Faults {
    fn none(upstream: SocketAddr) -> Self {
        let flow = Flow::Pass;
        Self {
            upstream,
            to_server: flow,
            to_client: flow,
            refuse: false,
            generation: 0,
            cuts: 0,
            cut_resets: false,
        }
    }

    fn flow(&self, direction: Direction) -> Flow {
        match direction {
            Direction::ToServer => self.to_server,
            Direction::ToClient => self.to_client,
        }
    }

    fn cut(&self) -> Cut {
        if self.cut_resets { Cut::Reset } else { Cut::Close }
    }
}

#[derive(Debug, Default)]
struct Counts {
    connections: AtomicU64,
    refused: AtomicU64,
    round_trips: AtomicU64,
    /// Whether the latest bytes came from a client.
    awaits_response: AtomicBool,
    to_server: AtomicU64,
    to_client: AtomicU64,
}

impl Counts {
    fn record(&self, direction: Direction, bytes: usize) {
        self.bytes(direction).fetch_add(bytes as u64, Ordering::SeqCst);
        let is_request = direction == Direction::ToServer;
        if self.awaits_response.swap(is_request, Ordering::SeqCst) && !is_request {
            self.round_trips.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn bytes(&self, direction: Direction) -> &AtomicU64 {
        match direction {
            Direction::ToServer => &self.to_server,
            Direction::ToClient => &self.to_client,
        }
    }
}

/// A running proxy. Dropping it closes all its connections.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    faults: watch::Sender<Faults>,
    counts: Arc<Counts>,
}

impl Proxy {
    /// Listens on a free loopback port and forwards to `upstream`.
    pub async fn start(upstream: SocketAddr) -> io::Result<Self> {
        Self::start_on(Ipv4Addr::LOCALHOST, upstream).await
    }

    /// Like [`Proxy::start`], on another local address.
    pub async fn start_on(address: Ipv4Addr, upstream: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((address, 0)).await?;
        let address = listener.local_addr()?;
        let (faults, watcher) = watch::channel(Faults::none(upstream));
        let counts = Arc::new(Counts::default());
        tokio::spawn(accept(listener, watcher, Arc::clone(&counts)));
        Ok(Self { address, faults, counts })
    }

    /// The address that clients connect to.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets what happens to bytes in `direction` from now on, on open and on new connections.
    pub fn set(&self, direction: Direction, flow: Flow) {
        self.faults.send_modify(|faults| {
            match direction {
                Direction::ToServer => faults.to_server = flow,
                Direction::ToClient => faults.to_client = flow,
            }
            faults.generation += 1;
        });
    }

    /// Removes all faults. Swallowed bytes stay lost.
    pub fn heal(&self) {
        self.faults.send_modify(|faults| {
            faults.to_server = Flow::Pass;
            faults.to_client = Flow::Pass;
            faults.refuse = false;
            faults.generation += 1;
        });
    }

    /// Sends new connections to another server, as a load balancer does. Open connections are not affected.
    pub fn lead_to(&self, upstream: SocketAddr) {
        self.faults.send_modify(|faults| faults.upstream = upstream);
    }

    /// Resets every new connection until [`Proxy::heal`] is called. Open connections are not affected.
    pub fn refuse(&self) {
        self.faults.send_modify(|faults| faults.refuse = true);
    }

    /// Ends every open connection now.
    pub fn cut(&self, how: Cut) {
        self.faults.send_modify(|faults| {
            faults.cuts += 1;
            faults.cut_resets = how == Cut::Reset;
        });
    }

    /// Number of connections that were forwarded.
    pub fn connections(&self) -> u64 {
        self.counts.connections.load(Ordering::SeqCst)
    }

    /// Number of connections that were refused.
    pub fn refused(&self) -> u64 {
        self.counts.refused.load(Ordering::SeqCst)
    }

    /// Number of times that the server has responded to a client. It is exact only with one connection.
    pub fn round_trips(&self) -> u64 {
        self.counts.round_trips.load(Ordering::SeqCst)
    }

    /// Number of bytes read in `direction`, including swallowed bytes.
    pub fn bytes(&self, direction: Direction) -> u64 {
        self.counts.bytes(direction).load(Ordering::SeqCst)
    }
}

async fn accept(listener: TcpListener, mut faults: watch::Receiver<Faults>, counts: Arc<Counts>) {
    loop {
        let client = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, _)) => client,
                Err(_) => continue,
            },
            () = dropped(&mut faults) => return,
        };
        if faults.borrow().refuse {
            counts.refused.fetch_add(1, Ordering::SeqCst);
            end(&client, Cut::Reset);
            continue;
        }
        let faults = faults.clone();
        let counts = Arc::clone(&counts);
        let upstream = faults.borrow().upstream;
        tokio::spawn(async move {
            let Ok(server) = TcpStream::connect(upstream).await else {
                end(&client, Cut::Reset);
                return;
            };
            counts.connections.fetch_add(1, Ordering::SeqCst);
            forward(client, server, faults, &counts).await;
        });
    }
}

/// Resolves when the proxy was dropped.
async fn dropped(faults: &mut watch::Receiver<Faults>) {
    while faults.changed().await.is_ok() {}
}

async fn forward(client: TcpStream, server: TcpStream, faults: watch::Receiver<Faults>, counts: &Counts) {
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    let mut up = Pump::new(from_client, to_server, Direction::ToServer, faults.clone(), counts);
    let mut down = Pump::new(from_server, to_client, Direction::ToClient, faults.clone(), counts);
    let how = tokio::select! {
        // Check for a cut first, so that no byte is forwarded after it, even if this task runs late.
        biased;
        how = wait_for_cut(faults) => how,
        how = both_finished(&mut up, &mut down) => how,
    };
    for pump in [up, down] {
        end(pump.from.as_ref(), how);
        if how == Cut::Reset {
            // Dropping the write half would send a FIN before the reset.
            pump.to.forget();
        }
    }
}

/// A connection ends when a byte budget is spent, or when both directions reached their end.
///
/// The end of one direction must not cancel the other. That would drop the bytes which it is holding, and then
/// forward the later ones, which no real network does.
async fn both_finished(up: &mut Pump<'_>, down: &mut Pump<'_>) -> Cut {
    tokio::try_join!(up.run(), down.run()).err().unwrap_or(Cut::Close)
}

async fn wait_for_cut(mut faults: watch::Receiver<Faults>) -> Cut {
    let seen = faults.borrow().cuts;
    match faults.wait_for(|now| now.cuts != seen).await {
        Ok(now) => now.cut(),
        // The proxy was dropped.
        Err(_) => Cut::Close,
    }
}

fn end(stream: &TcpStream, how: Cut) {
    if how == Cut::Reset {
        // A linger time of zero sends RST on close. If setting it fails, the connection still closes.
        let _ = stream.set_zero_linger();
    }
}

/// One direction of one connection.
struct Pump<'a> {
    from: OwnedReadHalf,
    to: OwnedWriteHalf,
    direction: Direction,
    faults: watch::Receiver<Faults>,
    counts: &'a Counts,
    generation: u64,
    passed: u64,
}

impl<'a> Pump<'a> {
    fn new(
        from: OwnedReadHalf,
        to: OwnedWriteHalf,
        direction: Direction,
        faults: watch::Receiver<Faults>,
        counts: &'a Counts,
    ) -> Self {
        Self { from, to, direction, faults, counts, generation: 0, passed: 0 }
    }

    /// Forwards bytes until the stream ends. The error is the cut that a fault requires. Not cancel safe.
    async fn run(&mut self) -> Result<(), Cut> {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let count = match self.from.read(&mut buffer).await {
                Ok(0) | Err(_) => break,
                Ok(count) => count,
            };
            self.counts.record(self.direction, count);
            let faults = *self.faults.borrow();
            if faults.generation != self.generation {
                self.generation = faults.generation;
                self.passed = 0;
            }
            if let Flow::Slow(bytes_per_second) = faults.flow(self.direction) {
                if self.trickle(&buffer[..count], bytes_per_second).await.is_err() {
                    break;
                }
                continue;
            }
            let allowed = match faults.flow(self.direction) {
                Flow::Pass | Flow::Slow(_) => count,
                Flow::Hold => {
                    let direction = self.direction;
                    // An error means that the proxy is gone, which ends the connection anyway.
                    let _ = self.faults.wait_for(|now| now.flow(direction) != Flow::Hold).await;
                    count
                }
                Flow::Swallow => 0,
                Flow::Delay(span) => {
                    tokio::time::sleep(span).await;
                    count
                }
                Flow::CutAfter(budget) => {
                    count.min(usize::try_from(budget - self.passed.min(budget)).unwrap_or(count))
                }
            };
            self.passed += count as u64;
            if self.to.write_all(&buffer[..allowed]).await.is_err() {
                break;
            }
            if matches!(faults.flow(self.direction), Flow::CutAfter(budget) if self.passed >= budget) {
                return Err(Cut::Reset);
            }
        }
        // Close only this direction: the other may still carry data.
        let _ = self.to.shutdown().await;
        Ok(())
    }

    /// Uses slices of odd length, so that they end at arbitrary positions within the protocol's frames.
    async fn trickle(&mut self, bytes: &[u8], bytes_per_second: u64) -> io::Result<()> {
        const SLICE_BYTES: usize = 509;
        for slice in bytes.chunks(SLICE_BYTES) {
            self.to.write_all(slice).await?;
            let micros = slice.len() as u64 * 1_000_000 / bytes_per_second.max(1);
            tokio::time::sleep(Duration::from_micros(micros)).await;
        }
        Ok(())
    }
}
