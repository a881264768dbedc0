//! The outbox table of a script. Unlike `SimStore`, it has indexes, so that a script can have 100,000 rows, and it checks
//! only the order. An ordered claim uses the real planner, and follows `store/src/outbox/ordered/claim.rs`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use consign_core::chain_plan::{Limits, WOKEN_DELAY, Waiting, chains_wanted, plan, unbroken};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::lanes::Lane;
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::Claimed;
use consign_core::relay::failures::recall::Recall;
use consign_core::settle::{Settled, Settlement, Swept, Transition};
use consign_core::time::Monotonic;

use crate::store::{Status, number};

/// How long after a postponement its relay checks the aggregate for the second time.
const WATCH: Duration = Duration::from_millis(1_500);

#[derive(Debug)]
pub struct Row {
    pub event_type: String,
    pub aggregate: Option<usize>,
    pub status: Status,
    pub created_at: Monotonic,
    pub updates: u64,
    attempts: u32,
    due_at: Monotonic,
    last_error: String,
    is_swept: bool,
    was_postponed: bool,
}

#[derive(Debug, Default)]
pub struct Table {
    pub rows: Vec<Row>,
    pub is_ordered: bool,
    /// The NEW rows of each lane, by due time.
    pending: BTreeMap<Lane, BTreeSet<(Monotonic, usize)>>,
    /// The token and the end of each lease.
    leases: BTreeMap<usize, (u128, Monotonic)>,
    /// The rows of each aggregate that are not SENT.
    unsent: HashMap<usize, BTreeSet<usize>>,
    watched: Vec<(Monotonic, usize)>,
    /// The event types that have an order of their own.
    set_aside: Vec<String>,
}

impl Row {
    fn lane(&self) -> Lane {
        Lane::new(None, &self.event_type, self.attempts > 0)
    }
}

impl Table {
    pub fn insert(&mut self, now: Monotonic, event_type: String, aggregate: Option<usize>) {
        let id = self.rows.len();
        let row = Row {
            event_type,
            aggregate,
            status: Status::New,
            created_at: now,
            updates: 0,
            attempts: 0,
            due_at: now,
            last_error: String::new(),
            is_swept: false,
            was_postponed: false,
        };
        self.pending.entry(row.lane()).or_default().insert((now, id));
        if let Some(aggregate) = aggregate {
            self.unsent.entry(aggregate).or_default().insert(id);
        }
        self.rows.push(row);
    }

    /// Counts an UPDATE, and keeps the index.
    fn update(&mut self, id: usize, change: impl FnOnce(&mut Row)) {
        let row = &mut self.rows[id];
        self.pending.entry(row.lane()).or_default().remove(&(row.due_at, id));
        row.was_postponed = false;
        change(row);
        row.updates += 1;
        if row.status == Status::New {
            self.pending.entry(row.lane()).or_default().insert((row.due_at, id));
        }
    }

    /// Returns whether an earlier event of the row's aggregate is not SENT.
    pub fn is_behind(&self, id: usize) -> bool {
        self.aggregate_of(id).next().is_some_and(|first| first < id)
    }

    fn aggregate_of(&self, id: usize) -> impl Iterator<Item = usize> {
        let receiver = |id: usize| self.set_aside.iter().position(|it| *it == self.rows[id].event_type);
        let unsent = self.rows[id].aggregate.iter().flat_map(|aggregate| &self.unsent[aggregate]);
        unsent.copied().filter(move |other| receiver(*other) == receiver(id))
    }

    /// After a change, the next claim checks each postponed follower, as the store's periodic scan would.
    pub fn set_types_aside(&mut self, now: Monotonic, types: &[String]) {
        if self.set_aside != types {
            self.set_aside = types.to_vec();
            self.watched
                .extend((0..self.rows.len()).filter(|id| self.rows[*id].was_postponed).map(|id| (now, id)));
        }
    }

    fn page(&self, now: Monotonic, request: &ClaimRequest, limit: usize) -> Vec<usize> {
        let quotas = request.quotas.as_deref();
        let is_newest = quotas.is_some_and(|quotas| !quotas.newest.is_empty());
        let mut page: Vec<(Monotonic, usize)> = Vec::new();
        for (_, rows) in
            self.pending.iter().filter(|(lane, _)| quotas.is_none_or(|quotas| quotas.reads(lane)))
        {
            let due = rows.range(..=(now, usize::MAX));
            if is_newest { page.extend(due.rev().take(limit)) } else { page.extend(due.take(limit)) }
        }
        page.sort_unstable();
        if is_newest {
            page.reverse();
        }
        page.into_iter().take(limit).map(|(_, id)| id).collect()
    }

    pub fn claim(&mut self, now: Monotonic, request: &ClaimRequest) -> Claimed {
        let (ids, mut claimed) = if self.is_ordered {
            self.plan_in_order(now, request)
        } else {
            let mut ids = self.page(now, request, request.limit as usize);
            let more = ids.len() == request.limit as usize;
            let mut check = request.quota_check();
            ids.retain(|id| check.admits(Some(&self.rows[*id].lane())));
            (ids, Claimed { more, left: check.into_left(), ..Claimed::default() })
        };

        for id in ids {
            self.update(id, |row| {
                row.status = Status::Sending;
                row.attempts += 1;
            });
            self.leases.insert(id, (request.token().bits(), now.plus(request.length)));
            let row = &self.rows[id];
            let event = Event {
                id: EventId::stored(id.to_string()),
                aggregate: Aggregate { id: row.aggregate.map(|it| it.to_string()), ..Aggregate::default() },
                event_type: row.event_type.clone(),
                business_key: None,
                payload: None,
                headers: Vec::new(),
                destination: None,
                route_key: None,
                created_at_micros: None,
            };
            claimed.claims.push(request.claim(event, row.attempts, now.since(row.created_at)));
        }
        claimed
    }

    /// Returns the aggregate's earliest NEW rows.
    fn chain(&self, id: usize) -> impl Iterator<Item = usize> {
        self.aggregate_of(id).filter(|id| self.rows[*id].status == Status::New)
    }

    fn waiting(&self, now: Monotonic, id: usize) -> Waiting {
        let row = &self.rows[id];
        let first = self.aggregate_of(id).next().map(|first| self.rows[first].status);
        let wait = if row.was_postponed { Duration::ZERO } else { row.due_at.since(now) };
        Waiting {
            id: id.to_string(),
            head: self.chain(id).next().unwrap_or(id).to_string(),
            held: first == Some(Status::Sending),
            dead: first == Some(Status::Dead),
            wait_micros: wait.as_micros().try_into().unwrap_or(i64::MAX),
            has_failed: row.attempts > 0 && !row.is_swept,
            lane: Some(row.lane()),
            was_postponed: row.was_postponed,
            ..Waiting::default()
        }
    }

    fn plan_in_order(&mut self, now: Monotonic, request: &ClaimRequest) -> (Vec<usize>, Claimed) {
        let parse = |id: &String| id.parse::<usize>().expect("ids are numbers");
        let quotas = request.quotas.as_deref();
        let mut to_check: Vec<usize> =
            self.watched.extract_if(.., |(at, _)| *at <= now).map(|(_, id)| id).collect();
        to_check.extend(request.finished.iter().flatten().map(number));
        for id in to_check {
            let first = self.chain(id).next().filter(|first| self.waiting(now, *first).is_only_postponed());
            if let Some(first) = first.filter(|first| self.rows[*first].due_at > now) {
                self.postpone(first, now, true);
            }
        }

        let limits =
            Limits { quotas, wakes_followers: true, ..Limits::new(request.limit, request.bytes_max) };
        let page: Vec<_> =
            self.page(now, request, limits.page).into_iter().map(|id| self.waiting(now, id)).collect();
        let read_chain = |(head, length): (String, u32)| {
            let chain =
                self.chain(parse(&head)).take(length as usize).map(|id| self.waiting(now, id)).collect();
            (head, chain)
        };
        let chains = chains_wanted(&page, limits).into_iter().map(read_chain).collect();
        let mut plan = plan(&page, &chains, limits);

        let mut check = request.quota_check();
        let ids = unbroken(&plan.rows, |row| check.admits(row.lane.as_ref()))
            .iter()
            .map(|row| parse(&row.id))
            .collect();
        plan.left.append(&mut check.into_left());

        let mut deferred = 0;
        for (micros, ids) in &plan.deferred {
            let delay = Duration::from_micros(micros.unsigned_abs());
            ids.iter().for_each(|id| self.postpone(parse(id), now.plus(delay), delay >= WOKEN_DELAY));
            deferred += ids.len();
        }
        if let Some(first) = plan.crowding_follower.as_ref().map(parse) {
            let later: Vec<_> =
                self.chain(first).filter(|id| *id > first && self.rows[*id].due_at <= now).collect();
            later.iter().for_each(|id| self.postpone(*id, now.plus(WOKEN_DELAY), true));
        }
        self.watched.extend(
            plan.awaited_heads.iter().flat_map(|head| [now, now.plus(WATCH)].map(|at| (at, parse(head)))),
        );
        (ids, Claimed { more: plan.more, deferred, left: plan.left, ..Claimed::default() })
    }

    fn postpone(&mut self, id: usize, until: Monotonic, is_marked: bool) {
        self.update(id, |row| {
            row.due_at = until;
            row.was_postponed = is_marked;
        });
    }

    pub fn settle(&mut self, now: Monotonic, settlement: &Settlement) -> Settled {
        let id = number(settlement.id());
        if self.leases.get(&id).is_none_or(|(token, _)| *token != settlement.token().bits()) {
            return Settled::Fenced;
        }

        self.leases.remove(&id);
        self.update(id, |row| {
            row.is_swept = false;
            match settlement.to() {
                Transition::Sent(_) => row.status = Status::Sent,
                Transition::Dead { .. } => row.status = Status::Dead,
                to @ (Transition::Retry { delay, why } | Transition::Release { delay, why }) => {
                    row.status = Status::New;
                    row.due_at = now.plus(*delay);
                    row.attempts -= u32::from(matches!(to, Transition::Release { .. }));
                    if !why.is_empty() {
                        row.last_error.clone_from(why);
                    }
                }
            }
        });
        if let Row { status: Status::Sent, aggregate: Some(aggregate), .. } = self.rows[id] {
            self.unsent.entry(aggregate).or_default().remove(&id);
        }
        Settled::Applied
    }

    pub fn renew(&mut self, now: Monotonic, renewal: &Renewal) -> Vec<bool> {
        let mut answers = Vec::new();
        for (id, token) in renewal.rows() {
            let lease = self.leases.get_mut(&number(id)).filter(|(held, _)| *held == token.bits());
            answers.push(lease.map(|(_, ends)| *ends = now.plus(renewal.length)).is_some());
        }
        answers
    }

    pub fn sweep(&mut self, now: Monotonic, delay: Duration) -> Swept {
        let expired: Vec<usize> =
            self.leases.extract_if(.., |_, (_, ends)| *ends <= now).map(|(id, _)| id).collect();
        for id in &expired {
            self.update(*id, |row| {
                row.status = Status::New;
                row.due_at = now.plus(delay);
                row.is_swept = true;
            });
        }
        Swept { returned: expired.len().try_into().unwrap_or(u32::MAX), dead: 0 }
    }

    pub fn recall(&mut self, now: Monotonic, recall: &Recall) -> u32 {
        let limit = recall.rows_max() as usize;
        let matches = |(_, id): &&(Monotonic, usize)| {
            recall.matches(&self.rows[*id].event_type, &self.rows[*id].last_error)
        };
        let has_error = |(_, id): &&(Monotonic, usize)| !self.rows[*id].last_error.is_empty();
        let of_lanes = self
            .pending
            .values()
            .flat_map(|rows| rows.range((now, usize::MAX)..).filter(has_error).filter(matches).take(limit));
        let mut found: Vec<_> = of_lanes.copied().collect();
        found.sort_unstable();
        found.truncate(limit);
        found.iter().for_each(|(_, id)| self.postpone(*id, now, false));
        found.len().try_into().unwrap_or(u32::MAX)
    }
}
