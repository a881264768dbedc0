//! The faults of the table. Each one checks that it had its effect, and that unaffected events moved while it lasted.

mod kafka;
mod outage;
mod overload;
mod push;
mod schedule;
mod stragglers;

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use consign_testkit::process::Signal;
use consign_testkit::proxy::{Direction, Flow, Proxy};
use consign_testkit::waiting::{QUICKLY, poll};
use tokio::time::{Instant, sleep};

use super::deployment::{Deployment, PROGRESS_LIMIT};
use super::endpoint::Behaviour;
use super::table::{Extra, Fault, Table};
use crate::load::SECOND_ID_PREFIX;
use crate::rocketmq;
use outage::Outage;

/// The seconds of each silence. These surround Kafka's request timeout (6) and RocketMQ's (7.5), and the leader
/// lease and the timeout of a connection attempt (10).
const SHORT_SILENCES: &[u64] = &[5, 7, 9, 11];
/// These follow the expiry of a Kafka record (12), and surround the publish deadline (15).
const MEDIUM_SILENCES: &[u64] = &[13, 14, 16];
/// These surround two of RabbitMQ's heartbeats (20), and a row's lease and the limit of a silent RocketMQ link (30).
const LONG_SILENCES: &[u64] = &[19, 21, 29, 31];
/// These surround the timeouts of a connection attempt (5), a statement (10) and an idle transaction (15).
const DATABASE_SILENCES: &[u64] = &[4, 6, 9, 11, 14, 16];
/// The seconds of each outage of one node. A first publish times out just before the shorter one ends.
const NODE_SILENCES: [u64; 2] = [14, 35];
/// How long a topic is missing or a master refuses. It is within the bound up to which the order is kept.
const OUTAGE: Duration = Duration::from_secs(30);
/// This exceeds the minute for which unroutable rows keep their place beside other traffic, but not the five without it.
const LONG_MISSING: Duration = Duration::from_mins(3);
/// The events that are committed at once at the start of a long outage.
const BACKLOG: u64 = 200;
const EVENT_INTERVAL: Duration = Duration::from_millis(100);
/// So many further events must be sent to show progress.
const PROGRESS_EVENTS: u64 = 20;
/// More than a heartbeat, and less than any message.
const MESSAGE_BYTES_MIN: u64 = 200;

/// Starts the processes and the producers, injects the row's fault, and waits until events flow again.
pub async fn inject(deployment: &mut Deployment) -> Result<()> {
    let fault = deployment.row.fault;
    deployment.start_relay().await?;
    if deployment.row.earlier_relay().is_some() {
        // The relays differ, so the standby must not win the first election.
        deployment.leader().await?;
    }
    // `concurrency` applies to each relay, so two would need a larger pool.
    if fault != Fault::LongHandlers {
        deployment.start_relay().await?;
    }
    if fault.delays_topic() {
        // The first election must not count as a wait of the healthy events.
        deployment.leader().await?;
    }

    let _traffic = deployment.load.grant_steadily(EVENT_INTERVAL);
    if !fault.delays_topic() {
        deployment.start_consumers().await?;
        wait_for_progress(deployment, "before the fault").await?;
    }

    let injected = match fault {
        Fault::ShortSilences => silence_all(deployment, SHORT_SILENCES).await,
        Fault::MediumSilences => silence_all(deployment, MEDIUM_SILENCES).await,
        Fault::LongSilences => silence_all(deployment, LONG_SILENCES).await,
        Fault::DatabaseSilences => silence_all(deployment, DATABASE_SILENCES).await,
        Fault::MissingTopic => create_topic_late(deployment, OUTAGE).await,
        Fault::LongMissingTopic => create_topic_late(deployment, LONG_MISSING).await,
        Fault::TooFewReplicas => kafka::lack_replicas(deployment).await,
        Fault::LostConnections => kafka::lose_connections(deployment).await,
        Fault::SilentNode => silence_node(deployment).await,
        Fault::RefusingMaster => refuse_on_master(deployment).await,
        Fault::BrokerCutOff | Fault::DatabaseCutOff => cut_off_leader(deployment).await,
        Fault::Frozen => freeze_leader(deployment).await,
        Fault::Killed if deployment.row.has(Extra::Push) => push::kill_sender(deployment).await,
        Fault::Killed | Fault::RollingRestart => replace_leaders(deployment).await,
        Fault::Deployment => push::redeploy(deployment).await,
        Fault::HandlerOutage => push::fail_one_handler(deployment).await,
        Fault::EndpointOutage => push::fail_endpoint(deployment).await,
        Fault::LongHandlers => overload::outlast_timeout(deployment).await,
        Fault::FullServer => overload::fill_server(deployment).await,
        Fault::DistantDatabase => overload::postpone_from_afar(deployment).await,
        Fault::Stragglers => stragglers::hold_up_aggregate(deployment).await,
    };
    heal(deployment);
    injected?;
    wait_for_progress(deployment, "after the fault").await
}

/// Returns the tables and the condition that select committed events. `id_prefix` selects their route.
pub fn events(deployment: &Deployment, id_prefix: &str, condition: &str) -> String {
    let table = deployment.row.table.name();
    format!(
        "ledger JOIN {table} ON {table}.event_id = CONCAT('{id_prefix}', ledger.event_id) WHERE {condition}"
    )
}

/// Returns the condition that selects the events with these numbers.
fn among(numbers: &Range<u64>) -> String {
    format!("number >= {} AND number < {}", numbers.start, numbers.end)
}

/// Returns the ids of the committed events that [`events`] selects.
async fn event_ids(deployment: &Deployment, id_prefix: &str, condition: &str) -> Result<Vec<String>> {
    let table = deployment.row.table.name();
    let query = format!("SELECT {table}.event_id FROM {}", events(deployment, id_prefix, condition));
    Ok(deployment.database.column(&query).await?)
}

/// Records that the fault has kept these events waiting, so that the verdict counts the writes to their rows.
async fn record_waiting(deployment: &mut Deployment, id_prefix: &str, condition: &str) -> Result<()> {
    let ids = event_ids(deployment, id_prefix, condition).await?;
    deployment.waiting_events.extend(ids);
    Ok(())
}

/// Commits a backlog that has to wait for the end of the fault.
async fn write_waiting_backlog(deployment: &mut Deployment) -> Result<()> {
    let numbers = deployment.load.write_at_once(BACKLOG, &mut deployment.random).await;
    record_waiting(deployment, "", &among(&numbers)).await
}

/// Waits until the producers have committed further events, and these and all earlier ones are sent.
async fn wait_for_progress(deployment: &Deployment, when: &str) -> Result<()> {
    let end = deployment.load.next_number() + PROGRESS_EVENTS;
    let committed = format!("SELECT COUNT(*) FROM ledger WHERE number >= {end}");
    deployment.wait_for_count(&committed, |count| count > 0, "events were committed").await?;
    let started = Instant::now();
    for prefix in ["", SECOND_ID_PREFIX] {
        let waiting = events(deployment, prefix, &format!("number < {end} AND sent_at IS NULL"));
        let query = format!("SELECT COUNT(*) FROM {waiting}");
        let sent = deployment.wait_for_count(&query, |count| count == 0, "events still waited").await;
        sent.with_context(|| format!("events did not keep moving {when}"))?;
        if deployment.row.has(Extra::Push) {
            // A sent event may only have reached the queue.
            let earlier = events(deployment, prefix, &format!("number < {end}"));
            let query = format!("SELECT {}.event_id FROM {earlier}", deployment.row.table.name());
            let applied = deployment.wait_until_applied(&query).await;
            applied.with_context(|| format!("pushes did not keep moving {when}"))?;
        }
    }
    // Each of the waits has its own limit, but the promise covers all of them.
    let elapsed = started.elapsed();
    ensure!(elapsed < PROGRESS_LIMIT, "events needed {elapsed:?} to move {when}");
    Ok(())
}

fn silence(proxy: &Proxy) {
    proxy.set(Direction::ToServer, Flow::Hold);
    proxy.set(Direction::ToClient, Flow::Hold);
}

fn hold_confirms(deployment: &Deployment, relay: usize) {
    for proxy in &deployment.links[relay].broker {
        proxy.set(Direction::ToClient, Flow::Hold);
    }
}

fn heal(deployment: &Deployment) {
    deployment.endpoint.set(Behaviour::Working);
    deployment.destination.produce_faults.heal();
    deployment.links.iter().flat_map(|links| links.broker.iter().chain([&links.store])).for_each(Proxy::heal);
}

async fn silence_all(deployment: &mut Deployment, lengths: &[u64]) -> Result<()> {
    for &seconds in lengths {
        for links in &deployment.links {
            if deployment.row.fault == Fault::DatabaseSilences {
                silence(&links.store);
            } else {
                links.broker.iter().for_each(silence);
            }
        }
        let outage = Outage::pass(deployment, Duration::from_secs(seconds)).await;
        heal(deployment);
        outage.check(deployment, None).await?;
    }
    Ok(())
}

/// The second type, if the row has one, is healthy. Most of its events follow an unroutable event of their aggregate.
async fn create_topic_late(deployment: &mut Deployment, length: Duration) -> Result<()> {
    let outage = Outage::pass(deployment, length).await;
    let arrived = deployment.read_second_type().await;
    deployment.destination.create_missing(&deployment.init_config()).await?;
    deployment.start_consumers().await?;
    let checked = outage.check(deployment, None).await;

    let arrived = arrived?;
    let healthy = event_ids(deployment, SECOND_ID_PREFIX, &among(&outage.early)).await?;
    let held = healthy.iter().filter(|&id| !arrived.iter().any(|copy| copy.event_id == *id)).count();
    ensure!(
        held == 0,
        "events of the second route did not keep moving: {held} of the {} from the first third of the outage had not \
         arrived at its end",
        healthy.len()
    );
    checked
}

/// A node of the broker, with SQL conditions for the aggregates that it stores and for those on other nodes.
struct SickNode {
    index: usize,
    own_keys: String,
    other_keys: String,
}

impl SickNode {
    /// Chooses a node by the events that have arrived so far.
    async fn choose(deployment: &mut Deployment) -> Result<Self> {
        deployment.load.write_at_once(PROGRESS_EVENTS, &mut deployment.random).await;
        // Each aggregate needs an event, so that its node is known.
        for _ in 0..3 {
            wait_for_progress(deployment, "before the fault").await?;
        }
        let located = deployment.destination.locate_events().await?;
        let index = located.first().context("no event has arrived")?.1;
        let keys = async |is_own: bool| {
            let ids: Vec<_> = located
                .iter()
                .filter(|(_, node)| (*node == index) == is_own)
                .map(|(id, _)| id.as_str())
                .collect();
            ensure!(!ids.is_empty(), "all events arrived at one node");
            let table = deployment.row.table.name();
            let query = format!(
                "SELECT DISTINCT aggregate_id FROM {table} WHERE event_id IN ('{}')",
                ids.join("', '")
            );
            Ok(format!("aggregate_id IN ('{}')", deployment.database.column(&query).await?.join("', '")))
        };
        Ok(Self { index, own_keys: keys(true).await?, other_keys: keys(false).await? })
    }
}

async fn silence_node(deployment: &mut Deployment) -> Result<()> {
    let sick = SickNode::choose(deployment).await?;
    for seconds in NODE_SILENCES {
        deployment.links.iter().map(|links| &links.broker[sick.index]).for_each(silence);
        let outage = Outage::pass(deployment, Duration::from_secs(seconds)).await;
        heal(deployment);
        outage.check(deployment, Some(&sick)).await?;
    }
    Ok(())
}

async fn refuse_on_master(deployment: &mut Deployment) -> Result<()> {
    let sick = SickNode::choose(deployment).await?;
    let master = deployment.destination.nodes[sick.index];
    // In the first role, the broker answers as with a full disk. In the second, it stores each message, and answers
    // SLAVE_NOT_AVAILABLE.
    for role in ["SLAVE", "SYNC_MASTER"] {
        rocketmq::set_role(master, role).await?;
        let outage = Outage::pass(deployment, OUTAGE).await;
        rocketmq::set_role(master, rocketmq::USUAL_ROLE).await?;
        outage.check(deployment, Some(&sick)).await.with_context(|| format!("with brokerRole={role}"))?;
    }
    Ok(())
}

async fn wait_for_takeover(deployment: &mut Deployment, old_leader: usize) -> Result<()> {
    let first = deployment.load.next_number();
    let moved = wait_for_progress(deployment, "although the standby was healthy").await;
    record_waiting(deployment, "", &among(&(first..first + PROGRESS_EVENTS))).await?;
    moved?;

    ensure!(
        deployment.leader().await? != old_leader,
        "the fault had no effect: the leader is still the same"
    );
    Ok(())
}

async fn cut_off_leader(deployment: &mut Deployment) -> Result<()> {
    let leader = deployment.leader().await?;
    if deployment.row.fault == Fault::DatabaseCutOff {
        silence(&deployment.links[leader].store);
    } else {
        deployment.links[leader].broker.iter().for_each(silence);
    }
    wait_for_takeover(deployment, leader).await
}

async fn freeze_leader(deployment: &mut Deployment) -> Result<()> {
    // The leader of a source table locks no rows before it publishes them.
    let leader = if deployment.row.table == Table::New && deployment.row.has(Extra::Large) {
        freeze_with_row_locks(deployment).await?
    } else {
        let leader = deployment.leader().await?;
        deployment.fleet.signal(leader, Signal::STOP)?;
        leader
    };
    let taken_over = wait_for_takeover(deployment, leader).await;
    deployment.fleet.signal(leader, Signal::CONT)?;
    taken_over
}

/// Freezes the leader repeatedly, until it is caught with locks on unpublished rows. Returns its slot.
async fn freeze_with_row_locks(deployment: &mut Deployment) -> Result<usize> {
    /// Slow replies keep the leader inside its transactions for most of the time.
    const REPLY_DELAY: Duration = Duration::from_millis(50);
    /// The time for a statement that the leader had already sent.
    const LAST_STATEMENT: Duration = Duration::from_millis(500);
    /// Shorter than any timeout of a publish.
    const HOLD_MAX: Duration = Duration::from_secs(5);
    const HOLDS_MAX: u32 = 30;
    for _ in 0..HOLDS_MAX {
        let leader = deployment.leader().await?;
        deployment.links[leader].store.set(Direction::ToClient, Flow::Delay(REPLY_DELAY));
        // Further events get no confirm, so the leader can lock them only to read them, and not to mark them.
        hold_confirms(deployment, leader);
        let first = deployment.load.next_number();
        let held = Instant::now();
        while held.elapsed() < HOLD_MAX {
            sleep(Duration::from_millis(deployment.random.between(100, 400))).await;
            deployment.fleet.signal(leader, Signal::STOP)?;
            if has_locked_rows(deployment, first).await? {
                sleep(LAST_STATEMENT).await;
                if has_locked_rows(deployment, first).await? {
                    heal(deployment);
                    return Ok(leader);
                }
            }
            deployment.fleet.signal(leader, Signal::CONT)?;
        }
        heal(deployment);
        wait_for_progress(deployment, "after a short freeze").await?;
    }
    bail!("the fault had no effect: no freeze caught the leader with row locks")
}

/// Returns whether another transaction has locked a committed event from the number `first` on.
async fn has_locked_rows(deployment: &Deployment, first: u64) -> Result<bool> {
    let database = &deployment.database;
    let pending = event_ids(deployment, "", &format!("number >= {first}")).await?;
    let query = format!(
        "SELECT event_id FROM outbox_event WHERE event_id IN ('{}') FOR UPDATE SKIP LOCKED",
        pending.join("', '")
    );
    Ok(database.column(&query).await?.len() < pending.len())
}

/// Stops and restarts the leader twice, so that each relay takes over from the other.
async fn replace_leaders(deployment: &mut Deployment) -> Result<()> {
    for _ in 0..deployment.links.len() {
        let leader = deployment.leader().await?;
        // Without confirms, the leader certainly has events in flight when it gets the signal.
        let proxies = &deployment.links[leader].broker;
        let published = || proxies.iter().map(|proxy| proxy.bytes(Direction::ToServer)).sum::<u64>();
        hold_confirms(deployment, leader);
        let before = published();
        let backlog = deployment.load.write_at_once(BACKLOG, &mut deployment.random).await;
        let is_in_flight = async || (published() > before + MESSAGE_BYTES_MIN).then_some(());
        poll(PROGRESS_LIMIT, QUICKLY, is_in_flight).await.context("the leader published nothing")?;

        let is_killed = deployment.row.fault == Fault::Killed;
        deployment.fleet.signal(leader, if is_killed { Signal::KILL } else { Signal::TERM })?;
        heal(deployment);
        let status =
            deployment.fleet.ended(leader, PROGRESS_LIMIT).await.context("the leader did not exit")?;
        ensure!(
            is_killed || status.success(),
            "the leader did not shut down cleanly after SIGTERM: {status}"
        );

        record_waiting(deployment, "", &among(&backlog)).await?;
        let taken_over = wait_for_takeover(deployment, leader).await;
        deployment.fleet.restart(leader)?;
        taken_over?;
        deployment.wait_until_running(leader).await?;
    }
    Ok(())
}
