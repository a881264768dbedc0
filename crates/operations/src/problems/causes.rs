//! Groups the symptoms of a failing destination under their cause, for the text of `status` and for the overview.
//!
//! Only a problem that was created with a [`Symptom`] takes part. Losses, dead letters and other problems that outlast
//! an outage have none, so they always stand alone.

use consign_core::failure::FailureReason;
use consign_core::finding::Severity;

use super::RuntimeProblem;

/// How a problem relates to a destination. An earlier variant describes a failure better, so it leads its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    /// No worker is running, so no event is retried.
    NoWorker,
    /// Events fail at an HTTP destination.
    FailingCalls,
    /// A relay reports that the destination accepts nothing.
    Unavailable,
    /// Events reach no topic or queue, which the end of an outage does not change.
    Unroutable,
    /// Events fail at a broker for another reason.
    FailingEvents,
    /// A consumer cannot read from the broker.
    CannotRead,
    /// A leader keeps rows in their table, because an earlier row or the destination fails.
    HeldRows,
    /// The broker has not answered this command.
    FailedLookup,
    /// Events wait without an error of their own.
    WaitingEvents,
    /// A process is not ready, or a consumer is behind.
    Delay,
}

/// A problem, and the problems that follow from it.
#[derive(Debug)]
pub struct ProblemGroup<'p> {
    pub cause: &'p RuntimeProblem,
    pub symptoms: Vec<&'p RuntimeProblem>,
}

impl ProblemGroup<'_> {
    /// Returns the severity of the worst member.
    pub fn severity(&self) -> Severity {
        self.symptoms.iter().map(|symptom| symptom.severity).fold(self.cause.severity, Ord::max)
    }
}

/// Puts each problem into exactly one group. The groups are in the order of their first members in `problems`.
pub fn group_by_cause(problems: &[RuntimeProblem]) -> Vec<ProblemGroup<'_>> {
    let mut ranked: Vec<_> = problems.iter().enumerate().collect();
    ranked.sort_by_key(|(_, problem)| problem.symptom);

    let mut groups: Vec<(usize, ProblemGroup<'_>)> = Vec::new();
    for (place, problem) in ranked {
        match groups.iter_mut().find(|(_, group)| explains(group.cause, problem, problems)) {
            Some((first_place, group)) => {
                *first_place = place.min(*first_place);
                group.symptoms.push(problem);
            }
            None => groups.push((place, ProblemGroup { cause: problem, symptoms: Vec::new() })),
        }
    }

    groups.sort_by_key(|(first_place, _)| *first_place);
    groups.into_iter().map(|(_, group)| group).collect()
}

fn explains(cause: &RuntimeProblem, other: &RuntimeProblem, all: &[RuntimeProblem]) -> bool {
    let Some((leading, following)) = cause.symptom.zip(other.symptom) else { return false };
    let Some(destination) = cause.destinations.iter().find(|it| other.destinations.contains(it)) else {
        return false;
    };

    let has =
        |symptom| all.iter().any(|it| it.symptom == Some(symptom) && it.destinations.contains(destination));
    // A failed lookup alone proves no outage, because this command may run on another network than the service.
    let is_outage = || has(Symptom::Unavailable) || has(Symptom::FailedLookup);
    let waits_behind =
        matches!(following, Symptom::HeldRows | Symptom::WaitingEvents) && cause.outbox == other.outbox;

    // These errors each have their own remedy.
    if leading != Symptom::NoWorker && matches!(following, Symptom::FailingCalls | Symptom::Unroutable) {
        return leading == following && root_error(cause) == root_error(other);
    }
    match leading {
        Symptom::NoWorker | Symptom::Unavailable => true,
        Symptom::FailingCalls | Symptom::FailingEvents | Symptom::HeldRows => waits_behind || is_outage(),
        Symptom::CannotRead => is_outage(),
        Symptom::Unroutable => waits_behind,
        Symptom::FailedLookup => following == Symptom::FailedLookup,
        Symptom::WaitingEvents | Symptom::Delay => false,
    }
}

/// Events behind an open circuit breaker quote the error of those that were tried.
fn root_error(problem: &RuntimeProblem) -> Option<FailureReason<'_>> {
    problem.cause.as_deref().map(|error| FailureReason::parse(error).root_cause())
}

#[cfg(test)]
mod tests {
    use super::Symptom::*;
    use super::*;
    use crate::problems::Subject;

    /// Returns the members of each group by their index, with the cause first. Each problem has a different error.
    fn groups(symptoms: &[(Symptom, &str)]) -> Vec<String> {
        let problems = symptoms.iter().enumerate().map(|(index, (symptom, destination))| {
            RuntimeProblem::error("code", Subject::Other(String::new()), index.to_string())
                .with_cause(Some(index.to_string()))
                .with_symptom(*symptom, [*destination])
        });
        let members = |group: ProblemGroup<'_>| -> String {
            std::iter::once(group.cause).chain(group.symptoms).map(|it| it.text.as_str()).collect()
        };
        group_by_cause(&problems.collect::<Vec<_>>()).into_iter().map(members).collect()
    }

    #[test]
    fn an_outage_explains_the_symptoms_of_its_own_destination() {
        assert_eq!(
            groups(&[(FailedLookup, "a"), (Delay, "b"), (Unavailable, "a"), (Delay, "a")]),
            ["203", "1"]
        );
        assert_eq!(groups(&[(FailedLookup, "a"), (CannotRead, "a"), (HeldRows, "a")]), ["120"]);
    }

    #[test]
    fn a_missing_binding_explains_only_the_rows_behind_it() {
        assert_eq!(groups(&[(HeldRows, "a"), (Unroutable, "a"), (CannotRead, "a")]), ["10", "2"]);
        assert_eq!(groups(&[(Unavailable, "a"), (Unroutable, "a")]), ["0", "1"]);
    }

    #[test]
    fn different_errors_of_consumers_and_handlers_stay_apart() {
        assert_eq!(groups(&[(CannotRead, "a"), (CannotRead, "a")]), ["0", "1"]);
        assert_eq!(groups(&[(Unavailable, "a"), (FailingCalls, "a"), (FailingCalls, "a")]), ["10", "2"]);
    }

    #[test]
    fn a_broker_that_only_this_command_cannot_reach_explains_no_delay() {
        assert_eq!(groups(&[(FailedLookup, "a"), (FailedLookup, "a"), (WaitingEvents, "a")]), ["01", "2"]);
    }
}
