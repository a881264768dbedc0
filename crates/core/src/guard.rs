//! Guards protect an aggregate from out-of-order messages: old versions, gaps and forbidden state changes.
//!
//! A marker shows whether this exact operation was already applied. A guard checks whether the operation is
//! still valid after the others that were applied. Both checks run in the same transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::safeguard::Safeguard;

/// The ordering check of one operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guard {
    /// The protected aggregate, such as `order:42`. Each consumer tracks it separately.
    pub aggregate: String,
    /// The version or state that the operation moves the aggregate to.
    pub step: Step,
}

/// What an operation does to its aggregate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Overwrites the aggregate. The operation is skipped unless its version is newer than the applied one.
    ApplyIfNewer {
        /// The version the message carries.
        version: i64,
    },
    /// Builds on the previous version. Each version is applied once, in order.
    Sequential {
        /// The version the message carries.
        version: i64,
        /// An aggregate's first version.
        first: i64,
    },
    /// Changes the state.
    Transition {
        /// The new state.
        to: String,
        /// The allowed transitions.
        allowed: Arc<Transitions>,
    },
}

/// The last version or state that was applied to an aggregate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last applied version.
    pub version: Option<i64>,
    /// The current state.
    pub state: Option<String>,
}

/// A guard's decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Apply the operation, and store this progress.
    Apply(Progress),
    /// Skip the operation: a newer one was already applied.
    Stale,
    /// An earlier version is missing.
    Gap {
        /// The version that must come first.
        expected: i64,
        /// The version the message carries.
        version: i64,
    },
    /// The transition is not allowed from the current state.
    Forbidden {
        /// The current state; `None` if the aggregate has none yet.
        from: Option<String>,
        /// The requested state.
        to: String,
    },
}

/// Why a list of transitions cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTransition {
    /// The text is not a transition.
    #[error("{0:?} is not a transition: write \"FROM->TO\", or \"->TO\" for the first state")]
    Malformed(String),
    /// No transition defines an initial state.
    #[error("no transition defines an initial state: add \"->FIRST\"")]
    NoFirst,
}

/// Allowed changes of state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transitions(BTreeSet<(Option<String>, String)>);

impl Transitions {
    /// Parses `FROM->TO` texts. At least one must be `->TO`, which allows `TO` as an initial state.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Self, InvalidTransition> {
        let mut allowed = BTreeSet::new();
        for text in texts {
            let malformed = || InvalidTransition::Malformed(text.to_owned());
            let (from, to) = text.split_once("->").ok_or_else(malformed)?;
            let from = from.trim();
            let to = to.trim();
            if to.is_empty() || to.contains("->") {
                return Err(malformed());
            }
            allowed.insert(((!from.is_empty()).then(|| from.to_owned()), to.to_owned()));
        }
        if allowed.iter().all(|(from, _)| from.is_some()) {
            return Err(InvalidTransition::NoFirst);
        }
        Ok(Self(allowed))
    }

    fn allows(&self, from: Option<&str>, to: &str) -> bool {
        self.0.iter().any(|(known, target)| known.as_deref() == from && target == to)
    }

    /// Returns true if `goal` is reachable from a different state `start`.
    fn leads(&self, start: &str, goal: &str) -> bool {
        let mut seen = BTreeSet::from([start]);
        let mut open = vec![start];
        while let Some(state) = open.pop() {
            for (from, to) in &self.0 {
                if from.as_deref() == Some(state) && seen.insert(to) {
                    open.push(to);
                }
            }
        }
        start != goal && seen.contains(goal)
    }
}

impl Guard {
    /// Returns the operation's version, unless the guard follows states.
    pub const fn version(&self) -> Option<i64> {
        match self.step {
            Step::ApplyIfNewer { version } | Step::Sequential { version, .. } => Some(version),
            Step::Transition { .. } => None,
        }
    }

    /// Returns whether the operation has the last applied version. If its key has no marker, the producer has used
    /// that version for two operations, for example after a restore.
    pub fn has_last_version(&self, applied: Option<&Progress>) -> bool {
        self.version().is_some() && self.version() == applied.and_then(|progress| progress.version)
    }

    /// Decides whether to apply the operation, given the aggregate's progress.
    pub fn judge(&self, applied: Option<&Progress>) -> Verdict {
        let last = applied.and_then(|progress| progress.version);
        match &self.step {
            Step::ApplyIfNewer { version } => match last {
                Some(last) if last >= *version && !Safeguard::NewerVersion.is_disabled_by_test() => {
                    Verdict::Stale
                }
                Some(_) | None => Verdict::Apply(Progress { version: Some(*version), state: None }),
            },
            Step::Sequential { version, first } => {
                // Saturating is safe, because no version can exceed `i64::MAX`.
                let expected = last.map_or(*first, |last| last.saturating_add(1));
                if last.is_some_and(|last| *version <= last) || *version < expected {
                    Verdict::Stale
                } else if *version == expected || Safeguard::NextVersion.is_disabled_by_test() {
                    Verdict::Apply(Progress { version: Some(*version), state: None })
                } else {
                    Verdict::Gap { expected, version: *version }
                }
            }
            Step::Transition { to, allowed } => {
                let from = applied.and_then(|progress| progress.state.as_deref());
                if allowed.allows(from, to) {
                    return Verdict::Apply(Progress { version: None, state: Some(to.clone()) });
                }

                match from {
                    // The aggregate has reached or passed the requested state, so the message is late.
                    Some(from) if from == to || allowed.leads(to, from) => Verdict::Stale,
                    Some(_) | None => Verdict::Forbidden { from: from.map(str::to_owned), to: to.clone() },
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(version: i64) -> Progress {
        Progress { version: Some(version), state: None }
    }

    fn judge(step: Step, applied: Option<&Progress>) -> Verdict {
        Guard { aggregate: "order:1".into(), step }.judge(applied)
    }

    #[test]
    fn apply_if_newer_skips_what_is_not_newer() {
        let step = |version| Step::ApplyIfNewer { version };

        assert_eq!(judge(step(1), None), Verdict::Apply(at(1)));
        assert_eq!(judge(step(7), Some(&at(3))), Verdict::Apply(at(7)), "versions may be skipped");
        assert_eq!(judge(step(3), Some(&at(3))), Verdict::Stale);
        assert_eq!(judge(step(2), Some(&at(3))), Verdict::Stale);
    }

    #[test]
    fn sequential_applies_each_version_once_and_in_order() {
        let step = |version| Step::Sequential { version, first: 1 };

        assert_eq!(judge(step(1), None), Verdict::Apply(at(1)));
        assert_eq!(judge(step(2), None), Verdict::Gap { expected: 1, version: 2 });
        assert_eq!(judge(step(0), None), Verdict::Stale);
        assert_eq!(judge(step(4), Some(&at(3))), Verdict::Apply(at(4)));
        assert_eq!(judge(step(5), Some(&at(3))), Verdict::Gap { expected: 4, version: 5 });
        assert_eq!(judge(step(3), Some(&at(3))), Verdict::Stale);
        assert_eq!(judge(step(i64::MAX), Some(&at(i64::MAX))), Verdict::Stale);
    }

    #[test]
    fn transitions_apply_wait_or_come_late() {
        let allowed = Arc::new(
            Transitions::parse(["->NEW", "NEW->PAID", "PAID->SHIPPED", "NEW -> CANCELLED"]).unwrap(),
        );
        let step = |to: &str| Step::Transition { to: to.into(), allowed: Arc::clone(&allowed) };
        let state = |state: &str| Progress { version: None, state: Some(state.into()) };

        assert_eq!(judge(step("NEW"), None), Verdict::Apply(state("NEW")));
        assert_eq!(judge(step("PAID"), Some(&state("NEW"))), Verdict::Apply(state("PAID")));
        assert_eq!(judge(step("NEW"), Some(&state("PAID"))), Verdict::Stale);
        assert_eq!(judge(step("PAID"), Some(&state("PAID"))), Verdict::Stale);
        assert_eq!(
            judge(step("SHIPPED"), Some(&state("NEW"))),
            Verdict::Forbidden { from: Some("NEW".into()), to: "SHIPPED".into() }
        );
        assert_eq!(
            judge(step("PAID"), Some(&state("CANCELLED"))),
            Verdict::Forbidden { from: Some("CANCELLED".into()), to: "PAID".into() }
        );
        assert_eq!(judge(step("PAID"), None), Verdict::Forbidden { from: None, to: "PAID".into() });
    }

    #[test]
    fn a_cycle_of_states_is_not_stale() {
        let allowed = Arc::new(Transitions::parse(["->OPEN", "OPEN->SHUT", "SHUT->OPEN"]).unwrap());
        let shut = Progress { version: None, state: Some("SHUT".into()) };

        let verdict = judge(Step::Transition { to: "OPEN".into(), allowed }, Some(&shut));

        assert_eq!(verdict, Verdict::Apply(Progress { version: None, state: Some("OPEN".into()) }));
    }

    #[test]
    fn transitions_are_checked_when_they_are_read() {
        assert_eq!(
            Transitions::parse(["->NEW", "NEW=>PAID"]),
            Err(InvalidTransition::Malformed("NEW=>PAID".into()))
        );
        assert_eq!(Transitions::parse(["->NEW", "NEW->"]), Err(InvalidTransition::Malformed("NEW->".into())));
        assert_eq!(
            Transitions::parse(["->A", "A->B->C"]),
            Err(InvalidTransition::Malformed("A->B->C".into()))
        );
        assert_eq!(Transitions::parse(["NEW->PAID"]), Err(InvalidTransition::NoFirst));
        assert_eq!(Transitions::parse([]), Err(InvalidTransition::NoFirst));
    }
}
