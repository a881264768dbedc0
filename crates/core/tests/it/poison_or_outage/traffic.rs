//! The messages of a scenario, and the clock. A message's id is its index.

use std::time::Duration;

use consign_core::relay::failures::recall::Recall;
use consign_core::time::Monotonic;

use super::{AllFailing, Blamed, Delivery, Healthy, Late, Nothing, Prompt, Scenario, SomeFailing};
use crate::harness::seconds;

/// An odd number, so that two processes take turns to see a new message first.
const TICKS_PER_SECOND: u64 = 5;
pub const TICK: Duration = Duration::from_millis(1_000 / TICKS_PER_SECOND);
const DELAY_MAX: Duration = Duration::from_secs(10);
/// A destination's circuit stays open for up to 30 s.
const RECOVERY_MAX: Duration = Duration::from_secs(40);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Due(Monotonic),
    Claimed,
    Delivered(Monotonic),
    Blamed,
}

pub struct Entry {
    pub event_type: &'static str,
    pub created: Monotonic,
    pub attempts: u32,
    pub state: State,
    pub last_error: String,
    is_failing: bool,
}

pub struct Traffic {
    scenario: &'static Scenario,
    ticks: u64,
    pub now: Monotonic,
    pub messages: Vec<Entry>,
}

fn at(second: u64) -> Monotonic {
    Monotonic::new(seconds(1_000 + second))
}

impl Traffic {
    pub fn new(scenario: &'static Scenario) -> Self {
        let mut traffic = Self { scenario, ticks: 0, now: at(0), messages: Vec::new() };
        traffic.add(false);
        (0..scenario.failing).for_each(|_| traffic.add(true));
        traffic
    }

    fn add(&mut self, is_failing: bool) {
        let event_type = if is_failing && self.scenario.has_broken_route { "Report" } else { "Order" };
        let state = State::Due(self.now);
        self.messages.push(Entry {
            event_type,
            created: self.now,
            attempts: 0,
            state,
            last_error: String::new(),
            is_failing,
        });
    }

    /// Advances the clock, and adds a healthy message if one is due. Returns false at the end of the run.
    pub fn tick(&mut self) -> bool {
        self.ticks += 1;
        self.now = self.now.plus(TICK);
        if self.ticks.is_multiple_of(self.scenario.healthy_every * TICKS_PER_SECOND) {
            self.add(false);
        }
        !self.is_at(self.scenario.length)
    }

    pub fn is_at(&self, second: u64) -> bool {
        self.ticks == second * TICKS_PER_SECOND
    }

    pub fn fails(&self, id: usize) -> bool {
        let is_down =
            self.scenario.outages.iter().any(|(start, end)| (at(*start)..at(*end)).contains(&self.now));
        is_down || self.messages[id].is_failing
    }

    /// Returns the messages that are due, the longest due first.
    pub fn due(&self) -> Vec<usize> {
        let mut due = Vec::new();
        for (id, message) in self.messages.iter().enumerate() {
            if let State::Due(since) = message.state
                && since <= self.now
            {
                due.push((since, id));
            }
        }
        due.sort_unstable();
        due.into_iter().map(|(_, id)| id).collect()
    }

    pub fn recall(&mut self, recall: &Recall) -> u32 {
        let mut rows = 0;
        for message in &mut self.messages {
            let is_postponed = matches!(message.state, State::Due(at) if at > self.now);
            if is_postponed
                && rows < recall.rows_max()
                && recall.matches(message.event_type, &message.last_error)
            {
                message.state = State::Due(self.now);
                rows += 1;
            }
        }
        rows
    }

    pub fn expire_leases(&mut self) {
        for message in self.messages.iter_mut().filter(|message| message.state == State::Claimed) {
            message.state = State::Due(self.now);
        }
    }

    pub fn result(&self) -> (Blamed, Delivery) {
        let healthy = || self.messages.iter().filter(|message| !message.is_failing);
        let blamed = match self.messages.iter().filter(|message| message.state == State::Blamed).count() {
            0 => Nothing,
            _ if healthy().any(|message| message.state == State::Blamed) => Healthy,
            count if count == self.scenario.failing => AllFailing,
            _ => SomeFailing,
        };
        let recovered = self.scenario.outages.last().map_or(at(0), |(_, end)| at(*end).plus(RECOVERY_MAX));
        let is_late = |message: &Entry| {
            let deadline = message.created.plus(DELAY_MAX).max(recovered);
            match message.state {
                State::Delivered(time) => time > deadline,
                State::Due(_) | State::Claimed => self.now > deadline,
                State::Blamed => false,
            }
        };
        (blamed, if healthy().any(is_late) { Late } else { Prompt })
    }
}
