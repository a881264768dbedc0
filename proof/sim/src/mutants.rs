//! Mutation testing: disables one guard at a time and checks that the simulator then finds a violation.

use std::fmt::{self, Write as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use consign_core::safeguard::{Area, Safeguard, remove};

use crate::guard::StoreGuard;
use crate::options::{Cut, Options};
use crate::report::{joined, quoted};
use crate::run::run_world;
use crate::scripted::{self, Script};
use crate::world::World;

/// Number of seeds within which a mutant must be caught.
pub const SEEDS_MAX: u64 = 10_000;

/// The safeguards that the scenario of pushes must also detect by itself.
const OF_PUSHES: [Safeguard; 8] = [
    Safeguard::MinimumAge,
    Safeguard::UntriedProbe,
    Safeguard::StrikeCounts,
    Safeguard::StrikeNeedsSuccess,
    Safeguard::DeclineIsFinal,
    Safeguard::RetryPause,
    Safeguard::Chain,
    Safeguard::ChainGoesBack,
];

/// A guard that can be disabled.
#[derive(Clone, Copy, Debug)]
enum Mutant {
    /// A guard in the production engines.
    Engine(Safeguard),
    /// The same, if only the scenario of pushes runs.
    Push(Safeguard),
    /// A guard in the SQL of the real stores, which is disabled in the simulated store.
    Store(StoreGuard),
}

impl Mutant {
    fn all() -> Vec<Self> {
        let engine = Safeguard::ALL.iter().copied().map(Self::Engine);
        let store = StoreGuard::ALL.iter().copied().map(Self::Store);
        engine.chain(store).chain(OF_PUSHES.map(Self::Push)).collect()
    }

    /// Returns the id of the guard, for example `lease-budget`.
    const fn name(self) -> &'static str {
        match self {
            Self::Engine(safeguard) | Self::Push(safeguard) => safeguard.name(),
            Self::Store(guard) => guard.name(),
        }
    }

    const fn place(self) -> &'static str {
        match self {
            Self::Engine(safeguard) => match safeguard.area() {
                Area::General | Area::Source => "engine",
                Area::Http => "http",
            },
            Self::Push(_) => "push",
            Self::Store(_) => "sql",
        }
    }
}

/// The result for one mutant.
#[derive(Clone, Copy, Debug)]
pub struct Verdict {
    mutant: Mutant,
    /// The number of seeds run and the violated invariant, or `None` if the mutant survived.
    pub caught: Option<(u64, &'static str)>,
    measurement: Option<Measurement>,
}

/// What the script of a rule has measured.
#[derive(Clone, Copy, Debug)]
struct Measurement {
    with_rule: u64,
    without_rule: u64,
    unit: &'static str,
}

impl fmt::Display for Measurement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}, instead of {}", self.without_rule, self.unit, self.with_rule)
    }
}

/// Runs each mutant until an invariant is violated, for at most `seeds` seeds.
pub fn run_mutants(seeds: u64, threads: usize) -> Vec<Verdict> {
    map_in_parallel(&Mutant::all(), threads, |mutant| run_mutant(*mutant, seeds))
}

fn map_in_parallel<T: Sync, R: Send>(items: &[T], threads: usize, run: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let worker = || {
        let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        places.map_while(|place| Some((place, run(items.get(place)?)))).collect::<Vec<_>>()
    };
    let mut results: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads.max(1)).map(|_| scope.spawn(worker)).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().expect("each seed catches its own panics"))
            .collect()
    });
    results.sort_by_key(|(place, _)| *place);
    results.into_iter().map(|(_, result)| result).collect()
}

fn run_mutant(mutant: Mutant, seeds: u64) -> Verdict {
    // Pushes would detect some mutants first, and so hide a gap in the other scenarios.
    let caught = match mutant {
        Mutant::Store(guard) => first_violation(seeds, Some(guard), |_| true, World::run_without_pushes),
        Mutant::Push(rule) => without(rule, || first_violation(seeds, None, |_| true, World::run_pushes)),
        Mutant::Engine(rule) => {
            if let Some(script) = Script::all().find(|script| script.rule == rule) {
                return run_script(script);
            }
            without(rule, || match rule.area() {
                Area::General => first_violation(seeds, None, |_| true, World::run_without_pushes),
                Area::Source => {
                    first_violation(seeds, None, Options::has_source_table, World::run_without_pushes)
                }
                Area::Http => first_violation(seeds, None, |_| true, World::run_http),
            })
        }
    };
    Verdict { mutant, caught, measurement: None }
}

/// Measures a script with its rule and without it. Only the second result may exceed the script's limit.
fn run_script(script: &Script) -> Verdict {
    let with_rule = script.measure();
    let without_rule = without(script.rule, || script.measure());

    let is_caught = with_rule <= script.limit && script.limit < without_rule;
    Verdict {
        mutant: Mutant::Engine(script.rule),
        caught: is_caught.then_some((scripted::SEEDS, "P11")),
        measurement: Some(Measurement { with_rule, without_rule, unit: script.unit }),
    }
}

fn without<T>(rule: Safeguard, run: impl FnOnce() -> T) -> T {
    remove(Some(rule));
    let result = run();
    remove(None);
    result
}

/// Returns the number of seeds up to the first violation, and its invariant. It runs only the relevant seeds.
fn first_violation(
    seeds: u64,
    missing: Option<StoreGuard>,
    is_relevant: impl Fn(&Options) -> bool,
    run: fn(&mut World),
) -> Option<(u64, &'static str)> {
    (0..seeds).map(|seed| Options { missing, ..Options::draw(seed) }).filter(is_relevant).find_map(
        |options| {
            let count = options.seed + 1;
            Some((count, run_world(options, Cut::default(), false, run).violation?.invariant))
        },
    )
}

/// Formats the results as JSON.
pub fn json(verdicts: &[Verdict]) -> String {
    let caught = verdicts.iter().filter(|verdict| verdict.caught.is_some()).count();
    let mutants = verdicts.iter().map(|verdict| {
        let (name, place) = (verdict.mutant.name(), verdict.mutant.place());
        let (seeds, invariant) = match verdict.caught {
            Some((seeds, invariant)) => (seeds.to_string(), quoted(invariant)),
            None => ("null".into(), "null".into()),
        };
        let measured = verdict.measurement.map_or("null".into(), |it| quoted(&it.to_string()));
        format!(
            r#"{{"guard":"{name}","place":"{place}","caught_after_seeds":{seeds},"invariant":{invariant},"measured":{measured}}}"#
        )
    });
    format!(r#"{{"caught":{caught},"of":{},"mutants":[{}]}}"#, verdicts.len(), joined(mutants))
}

/// Formats the results as a table.
pub fn text(verdicts: &[Verdict]) -> String {
    let mut text = format!("{:<28}  {:<6}  {:<12}  violated\n", "disabled guard", "place", "caught after");
    for verdict in verdicts {
        let (seeds, invariant) = match verdict.caught {
            Some((1, invariant)) => ("1 seed".into(), invariant),
            Some((seeds, invariant)) => (format!("{seeds} seeds"), invariant),
            None => ("never".into(), "nothing"),
        };
        let (name, place) = (verdict.mutant.name(), verdict.mutant.place());
        let measured = verdict.measurement.map(|it| format!(": {it}")).unwrap_or_default();
        let _ = writeln!(text, "{name:<28}  {place:<6}  {seeds:<12}  {invariant}{measured}");
    }
    let caught = verdicts.iter().filter(|verdict| verdict.caught.is_some()).count();
    let _ = writeln!(text, "caught: {caught} of {}", verdicts.len());
    text
}
