//! Model M6, the append-only outbox: two relays take turns as the leader. There is one key, which a second event
//! can reuse. Other rows appear only through the cursor, and through a backlog that can end at any time.
//!
//! | Action | Production code in `core/src/source` (decisions) and `store/src/outbox/source` (statements) |
//! |---|---|
//! | `TakeOver`, `Leave` | `Term::new` and `SourceLeader::resign`, under the lease of [`owner`](crate::owner) |
//! | `BeginPass`, `Read`, `EndBacklog` | `continue_pass`, `Step::Read` with `source_read.sql`, and `Pass::advance` |
//! | `Write` | a `Write` of `begin_settle`, which `writes.rs` runs, up to the commit |
//! | `Commit`, `CommitUnanswered` | that write commits, and is repeated if the reply is lost |
//! | `Refuse` | skipping (`writes.rs`) of a row that the retry table refuses |
//! | `Clear` | `clear_receipts`: one step deletes the row, and the next one deletes its receipt |
//! | `Abandon` | `Term::expire` |
//!
//! An event in the retry table is safe here, because the other models cover that table.

use stateright::{Model, Property};

crate::guards::guards! {
    /// A read sees only committed rows.
    ReadsCommitted,
    /// A delete lists its keys, instead of naming the range that was read.
    ListsKeys,
    /// A delete, a receipt and a move apply only to the content that was read.
    SameContent,
    /// Only the leader writes.
    LeaderWrites,
    /// A move inserts and deletes in one transaction.
    MovesAtomically,
    /// A row that the retry table refuses stays in the table.
    KeepsRefused,
    /// A new pass leaves out the rows that are still held.
    SkipsHeld,
    /// A pass begins only after all receipts are cleared.
    ClearsFirst,
    /// It also waits for a receipt that is being written.
    AwaitsReceipt,
    /// A receipt names only rows behind the cursor.
    ReceiptBehindCursor,
    /// A new leader looks for the receipts of its predecessor.
    InheritsReceipts,
    /// After a term that did not end cleanly, the rows of one whole pass are flagged as duplicates.
    FlagsAfterCrash,
    /// A leader that stops before the end of that pass leaves its term open.
    HandsOnFlags,
    /// After a held row's lease has ended, the rest of the pass and the next pass are flagged.
    FlagsAbandoned,
    /// A row that was passed by is flagged.
    FlagsPassedBy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// The producer's transaction ends. Until then it may be open, or prepared by XA.
    ProducerCommits,
    ProducerRollsBack,
    /// After a failover or a TRUNCATE, another event gets the key.
    ReuseKey,
    /// The leader's lease expires. Its pending work continues, as after a pause.
    Expire,
    Relay {
        relay: usize,
        step: Step,
    },
}

macro_rules! steps {
    ($($step:ident)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Step { $($step,)* }

        const STEPS: &[Step] = &[$(Step::$step,)*];
    };
}

steps!(TakeOver BeginPass Read EndBacklog DeleteOthers Publish Fail Write Commit CommitUnanswered Refuse Clear Abandon Leave Crash);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Row {
    #[default]
    Uncommitted,
    RolledBack,
    Waiting,
    Deleted,
}

/// The progress of a held row. The last three are writes that have not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Stage {
    Taken,
    Confirmed,
    Failed,
    Deleting,
    Receipting,
    Moving,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Held {
    stage: Stage,
    event: usize,
    flagged: bool,
    of_this_pass: bool,
}

/// What a relay knows while it is the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Term {
    key_is_ahead: bool,
    in_backlog: bool,
    has_receipts: bool,
    /// The number of passes with flagged rows, including the current one.
    flagged_passes: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
struct Event {
    copy: bool,
    unflagged_copy: bool,
    receipt: bool,
    moved: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    row: Row,
    /// The index of the event that has the key.
    current: usize,
    events: [Event; 2],
    passed_by: bool,
    /// Whether the last term is still open in `consign_intake`.
    open: bool,
    leader: Option<(usize, Term)>,
    held: [Option<Held>; 2],
    faults: u8,
    broken: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
pub struct AppendOnly {
    /// The number of crashes, expiries, lost replies, refusals and reused keys, in any mixture.
    pub faults: u8,
    /// The guard that mutation testing has disabled.
    pub removed: Option<Guard>,
}

const UNCOMMITTED: &str = "only committed events are published";
const UNFLAGGED: &str = "at most one copy lacks the duplicate flag";
const FAULTLESS: &str = "there is no duplicate without a fault";
const NOT_LEADER: &str = "only the leader begins a write";

fn when(condition: bool) -> Option<()> {
    condition.then_some(())
}

impl State {
    fn is_locked(&self) -> bool {
        self.held.iter().flatten().any(|held| matches!(held.stage, Stage::Deleting | Stage::Moving))
    }

    fn term(&mut self, relay: usize) -> Option<&mut Term> {
        self.leader.as_mut().filter(|(leader, _)| *leader == relay).map(|(_, term)| term)
    }

    fn require(&mut self, holds: bool, invariant: &'static str) {
        self.broken = self.broken.or((!holds).then_some(invariant));
    }
}

impl AppendOnly {
    fn has(self, guard: Guard) -> bool {
        self.removed != Some(guard)
    }

    /// Returns true if a statement for `event` applies to the row.
    fn matches(self, state: &State, event: usize) -> bool {
        state.row == Row::Waiting && (state.current == event || !self.has(Guard::SameContent))
    }

    fn lead(self, state: &mut State, relay: usize, step: Step) -> Option<()> {
        let mut term = *state.term(relay)?;
        let held = state.held[relay];
        let receipt = state.events.iter().position(|event| event.receipt);
        match step {
            Step::BeginPass => {
                let writes = held.is_some_and(|held| held.stage == Stage::Receipting)
                    && self.has(Guard::AwaitsReceipt);
                let waits =
                    term.has_receipts && (writes || (receipt.is_some() && self.has(Guard::ClearsFirst)));
                when(!term.in_backlog && !waits)?;
                let flagged_passes = term.flagged_passes.saturating_sub(1);
                term = Term { key_is_ahead: true, in_backlog: true, has_receipts: false, flagged_passes };
                state.held[relay] = held.map(|held| Held { of_this_pass: false, ..held });
            }
            Step::Read => {
                when(std::mem::take(&mut term.key_is_ahead))?;
                let dirty = state.row == Row::Uncommitted && !self.has(Guard::ReadsCommitted);
                if (state.row == Row::Waiting || dirty) && (held.is_none() || !self.has(Guard::SkipsHeld)) {
                    let flagged =
                        term.flagged_passes > 0 || (state.passed_by && self.has(Guard::FlagsPassedBy));
                    state.held[relay] =
                        Some(Held { stage: Stage::Taken, event: state.current, flagged, of_this_pass: true });
                }
            }
            Step::EndBacklog => when(!term.key_is_ahead && std::mem::take(&mut term.in_backlog))?,
            Step::DeleteOthers => {
                when(!self.has(Guard::ListsKeys) && !term.key_is_ahead && term.in_backlog && held.is_none())?;
                when(std::mem::replace(&mut state.row, Row::Deleted) == Row::Waiting)?;
            }
            Step::Clear => {
                let event =
                    receipt.filter(|_| term.has_receipts && !term.in_backlog && !state.is_locked())?;
                if self.matches(state, event) {
                    state.row = Row::Deleted;
                } else {
                    state.events[event].receipt = false;
                }
            }
            _ => return None,
        }
        state.leader = Some((relay, term));
        Some(())
    }

    fn write(self, state: &mut State, relay: usize) -> Option<()> {
        let held = state.held[relay].filter(|held| matches!(held.stage, Stage::Confirmed | Stage::Failed))?;
        let leads = state.term(relay).is_some();
        if !leads && self.has(Guard::LeaderWrites) {
            state.held[relay] = None;
            return Some(());
        }
        state.require(leads, NOT_LEADER);
        let is_behind = held.of_this_pass || !self.has(Guard::ReceiptBehindCursor);
        let may = held.stage == Stage::Confirmed && is_behind && !state.passed_by;
        let stage = if let Some(term) = state.term(relay).filter(|term| may && term.in_backlog) {
            term.has_receipts = true;
            Some(Stage::Receipting)
        } else {
            when(!state.is_locked())?;
            let stage = if held.stage == Stage::Failed { Stage::Moving } else { Stage::Deleting };
            self.matches(state, held.event).then_some(stage)
        };
        if stage == Some(Stage::Moving) {
            // The retry table has one row for each id, so `Refuse` is the only way on for a reused key.
            when(!state.events.iter().any(|event| event.moved))?;
            if !self.has(Guard::MovesAtomically) {
                state.row = Row::Deleted;
            }
        }
        state.held[relay] = stage.map(|stage| Held { stage, ..held });
        Some(())
    }

    fn step(self, state: &mut State, relay: usize, step: Step) -> Option<()> {
        let held = state.held[relay];
        let term = state.term(relay).copied();
        let at = |stages: &[Stage]| held.filter(|held| stages.contains(&held.stage));
        let to = |stage| held.map(|held| Held { stage, ..held });
        state.faults +=
            u8::from(matches!(step, Step::CommitUnanswered | Step::Refuse | Step::Abandon | Step::Crash));
        match step {
            // The rows of an earlier term cannot be settled, so the other relay stands in for a relay with such a row.
            Step::TakeOver => {
                when(state.leader.is_none() && held.is_none())?;
                let has_receipts =
                    state.events.iter().any(|event| event.receipt) && self.has(Guard::InheritsReceipts);
                let crashed = std::mem::replace(&mut state.open, true) && self.has(Guard::FlagsAfterCrash);
                state.leader = Some((
                    relay,
                    Term { has_receipts, flagged_passes: 2 * u8::from(crashed), ..Term::default() },
                ));
            }
            Step::Publish => {
                let Held { event, flagged, .. } = at(&[Stage::Taken])?;
                let Event { copy, unflagged_copy, .. } = state.events[event];
                state.require(
                    event < state.current || !matches!(state.row, Row::Uncommitted | Row::RolledBack),
                    UNCOMMITTED,
                );
                state.require(!copy || state.faults > 0, FAULTLESS);
                state.require(flagged || !unflagged_copy, UNFLAGGED);
                state.events[event].copy = true;
                state.events[event].unflagged_copy |= !flagged;
                state.held[relay] = to(Stage::Confirmed);
            }
            // The row is inherited or rejected, or its confirm is lost.
            Step::Fail => {
                state.held[relay] = at(&[Stage::Taken, Stage::Confirmed]).map(|_| to(Stage::Failed))?;
            }
            Step::Write => self.write(state, relay)?,
            Step::Commit | Step::CommitUnanswered => {
                let Held { stage, event, .. } = at(&[Stage::Deleting, Stage::Receipting, Stage::Moving])?;
                state.events[event].receipt |= stage == Stage::Receipting;
                state.events[event].moved |= stage == Stage::Moving;
                if stage != Stage::Receipting {
                    state.row = Row::Deleted;
                    state.passed_by = false;
                }
                let again = to(if stage == Stage::Moving { Stage::Failed } else { Stage::Confirmed });
                state.held[relay] = again.filter(|_| step == Step::CommitUnanswered);
            }
            Step::Refuse => {
                at(&[Stage::Failed]).and(term)?;
                state.held[relay] = None;
                state.passed_by = true;
                if !self.has(Guard::KeepsRefused) {
                    state.row = Row::Deleted;
                }
            }
            Step::Abandon => {
                at(&[Stage::Taken, Stage::Confirmed, Stage::Failed])?;
                state.term(relay)?.flagged_passes = 1 + u8::from(self.has(Guard::FlagsAbandoned));
                state.held[relay] = None;
            }
            Step::Leave => {
                state.open =
                    term.filter(|_| held.is_none())?.flagged_passes > 0 && self.has(Guard::HandsOnFlags);
                state.leader = None;
            }
            Step::Crash => {
                state.held[relay] = None;
                state.leader.take_if(|_| term.is_some());
                when(held.is_some() || term.is_some())?;
            }
            Step::BeginPass | Step::Read | Step::EndBacklog | Step::DeleteOthers | Step::Clear => {
                self.lead(state, relay, step)?;
            }
        }
        Some(())
    }
}

impl Model for AppendOnly {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken.is_none() {
            actions.extend([
                Action::ProducerCommits,
                Action::ProducerRollsBack,
                Action::ReuseKey,
                Action::Expire,
            ]);
            actions.extend(
                (0..2).flat_map(|relay| STEPS.iter().map(move |&step| Action::Relay { relay, step })),
            );
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        next.faults += u8::from(matches!(action, Action::ReuseKey | Action::Expire));
        match action {
            Action::ProducerCommits | Action::ProducerRollsBack => {
                when(state.row == Row::Uncommitted)?;
                next.row = if action == Action::ProducerCommits { Row::Waiting } else { Row::RolledBack };
            }
            Action::ReuseKey => {
                when(
                    state.current == 0
                        && matches!(state.row, Row::Waiting | Row::Deleted)
                        && !state.is_locked(),
                )?;
                next.row = Row::Uncommitted;
                next.current = 1;
            }
            Action::Expire => next.leader.take().map(drop)?,
            Action::Relay { relay, step } => self.step(&mut next, relay, step)?,
        }
        (next.faults <= self.faults).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("a deleted event is at the broker or in the retry table", |_, state: &State| {
                let event = state.events[state.current];
                state.row != Row::Deleted || event.copy || event.moved
            }),
            Property::always(UNCOMMITTED, |_, state: &State| state.broken != Some(UNCOMMITTED)),
            Property::always(UNFLAGGED, |_, state: &State| state.broken != Some(UNFLAGGED)),
            Property::always(FAULTLESS, |_, state: &State| state.broken != Some(FAULTLESS)),
            Property::always(NOT_LEADER, |_, state: &State| state.broken != Some(NOT_LEADER)),
            Property::sometimes("a paused leader and its successor both hold the row", |_, state: &State| {
                state.held.iter().all(Option::is_some)
            }),
            Property::sometimes("a leader is lost between a receipt and its delete", |_, state: &State| {
                state.leader.is_none() && state.open && state.events[0].receipt && state.row == Row::Waiting
            }),
            Property::sometimes("a receipt names a key that another event has", |_, state: &State| {
                state.events[0].receipt && state.current == 1 && state.row == Row::Waiting
            }),
            Property::sometimes("a refused row is published later", |_, state: &State| {
                state.passed_by && state.held.iter().flatten().any(|held| held.stage == Stage::Deleting)
            }),
        ]
    }
}
