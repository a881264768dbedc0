//! Mutation testing: disables one guard at a time and checks that the simulator then finds a violation.

use std::fmt::{self, Write as _};

use consign_core::safeguard::{Area, Safeguard, remove};

use crate::guard::StoreGuard;
use crate::options::{Cut, Options};
use crate::parallel::map_in_parallel;
use crate::report::{joined, quoted};
use crate::run::run_world;
use crate::scripted::{self, Script};
use crate::world::World;

/// Number of seeds within which a mutant must be caught.
pub const SEEDS_MAX: u64 = 10_000;

/// The safeguards that the scenario of pushes must also detect by itself.
const OF_PUSHES: [Safeguard; 6] = [
    Safeguard::MinimumAge,
    Safeguard::FailureCounts,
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

fn run_mutant(mutant: Mutant, seeds: u64) -> Verdict {
    // Pushes would detect some mutants first, and so hide a gap in the other scenarios.
    let caught = match mutant {
        Mutant::Store(guard) => first_violation(seeds, Some(guard), |_| true, World::run_without_pushes),
        Mutant::Push(rule) => without(rule, || first_violation(seeds, None, |_| true, World::run_pushes)),
        Mutant::Engine(rule) => {
            if let Some((script, position)) = Script::of_rule(rule) {
                return run_script(rule, script, position);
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
fn run_script(rule: Safeguard, script: &Script, position: usize) -> Verdict {
    let bound = script.bound(position);
    let with_rule = script.measure(position);
    let without_rule = without(rule, || script.measure(position));

    let is_caught = with_rule <= bound.limit && bound.limit < without_rule;
    Verdict {
        mutant: Mutant::Engine(rule),
        caught: is_caught.then_some((scripted::SEEDS, "P11")),
        measurement: Some(Measurement { with_rule, without_rule, unit: bound.unit }),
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
