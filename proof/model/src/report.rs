//! Formats the results as a table or as JSON.

use std::fmt::Write;

use serde_json::{Value, json};

/// Whether a property must hold in every state or in some state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Always,
    /// The property must hold in at least one state, which shows that the invariants are not vacuous.
    Sometimes,
}

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Sometimes => "sometimes",
        }
    }
}

/// The result for one property of a model.
#[derive(Debug)]
pub struct PropertyReport {
    pub name: &'static str,
    pub kind: Kind,
    pub holds: bool,
}

/// A counterexample: the steps from the initial state to a state that violates a property.
#[derive(Debug)]
pub struct Trace {
    pub property: &'static str,
    pub steps: Vec<String>,
}

/// The result of checking one model.
#[derive(Debug)]
pub struct ModelReport {
    pub id: &'static str,
    /// The name of the checker that was used.
    pub checker: &'static str,
    pub bounds: Value,
    /// Whether every state within the bounds was visited.
    pub exhausted: bool,
    /// Number of distinct states.
    pub states: u64,
    pub seconds: f64,
    pub properties: Vec<PropertyReport>,
    /// A counterexample, if an invariant is violated.
    pub trace: Option<Trace>,
}

impl ModelReport {
    /// Returns true if the search was complete and every property holds.
    pub fn passed(&self) -> bool {
        self.exhausted && self.properties.iter().all(|property| property.holds)
    }

    /// Returns true if an invariant is violated.
    pub fn is_broken(&self) -> bool {
        self.properties.iter().any(|property| property.kind == Kind::Always && !property.holds)
    }
}

/// The result of checking a model with one guard disabled.
#[derive(Debug)]
pub struct MutantReport {
    pub model: &'static str,
    /// The name of the disabled guard.
    pub guard: String,
    /// The counterexample, or `None` if no property was violated.
    pub trace: Option<Trace>,
}

/// The results of one run.
#[derive(Debug)]
pub struct Report {
    /// `ci` or `full`.
    pub plan: &'static str,
    pub models: Vec<ModelReport>,
    pub mutants: Vec<MutantReport>,
}

impl Report {
    /// Returns true if every model passed and every mutant was caught.
    pub fn passed(&self) -> bool {
        self.models.iter().all(ModelReport::passed)
            && self.mutants.iter().all(|mutant| mutant.trace.is_some())
    }

    fn caught(&self) -> usize {
        self.mutants.iter().filter(|mutant| mutant.trace.is_some()).count()
    }

    pub fn json(&self) -> Value {
        let models: Vec<Value> = self.models.iter().map(model_json).collect();
        let each: Vec<Value> = self
            .mutants
            .iter()
            .map(|mutant| {
                json!({
                    "model": mutant.model,
                    "guard": mutant.guard,
                    "caught": mutant.trace.is_some(),
                    "by": mutant.trace.as_ref().map(|trace| trace.property),
                    "steps": mutant.trace.as_ref().map(|trace| &trace.steps),
                })
            })
            .collect();
        json!({
            "plan": self.plan,
            "models": models,
            "mutants": { "caught": self.caught(), "of": self.mutants.len(), "each": each },
            "passed": self.passed(),
        })
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        for model in &self.models {
            write_model(&mut text, model);
        }
        let _ = writeln!(text, "\nresults with one guard disabled:");
        for mutant in &self.mutants {
            let verdict = mutant.trace.as_ref().map_or_else(
                || "NOT CAUGHT".to_owned(),
                |trace| format!("violates \"{}\" at step {}", trace.property, trace.steps.len()),
            );
            let _ = writeln!(text, "  {:<11} {:<28} {verdict}", mutant.model, mutant.guard);
        }
        let _ = writeln!(text, "caught {} of {}", self.caught(), self.mutants.len());
        let _ = writeln!(text, "{}", if self.passed() { "PASSED" } else { "FAILED" });
        text
    }
}

impl Trace {
    /// Formats the counterexample with one line per step.
    pub fn text(&self) -> String {
        let mut text = format!("\"{}\" is violated by these steps:\n", self.property);
        for (number, step) in self.steps.iter().enumerate() {
            let _ = writeln!(text, "  {:>3}  {step}", number + 1);
        }
        text
    }
}

fn model_json(model: &ModelReport) -> Value {
    let properties: Vec<Value> = model
        .properties
        .iter()
        .map(|property| json!({"name": property.name, "kind": property.kind.word(), "holds": property.holds}))
        .collect();
    json!({
        "id": model.id,
        "checker": model.checker,
        "bounds": model.bounds,
        "exhausted": model.exhausted,
        "states": model.states,
        "seconds": (model.seconds * 10.0).round() / 10.0,
        "properties": properties,
        "counterexample": model.trace.as_ref().map(|trace| &trace.steps),
    })
}

fn write_model(text: &mut String, model: &ModelReport) {
    let ModelReport { id, checker, states, seconds, .. } = model;
    let end = if model.exhausted { "exhausted" } else { "NOT EXHAUSTED" };
    let _ = writeln!(text, "{id}: {end}, {states} states, {seconds:.1} s ({checker})");
    let _ = writeln!(text, "  bounds {}", model.bounds);
    for property in &model.properties {
        let verdict = match (property.kind, property.holds) {
            (Kind::Always, true) => "holds  ",
            (Kind::Always, false) => "BROKEN ",
            (Kind::Sometimes, true) => "reached",
            (Kind::Sometimes, false) => "MISSED ",
        };
        let _ = writeln!(text, "  {verdict}  {}", property.name);
    }
    if let Some(trace) = &model.trace {
        text.push_str(&trace.text());
    }
}
