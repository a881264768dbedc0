//! A relay with its outbox or source table. Relays share no circuits here; the simulator covers that exchange.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::{Event, EventId};
use consign_core::lanes::Lane;
use consign_core::lease::ClaimRequest;
use consign_core::outcome::{FailureKind, Outcome};
use consign_core::ports::{Claimed, Readiness, StoreError};
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits, RouteTable};
use consign_core::settle::{SettleBatch, Settled, Swept, Transition};
use consign_core::source::{
    Action, Answer, Cursor, Page, Read, Row, RowKey, Sequence, SourceLeader, Step, StoredState, Table,
    Written,
};

use super::traffic::{State, Traffic};
use super::{Process, Rule};
use crate::draw::Seeded;
use crate::harness::{self, answered, confirmed, event, queue_full, seconds, select_rows, unroutable};

const LEASE_TOKEN: u128 = 1;
/// The rules compare the times of results, so no two results are simultaneous.
const LATENCY: Duration = Duration::from_micros(1);

pub struct RelayProcess {
    rule: Rule,
    engine: Relay<Seeded>,
    leader: SourceLeader,
}

fn index(id: &str) -> usize {
    id.parse().unwrap()
}

fn event_of(traffic: &Traffic, id: usize) -> Event {
    let mut event = event(&id.to_string(), traffic.messages[id].event_type, 0);
    event.aggregate.id = Some(id.to_string());
    event
}

impl Process for RelayProcess {
    fn start(rule: Rule, traffic: &Traffic) -> Self {
        let name = DestinationName::new("a");
        let mut routes = RouteTable::new(vec![harness::rule("*", "a", "{event_type}")], vec![name.clone()]);
        if rule == Rule::Push {
            routes = routes.with_push_rule(harness::rule("*", "a", "{event_type}"));
        }
        if matches!(rule, Rule::Evidence | Rule::Push) {
            routes = routes.with_limits(name.clone(), Limits { window: 8, deadline: seconds(3) });
        }
        // The attempts run out early, so that only the rule protects a message.
        let retry = RetryPolicy {
            cap: seconds(8),
            attempts_max: 3,
            min_age_before_dead: Duration::ZERO,
            ..RetryPolicy::default()
        };
        let settings = RelaySettings { retry, ..RelaySettings::default() };
        let leader = SourceLeader::new(settings.order, settings.held_max());
        let mut engine = Relay::new(settings, routes, Seeded::new(7), traffic.now);
        engine.allow_waking();
        engine.handle(traffic.now, Input::Readiness(name, Readiness::Accepting));
        Self { rule, engine, leader }
    }

    fn work(&mut self, traffic: &mut Traffic) {
        self.engine.handle(traffic.now, Input::Timer);
        if let Some(recall) = self.engine.poll_recall(traffic.now) {
            let rows = traffic.recall(&recall);
            self.engine.finish_recall(traffic.now, &recall, rows);
        }
        while let Some(command) = self.engine.next_command() {
            let has_source_table = self.rule == Rule::Stall;
            let input = match command {
                Command::Claim(request) if has_source_table => {
                    Input::Claimed(self.claim_source(traffic, &request))
                }
                Command::Claim(request) => Input::Claimed(self.claim(traffic, &request)),
                Command::Publish(id, _, publish) => Input::Outcome(id, self.outcome(traffic, &publish.event)),
                Command::Settle(batch) if has_source_table => self.settle_source(traffic, batch),
                Command::Settle(batch) => settle(traffic, batch),
                Command::Renew(_) => unreachable!("every call is answered at once"),
                Command::Sweep(_) => Input::Swept(Swept { returned: 0, dead: 0 }),
                Command::ShareTrouble(_) => {
                    Input::TroubleUnshared(StoreError::Schema("no such table".into()))
                }
                Command::Report(_) | Command::Stopped => continue,
            };
            traffic.now = traffic.now.plus(LATENCY);
            self.engine.handle(traffic.now, input);
        }
    }
}

impl RelayProcess {
    fn outcome(&self, traffic: &Traffic, event: &Event) -> Outcome {
        match self.rule {
            _ if !traffic.fails(index(event.id.as_str())) => confirmed(),
            Rule::RouteCircuit => unroutable(),
            Rule::Evidence | Rule::Push => answered(FailureKind::Refused, 403, None),
            Rule::Stall => queue_full(),
            Rule::Unreadable | Rule::Attribution => confirmed(),
        }
    }

    fn claim(&self, traffic: &mut Traffic, request: &ClaimRequest) -> Claimed {
        let lane =
            |id: usize| Lane::new(None, traffic.messages[id].event_type, traffic.messages[id].attempts > 0);
        let (ids, mut claimed) = select_rows(request, traffic.due(), lane);
        for id in ids {
            traffic.messages[id].state = State::Claimed;
            let message = &traffic.messages[id];
            if self.rule == Rule::Unreadable && traffic.fails(id) {
                claimed.to_settle.push(request.malformed(EventId::stored(id.to_string()), "not JSON"));
            } else {
                let age = traffic.now.since(message.created);
                claimed.claims.push(request.claim(event_of(traffic, id), message.attempts + 1, age));
            }
        }
        claimed
    }

    fn claim_source(&mut self, traffic: &Traffic, request: &ClaimRequest) -> Claimed {
        let now = traffic.now;
        let table = Table { sequence: Sequence::Serial, has_unique_id: true, ..Table::default() };
        let mut step = self.leader.begin_claim(now, request, LEASE_TOKEN, table);
        loop {
            let answer = match step {
                Step::LoadState => Answer::State(Some(StoredState::default())),
                Step::Record(progress) => Answer::Recorded(Some(progress)),
                Step::FindHorizon => Answer::Horizon(Some(traffic.messages.len().to_string())),
                Step::Read(read) => Answer::Page(read_page(traffic, &read)),
                Step::ClaimRetries => {
                    return self.leader.review_retries(now, Claimed::default(), Ok(HashMap::new())).claimed;
                }
                Step::Finish(claimed) => return claimed,
                step => panic!("unexpected {step:?}"),
            };
            step = self.leader.resume(now, request, answer);
        }
    }

    fn settle_source(&mut self, traffic: &mut Traffic, batch: SettleBatch) -> Input {
        let mut settling = self.leader.begin_settle(&batch, Some(LEASE_TOKEN));
        while let Some(write) = settling.next_write() {
            for row in &write.rows {
                traffic.messages[index(&row.id)].state = match write.action {
                    Action::Finish | Action::Receipt => State::Delivered(traffic.now),
                    Action::Transfer(_) => State::Blamed,
                };
            }
            settling.record(&write, &Written::Except(Vec::new()));
        }
        let retried = vec![Settled::Applied; settling.for_retry_table(&batch).len()];
        let answers = self.leader.finish_settle(traffic.now, &batch, settling, retried);
        Input::Settled(batch, answers)
    }
}

fn read_page(traffic: &Traffic, read: &Read) -> Page {
    let excluded: HashSet<usize> = read.excluded_ids.iter().map(|id| index(id)).collect();
    let after = read.after.as_ref().map(|cursor| index(&cursor.id));
    let to_row = |id: usize| Row {
        key: RowKey::of(id.to_string().as_str()),
        event: Ok(event_of(traffic, id)),
        age: traffic.now.since(traffic.messages[id].created),
        delay: Duration::ZERO,
    };
    let next = traffic.due().into_iter().filter(|id| Some(*id) > after && !excluded.contains(id));
    let rows: Vec<Row> = next.take(read.limit as usize).map(to_row).collect();
    let last = rows.last().map(|row| Cursor { id: Arc::clone(&row.key.id), sequence: None });
    Page { rows, last, ..Page::default() }
}

fn settle(traffic: &mut Traffic, batch: SettleBatch) -> Input {
    for settlement in &batch.settlements {
        let message = &mut traffic.messages[index(settlement.id().as_str())];
        message.attempts += u32::from(matches!(settlement.to(), Transition::Retry { .. }));
        message.state = match settlement.to() {
            Transition::Sent(_) => State::Delivered(traffic.now),
            Transition::Retry { delay, why } | Transition::Release { delay, why } => {
                if !why.is_empty() {
                    message.last_error.clone_from(why);
                }
                State::Due(traffic.now.plus(*delay))
            }
            Transition::Dead { .. } => State::Blamed,
        };
    }
    let answers = vec![Settled::Applied; batch.settlements.len()];
    Input::Settled(batch, answers)
}
