//! Runs seeds on several threads and combines their results.

use std::ops::Range;
use std::thread;

use crate::log::Violation;
use crate::options::{Cut, Injections, Options};
use crate::panics::caught;
use crate::situation::{Coverage, Entry, all};
use crate::trace::{Step, combine};
use crate::world::World;

/// The result of one seed.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub seed: u64,
    pub violation: Option<Violation>,
    pub met: Coverage,
    pub injections: Injections,
    /// Number of relay-side faults drawn.
    pub injected: u32,
    /// Number of consumer-side faults drawn.
    pub consumer_injected: u32,
    pub steps: u64,
    pub trace_hash: u64,
    /// The steps of the run. Empty unless they were kept.
    pub trace: Vec<Step>,
}

pub fn run_seed(seed: u64) -> Outcome {
    run_options(Options::draw(seed), Cut::default(), false)
}

/// Runs the configuration without the parts in `cut`. `keep` stores the steps. A panic is a violation.
pub fn run_options(options: Options, cut: Cut, keep: bool) -> Outcome {
    run_world(options, cut, keep, World::run)
}

pub(crate) fn run_world(options: Options, cut: Cut, keep: bool, run: impl FnOnce(&mut World)) -> Outcome {
    let seed = options.seed;
    let mut world = World::new(options, cut, keep);
    let panic = caught(|| run(&mut world));
    let mut ending = world.ending();
    if let Some(message) = panic {
        ending.log.violate("panic", None, message);
    }
    Outcome {
        seed,
        violation: ending.log.violation,
        met: ending.log.met,
        injections: ending.injections,
        injected: ending.injected,
        consumer_injected: ending.consumer_injected,
        steps: ending.log.trace.steps(),
        trace_hash: ending.log.trace.hash(),
        trace: ending.log.trace.kept(),
    }
}

/// The combined results of many seeds.
#[derive(Clone, Debug, Default)]
pub struct Report {
    pub seeds: u64,
    pub steps: u64,
    /// Seeds that violated an invariant, in ascending order.
    pub violations: Vec<(u64, Violation)>,
    pub met: Coverage,
    pub injections: Injections,
    /// A hash of all traces that does not depend on the number of threads.
    pub trace_hash: u64,
}

impl Report {
    fn add(&mut self, outcome: Outcome) {
        self.seeds += 1;
        self.steps += outcome.steps;
        self.met.merge(&outcome.met);
        self.injections.merge(&outcome.injections);
        // A sum does not depend on the order in which threads finish.
        self.trace_hash = self.trace_hash.wrapping_add(combine(outcome.seed, outcome.trace_hash));
        if let Some(violation) = outcome.violation {
            self.violations.push((outcome.seed, violation));
        }
    }

    fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.steps += other.steps;
        self.met.merge(&other.met);
        self.injections.merge(&other.injections);
        self.trace_hash = self.trace_hash.wrapping_add(other.trace_hash);
        self.violations.extend(other.violations);
        self.violations.sort_by_key(|(seed, _)| *seed);
    }

    /// Returns the situations that no seed reached.
    pub fn missed(&self) -> Vec<&'static Entry> {
        self.met.counts().filter(|(_, count)| *count == 0).map(|(entry, _)| entry).collect()
    }

    /// Returns the ten situations reached least often, rarest first.
    pub fn rarest(&self) -> Vec<(&'static Entry, u64)> {
        const LISTED_MAX: usize = 10;
        let mut met: Vec<_> = self.met.counts().filter(|(_, count)| *count > 0).collect();
        met.sort_by_key(|(_, count)| *count);
        met.truncate(LISTED_MAX);
        met
    }

    /// Returns the number of distinct situations reached.
    pub fn situations(&self) -> usize {
        all().count() - self.missed().len()
    }
}

/// Runs a range of seeds. Each thread calls `progress` with the number of seeds done since its last call.
pub fn run_range(seeds: Range<u64>, threads: usize, progress: &(impl Fn(u64) + Sync)) -> Report {
    const CHUNK: usize = 256;
    let threads = threads.max(1);
    let part = |thread: usize| {
        let mut report = Report::default();
        let mut done = 0;
        for seed in seeds.clone().skip(thread).step_by(threads) {
            report.add(run_seed(seed));
            done += 1;
            if done == CHUNK {
                progress(done as u64);
                done = 0;
            }
        }
        progress(done as u64);
        report
    };
    thread::scope(|scope| {
        let part = &part;
        let workers: Vec<_> = (0..threads).map(|thread| scope.spawn(move || part(thread))).collect();
        let mut report = Report::default();
        for worker in workers {
            report.merge(worker.join().expect("each seed catches its own panics"));
        }
        report
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_reported_with_its_trace_and_location() {
        let outcome = run_world(Options::draw(1), Cut::default(), true, |world| {
            world.run();
            panic!("simulated engine bug");
        });

        let violation = outcome.violation.expect("a panic is a violation");
        assert_eq!(violation.invariant, "panic");
        assert!(
            violation.what.contains("engine bug, at ") && violation.what.contains("run.rs:"),
            "{violation:?}"
        );
        assert!(!outcome.trace.is_empty());
    }

    #[test]
    fn the_rarest_situations_come_first() {
        let report = run_range(0..200, 1, &|_| {});

        let rarest = report.rarest();

        assert_eq!(rarest.len(), 10);
        assert!(rarest.is_sorted_by_key(|(_, count)| *count) && rarest[0].1 > 0, "{rarest:?}");
    }
}
