//! Mutation testing: disables one guard at a time and checks that the simulator then finds a violation.

use std::fmt::{self, Write as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use consign_core::relay::http::safeguard::HttpSafeguard;
use consign_core::safeguard::{Safeguard, remove};
use consign_core::source::SourceSafeguard;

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A guard in the production engines.
    Engine(Safeguard),
    /// A guard in the SQL of the real stores, which is disabled in the simulated store.
    Store(StoreGuard),
}

impl Mutant {
    pub fn all() -> Vec<Self> {
        let engine = Safeguard::ALL.iter().copied().map(Self::Engine);
        engine.chain(StoreGuard::ALL.iter().copied().map(Self::Store)).collect()
    }

    /// Returns the id of the guard, for example `lease-budget`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Engine(safeguard) => safeguard.name(),
            Self::Store(guard) => guard.name(),
        }
    }

    /// Returns a sentence that states the rule the guard enforces.
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Engine(safeguard) => safeguard.meaning(),
            Self::Store(guard) => guard.meaning(),
        }
    }

    /// Returns where the guard is implemented: `engine` or `sql`.
    pub const fn place(self) -> &'static str {
        match self {
            Self::Engine(_) => "engine",
            Self::Store(_) => "sql",
        }
    }
}

/// The result for one mutant.
#[derive(Clone, Copy, Debug)]
pub struct Verdict {
    pub mutant: Mutant,
    /// The number of seeds run and the violated invariant, or `None` if the mutant survived.
    pub caught: Option<(u64, &'static str)>,
}

/// The result for a guard of any kind. [`Mutant`] is exhaustive, and so lacks the safeguards of source tables.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Finding {
    name: &'static str,
    place: &'static str,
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

impl From<&Verdict> for Finding {
    fn from(verdict: &Verdict) -> Self {
        Self {
            name: verdict.mutant.name(),
            place: verdict.mutant.place(),
            caught: verdict.caught,
            measurement: None,
        }
    }
}

/// Runs each mutant until an invariant is violated, for at most `seeds` seeds.
pub fn run_mutants(seeds: u64, threads: usize) -> Vec<Verdict> {
    map_in_parallel(&Mutant::all(), threads, |mutant| run_mutant(*mutant, seeds))
}

/// Like [`run_mutants`], and also disables each safeguard of source tables and of the HTTP policy, and some safeguards for pushes alone.
#[doc(hidden)]
pub fn run_all_mutants(seeds: u64, threads: usize) -> Vec<Finding> {
    let mut findings: Vec<Finding> = run_mutants(seeds, threads).iter().map(Finding::from).collect();
    findings.extend(map_in_parallel(SourceSafeguard::ALL, threads, |safeguard| {
        SourceSafeguard::remove(Some(*safeguard));
        let caught = first_violation(seeds, None, Options::has_source_table, World::run_without_pushes);
        SourceSafeguard::remove(None);
        Finding { name: safeguard.name(), place: "engine", caught, measurement: None }
    }));
    findings
        .extend(map_in_parallel(HttpSafeguard::ALL, threads, |safeguard| run_http_mutant(*safeguard, seeds)));
    findings.extend(map_in_parallel(&OF_PUSHES, threads, |safeguard| {
        remove(Some(*safeguard));
        let caught = first_violation(seeds, None, |_| true, World::run_pushes);
        remove(None);
        Finding { name: safeguard.name(), place: "push", caught, measurement: None }
    }));
    findings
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
    let missing = match mutant {
        Mutant::Engine(safeguard) => {
            remove(Some(safeguard));
            None
        }
        Mutant::Store(guard) => Some(guard),
    };
    // Pushes would detect some mutants first, and so hide a gap in the other scenarios.
    let caught = first_violation(seeds, missing, |_| true, World::run_without_pushes);
    remove(None);
    Verdict { mutant, caught }
}

/// Runs the script of a rule without that rule, or random seeds if it has no script.
fn run_http_mutant(rule: HttpSafeguard, seeds: u64) -> Finding {
    let mut finding = Finding { name: rule.name(), place: "http", caught: None, measurement: None };
    let script = Script::all().find(|script| script.rule == rule).map(|script| (script, script.measure()));

    HttpSafeguard::remove(Some(rule));
    if let Some((script, with_rule)) = script {
        let without_rule = script.measure();
        let is_caught = with_rule <= script.limit && script.limit < without_rule;
        finding.caught = is_caught.then_some((scripted::SEEDS, "P11"));
        finding.measurement = Some(Measurement { with_rule, without_rule, unit: script.unit });
    } else {
        finding.caught = first_violation(seeds, None, |_| true, World::run_http);
    }
    HttpSafeguard::remove(None);
    finding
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
    findings_json(&verdicts.iter().map(Finding::from).collect::<Vec<_>>())
}

#[doc(hidden)]
pub fn findings_json(verdicts: &[Finding]) -> String {
    let caught = verdicts.iter().filter(|verdict| verdict.caught.is_some()).count();
    let mutants = verdicts.iter().map(|verdict| {
        let Finding { name, place, .. } = verdict;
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
    findings_text(&verdicts.iter().map(Finding::from).collect::<Vec<_>>())
}

#[doc(hidden)]
pub fn findings_text(verdicts: &[Finding]) -> String {
    let mut text = format!("{:<28}  {:<6}  {:<12}  violated\n", "disabled guard", "place", "caught after");
    for verdict in verdicts {
        let (seeds, invariant) = match verdict.caught {
            Some((1, invariant)) => ("1 seed".into(), invariant),
            Some((seeds, invariant)) => (format!("{seeds} seeds"), invariant),
            None => ("never".into(), "nothing"),
        };
        let Finding { name, place, .. } = verdict;
        let measured = verdict.measurement.map(|it| format!(": {it}")).unwrap_or_default();
        let _ = writeln!(text, "{name:<28}  {place:<6}  {seeds:<12}  {invariant}{measured}");
    }
    let caught = verdicts.iter().filter(|verdict| verdict.caught.is_some()).count();
    let _ = writeln!(text, "caught: {caught} of {}", verdicts.len());
    text
}
