//! Adds and removes the outboxes of tenants with SIGHUP, while the producers write to all their tables.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_testkit::process::Signal;
use consign_testkit::waiting::{QUICKLY, poll};
use tokio::time::{Instant, sleep, sleep_until};

use crate::fleet::Role;
use crate::stage::Stage;
use crate::tenants::{self, Tenant};

/// Each cycle removes one tenant and adds one.
const CYCLES: u64 = 12;
/// The shortest time between a reload and the next change.
const STEP: Duration = Duration::from_millis(600);
const EVENTS_PER_STEP: u64 = 100;
/// The events that a tenant gets just before its removal, so that relays stop in the middle of a backlog.
const BACKLOG: u64 = 300;
/// The events that a tenant gets while it is removed. They must wait until it is added again.
const WAITING: u64 = 10;
/// Every so many reloads, a relay is killed just after its SIGHUP. An odd number hits additions and removals.
const KILL_INTERVAL: u64 = 7;
/// Every so many cycles, a removed tenant is first added back at once, while its outbox may still be stopping.
const FLAP_INTERVAL: u64 = 4;
/// Time limit for a relay to start or to reload, and for an added outbox to publish its waiting events.
const EFFECT_LIMIT: Duration = Duration::from_mins(1);

struct Changes<'a> {
    stage: &'a mut Stage,
    active: Vec<Tenant>,
    /// The numbers of the waiting events of each tenant that has a table but is not active.
    waiting: BTreeMap<Tenant, Range<u64>>,
    reloads: u64,
    /// The removals whose tenant still had pending events when the relays got the signal.
    busy_removals: u64,
}

/// Changes the tenants at random, and ends with all of them active.
pub async fn change_outboxes(stage: &mut Stage) -> Result<()> {
    let active = stage.load.tenants();
    let mut changes = Changes { stage, active, waiting: BTreeMap::new(), reloads: 0, busy_removals: 0 };
    for cycle in 0..CYCLES {
        let tenant = changes.stage.random.pick(&changes.active);
        if cycle % FLAP_INTERVAL == 0 {
            changes.remove(tenant).await?;
            changes.add(&[tenant]).await?;
        }
        let end = changes.begin_step();
        changes.remove(tenant).await?;
        // A claim that began before the reload must not see the waiting events.
        sleep_until(end.max(Instant::now() + STEP / 2)).await;
        changes.write_waiting(tenant).await;

        let end = changes.begin_step();
        let tenant = changes.stage.random.pick(&changes.inactive());
        changes.add(&[tenant]).await?;
        sleep_until(end).await;
    }
    changes.add(&changes.inactive()).await?;
    let Changes { stage, reloads, busy_removals, .. } = changes;
    eprintln!("torture: {reloads} reloads, of which {busy_removals} removed an outbox with pending events");
    ensure!(busy_removals >= CYCLES / 2, "only {busy_removals} outboxes were removed with pending events");
    Ok(stage.database.run(&tenants::view()).await?)
}

impl Changes<'_> {
    fn inactive(&self) -> Vec<Tenant> {
        tenants::ALL.into_iter().filter(|tenant| !self.active.contains(tenant)).collect()
    }

    /// Lets the producers write for one step, and returns its end.
    fn begin_step(&mut self) -> Instant {
        self.stage.load.grant(EVENTS_PER_STEP, STEP);
        Instant::now() + STEP
    }

    async fn write_waiting(&mut self, tenant: Tenant) {
        let numbers = self.stage.load.write_to_tenant(tenant, WAITING, &mut self.stage.random).await;
        self.waiting.insert(tenant, numbers);
    }

    /// Counts the events with these numbers that are not SENT.
    async fn unsent(&self, tenant: Tenant, numbers: &Range<u64>) -> Result<u64> {
        let query = format!(
            "SELECT COUNT(*) FROM {} WHERE event_id >= 'e-{:09}' AND event_id < 'e-{:09}' AND status <> 'SENT'",
            tenants::table(tenant),
            numbers.start,
            numbers.end
        );
        self.stage.database.number(&query).await
    }

    async fn remove(&mut self, tenant: Tenant) -> Result<()> {
        self.active.retain(|&other| other != tenant);
        self.rewrite_config().await?;
        let backlog = self.stage.load.write_to_tenant(tenant, BACKLOG, &mut self.stage.random).await;
        // Vary how far the relays have got with the backlog. They poll every 100 ms.
        sleep(Duration::from_millis(self.stage.random.below(100))).await;
        let signalled = self.send_sighup()?;
        self.busy_removals += u64::from(self.unsent(tenant, &backlog).await? > 0);
        self.wait_for_reload(signalled).await
    }

    /// Adds tenants, and checks that their waiting events are published now, and were not published before.
    async fn add(&mut self, added: &[Tenant]) -> Result<()> {
        self.active.extend(added);
        self.rewrite_config().await?;
        let known = self.stage.load.tenants();
        let new: Vec<Tenant> = added.iter().copied().filter(|tenant| !known.contains(tenant)).collect();
        if !new.is_empty() {
            self.stage.run_command(&["migrate"]).await?;
        }
        for tenant in new {
            self.stage.load.add_tenant(tenant);
            self.write_waiting(tenant).await;
        }
        let waiting: Vec<_> = added.iter().filter_map(|tenant| self.waiting.remove_entry(tenant)).collect();
        for (tenant, numbers) in &waiting {
            let sent = WAITING - self.unsent(*tenant, numbers).await?;
            ensure!(sent == 0, "{sent} events of tenant {tenant} were published while it had no outbox");
        }
        let signalled = self.send_sighup()?;
        self.wait_for_reload(signalled).await?;
        for (tenant, numbers) in &waiting {
            let are_sent = async || (self.unsent(*tenant, numbers).await.ok()? == 0).then_some(());
            poll(EFFECT_LIMIT, 10 * QUICKLY, are_sent).await.with_context(|| {
                format!(
                    "tenant {tenant} was added, but its events were not published within {EFFECT_LIMIT:?}"
                )
            })?;
        }
        Ok(())
    }

    /// Waits for the relays' startup first: a starting relay reads the file, and SIGHUP would kill it.
    async fn rewrite_config(&mut self) -> Result<()> {
        let fleet = &mut self.stage.fleet;
        fleet.tend()?;
        for slot in fleet.slots(Role::Relay) {
            ensure!(
                fleet.came_up(slot, EFFECT_LIMIT).await?,
                "a relay did not start within {EFFECT_LIMIT:?}"
            );
        }
        tenants::rewrite_config(&fleet.paths().relay_config, &self.active)
    }

    /// Signals all relays, and returns the slot of each with the length of its log before the signal.
    fn send_sighup(&self) -> Result<Vec<(usize, usize)>> {
        let fleet = &self.stage.fleet;
        let signal = |slot| {
            let length = fleet.log(slot).len();
            fleet.signal(slot, Signal::HUP).map(|()| (slot, length))
        };
        fleet.slots(Role::Relay).into_iter().map(signal).collect()
    }

    /// Waits until the relays have reloaded. At intervals, one of them is killed and restarted instead.
    async fn wait_for_reload(&mut self, mut signalled: Vec<(usize, usize)>) -> Result<()> {
        let Stage { fleet, random, .. } = &mut *self.stage;
        self.reloads += 1;
        if self.reloads.is_multiple_of(KILL_INTERVAL) {
            let (slot, _) = signalled.swap_remove(random.index(signalled.len()));
            sleep(Duration::from_millis(random.below(50))).await;
            fleet.replace(slot, None)?;
        }
        for (slot, length) in signalled {
            let find_result = async || {
                let log = fleet.log(slot);
                let is_result = |line: &&str| line.contains("reloaded: ") || line.contains("reload rejected");
                log.get(length..)?.lines().find(is_result).map(str::to_owned)
            };
            let result = poll(EFFECT_LIMIT, 2 * QUICKLY, find_result).await;
            let result = result.with_context(|| format!("a relay did not reload within {EFFECT_LIMIT:?}"))?;
            let is_applied = !result.contains("reload rejected") && !result.contains("nothing changed");
            ensure!(is_applied, "a relay did not apply the new list of tenants: {result}");
        }
        Ok(())
    }
}
