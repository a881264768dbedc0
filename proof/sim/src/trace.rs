//! The sequence of steps in a run. It is always hashed, and is stored in full when a seed is replayed.

use consign_core::time::Monotonic;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// The environment, such as time or the network.
    World,
    /// The application that inserts events.
    Producer,
    Operator,
    Store,
    Relay(usize),
    /// A destination of the broker, by index.
    Broker(usize),
    Consumer(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    pub at: Monotonic,
    pub actor: Actor,
    pub what: &'static str,
    /// The number of the affected event.
    pub row: Option<usize>,
    /// An extra number for the hash, such as a token, a count or a duration.
    pub detail: u64,
    /// The old and new status of the row.
    pub change: Option<(&'static str, &'static str)>,
}

#[derive(Clone, Debug)]
pub struct Trace {
    hash: u64,
    steps: u64,
    kept: Option<Vec<Step>>,
}

impl Trace {
    /// Creates an empty trace. With `keep`, the steps are stored for printing.
    pub fn new(keep: bool) -> Self {
        Self { hash: 0xcbf2_9ce4_8422_2325, steps: 0, kept: keep.then(Vec::new) }
    }

    pub fn push(&mut self, step: Step) {
        let micros = u64::try_from(step.at.since_origin().as_micros()).unwrap_or(u64::MAX);
        self.mix(micros);
        self.mix(match step.actor {
            Actor::World => 0,
            Actor::Producer => 1,
            Actor::Operator => 2,
            Actor::Store => 3,
            Actor::Relay(place) => 1_000 + place as u64,
            Actor::Broker(place) => 2_000 + place as u64,
            Actor::Consumer(place) => 3_000 + place as u64,
        });
        self.mix_text(step.what);
        self.mix(step.row.map_or(0, |row| row as u64 + 1));
        self.mix(step.detail);
        if let Some((from, to)) = step.change {
            self.mix_text(from);
            self.mix_text(to);
        }
        self.steps += 1;
        if let Some(kept) = &mut self.kept {
            kept.push(step);
        }
    }

    fn mix_text(&mut self, text: &str) {
        for chunk in text.as_bytes().chunks(8) {
            let mut bytes = [0; 8];
            bytes[..chunk.len()].copy_from_slice(chunk);
            self.mix(u64::from_le_bytes(bytes));
        }
    }

    fn mix(&mut self, number: u64) {
        self.hash = combine(self.hash, number);
    }

    /// Returns a hash of all steps, which is equal for two runs of the same seed.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the number of steps.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the stored steps, or an empty list if they were not kept.
    pub fn kept(self) -> Vec<Step> {
        self.kept.unwrap_or_default()
    }
}

/// Mixes a number into a hash.
pub fn combine(hash: u64, number: u64) -> u64 {
    let mixed = (hash ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ (mixed >> 29)
}
