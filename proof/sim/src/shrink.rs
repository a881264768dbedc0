//! Minimises a failure by removing faults, events and processes while the same invariant is still violated.

use crate::log::Violation;
use crate::options::{Cut, Options};
use crate::run::{Outcome, run_options};

/// Maximum number of runs spent on shrinking one failure.
const RUNS_MAX: u32 = 4_000;

/// A minimised failure.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The parts that were removed.
    pub cut: Cut,
    pub outcome: Outcome,
    /// Number of runs that shrinking took.
    pub runs: u32,
}

/// Minimises the failure of this configuration. Returns `None` if it does not fail.
pub fn shrink(options: &Options) -> Option<Shrunk> {
    let whole = run_options(options.clone(), Cut::default(), true);
    let failure = whole.violation.clone()?;
    let mut shrinker = Shrinker { options, failure, cut: Cut::default(), best: whole, runs: 1 };
    loop {
        let before = shrinker.cut.clone();
        let kinds: Vec<_> = options.faults.kinds().collect();
        shrinker.leave_out(&kinds, |cut| &mut cut.faults);
        let injections: Vec<u32> = (0..shrinker.best.injected).collect();
        shrinker.leave_out(&injections, |cut| &mut cut.injections);
        let rows: Vec<usize> = (0..options.rows).collect();
        shrinker.leave_out(&rows, |cut| &mut cut.rows);
        let relays: Vec<usize> = (0..options.relays).collect();
        shrinker.leave_out(&relays, |cut| &mut cut.relays);
        let consumer_injections: Vec<u32> = (0..shrinker.best.consumer_injected).collect();
        shrinker.leave_out(&consumer_injections, |cut| &mut cut.consumer_injections);
        let (messages, consumers) =
            options.consumers.as_ref().map_or((0, 0), |consumers| (consumers.facts, consumers.processes));
        shrinker.leave_out(&(0..messages).collect::<Vec<_>>(), |cut| &mut cut.messages);
        shrinker.leave_out(&(0..consumers).collect::<Vec<_>>(), |cut| &mut cut.consumers);
        if shrinker.cut == before || shrinker.runs >= RUNS_MAX {
            return Some(Shrunk { cut: shrinker.cut, outcome: shrinker.best, runs: shrinker.runs });
        }
    }
}

struct Shrinker<'a> {
    options: &'a Options,
    failure: Violation,
    cut: Cut,
    best: Outcome,
    runs: u32,
}

impl Shrinker<'_> {
    /// Removes as many of `parts` as possible, trying halves first and single parts last.
    fn leave_out<T: Clone + PartialEq>(&mut self, parts: &[T], list: impl Fn(&mut Cut) -> &mut Vec<T>) {
        let out = list(&mut self.cut).clone();
        let mut left: Vec<T> = parts.iter().filter(|part| !out.contains(part)).cloned().collect();
        let mut size = left.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < left.len() && self.runs < RUNS_MAX {
                let to = left.len().min(from + size);
                let mut cut = self.cut.clone();
                list(&mut cut).extend_from_slice(&left[from..to]);
                if self.fails(cut) {
                    left.drain(from..to);
                } else {
                    from = to;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
    }

    /// Runs with `cut` applied. If the same invariant is violated, keeps the cut and returns true.
    fn fails(&mut self, cut: Cut) -> bool {
        self.runs += 1;
        let outcome = run_options(self.options.clone(), cut.clone(), true);
        let fails = outcome.violation.as_ref().is_some_and(|violation| same(violation, &self.failure));
        if fails {
            self.cut = cut;
            self.best = outcome;
        }
        fails
    }
}

/// Compares violations by invariant, by whether they name a row and, for panics, by source location.
fn same(one: &Violation, other: &Violation) -> bool {
    let place = |violation: &Violation| {
        let panic = violation.invariant == "panic";
        violation.what.rsplit_once(", at ").filter(|_| panic).map(|(_, place)| place.to_owned())
    };
    one.invariant == other.invariant && one.row.is_some() == other.row.is_some() && place(one) == place(other)
}
