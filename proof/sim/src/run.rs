//! Many seeds, on several threads, and what they came to together.

use std::ops::Range;
use std::thread;

use crate::book::Violation;
use crate::options::{Cut, Options, Strikes};
use crate::panics::caught;
use crate::situation::{Entry, Witness, all};
use crate::trace::{Step, combine};
use crate::world::World;

/// What one seed came to.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub seed: u64,
    /// What must not have happened.
    pub violation: Option<Violation>,
    pub met: Witness,
    pub strikes: Strikes,
    /// How many strikes were drawn.
    pub struck: u32,
    /// How many of those that only consumers feel.
    pub consumers_struck: u32,
    /// How many steps it took.
    pub steps: u64,
    /// The hash of everything that happened.
    pub trace_hash: u64,
    /// The steps, if they were kept.
    pub trace: Vec<Step>,
}

/// Runs a seed as it is.
pub fn run_seed(seed: u64) -> Outcome {
    run_options(Options::draw(seed), Cut::default(), false)
}

/// Runs these options less what is cut; `keep` the steps. A panic of an engine is a violation like any other.
pub fn run_options(options: Options, cut: Cut, keep: bool) -> Outcome {
    run_world(options, cut, keep, World::run)
}

fn run_world(options: Options, cut: Cut, keep: bool, run: impl FnOnce(&mut World)) -> Outcome {
    let seed = options.seed;
    let mut world = World::new(options, cut, keep);
    let panic = caught(|| run(&mut world));
    let mut ending = world.ending();
    if let Some(said) = panic {
        ending.book.violate("panic", None, said);
    }
    Outcome {
        seed,
        violation: ending.book.violation,
        met: ending.book.met,
        strikes: ending.strikes,
        struck: ending.struck,
        consumers_struck: ending.consumers_struck,
        steps: ending.book.trace.steps(),
        trace_hash: ending.book.trace.hash(),
        trace: ending.book.trace.kept(),
    }
}

/// What many seeds came to.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// How many seeds ran.
    pub seeds: u64,
    pub steps: u64,
    /// Seeds that broke an invariant, ascending.
    pub violations: Vec<(u64, Violation)>,
    pub met: Witness,
    pub strikes: Strikes,
    /// A hash over the traces of all seeds, whatever the number of threads.
    pub trace_hash: u64,
}

impl Report {
    fn add(&mut self, outcome: Outcome) {
        self.seeds += 1;
        self.steps += outcome.steps;
        self.met.merge(&outcome.met);
        self.strikes.merge(&outcome.strikes);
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
        self.strikes.merge(&other.strikes);
        self.trace_hash = self.trace_hash.wrapping_add(other.trace_hash);
        self.violations.extend(other.violations);
        self.violations.sort_by_key(|(seed, _)| *seed);
    }

    /// Situations that no seed met.
    pub fn missed(&self) -> Vec<&'static Entry> {
        self.met.counts().filter(|(_, count)| *count == 0).map(|(entry, _)| entry).collect()
    }

    /// The situations that were met least often, the rarest first.
    pub fn rarest(&self) -> Vec<(&'static Entry, u64)> {
        const TOLD: usize = 10;
        let mut met: Vec<_> = self.met.counts().filter(|(_, count)| *count > 0).collect();
        met.sort_by_key(|(_, count)| *count);
        met.truncate(TOLD);
        met
    }

    /// How many situations were met.
    pub fn situations(&self) -> usize {
        all().count() - self.missed().len()
    }
}

/// Runs a range of seeds. `progress` hears, from any thread, how many more seeds are done.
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
            report.merge(worker.join().expect("a panic of a seed is caught"));
        }
        report
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_leaves_the_steps_that_led_to_it_and_tells_its_place() {
        let outcome = run_world(Options::draw(1), Cut::default(), true, |world| {
            world.run();
            panic!("an engine is at its wits' end");
        });

        let violation = outcome.violation.expect("a panic is a violation");
        assert_eq!(violation.invariant, "panic");
        assert!(
            violation.what.contains("wits' end, at ") && violation.what.contains("run.rs:"),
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
