//! Model M3, ordered mode: two relays publish the events of one aggregate. Partitions are left out,
//! because both relays may believe that they hold the same one.
//!
//! | Action or guard | Production code |
//! |---|---|
//! | `Plan` | `ordered_page.sql` and `ordered_chain.sql`, then `plan` (`core/src/chain_plan.rs`) |
//! | `HeldAggregate` | `held` in both files: a SENDING row blocks its aggregate |
//! | `DeadBlocks` | `dead` in both files, with `on_dead = "block"` |
//! | `HeadFirst` | `head` is the earliest NEW row, even if it is not due; the chain ends at a row that is not due |
//! | `Lock`, `LockedRowsAreNew` | `ordered_lock.sql` with `status = 'NEW'`, then `claim_mark.sql`, in the transaction of `Plan` |
//! | `UnbrokenChain` | `plan::unbroken`: a chain ends before the first row that could not be locked |
//! | `LockUnanswered` | `Relay::claim_failed` |
//! | a relay's chain | `Chains` (`core/src/relay/order/chains.rs`) |
//! | `HeadOfThisClaim` | `Chains::leave` compares tokens, so the result of an earlier claim is ignored |
//! | `Start`, `LeaseCheck` | `Claim::start` |
//! | `FollowAfterSettle` | `Relay::settled` starts the next event |
//! | `FailureCuts`, `DeathCuts` | Retry, Release, and Dead with `block` release the later events of the chain |
//! | `Settle`, `SettleToken` | `settle_*.sql`, one row at a time; `Settled::Fenced` cuts the chain |
//! | `Sweep` | `sweep_return.sql` and `sweep_dead.sql`, one row at a time |
//! | `SettleSlowly`, `ReceiveReply` | the relay claims again while the reply to a settle is in transit |
//!
//! Production settles a batch per transaction. The model settles one row, which only allows more
//! interleavings, and a claim may take any number of rows. Not modelled: several aggregates (which share only
//! the relays), suspected poison messages, exact due times, and replays.
//!
//! The model shows that publishes always *start* in order, but a skipped or discarded event may still
//! be in transit and arrive after later events.

mod state;
mod step;

use stateright::{Model, Property};

pub use state::{Faults, State};
pub use step::Action;

use state::{Broken, EVENTS, Status};

crate::guards::guards! {
    /// A SENDING row blocks its aggregate.
    HeldAggregate,
    /// With the policy `block`, a DEAD row blocks later events.
    DeadBlocks,
    /// The earliest NEW row comes first, even if it is not due.
    HeadFirst,
    /// A row must still be NEW when the claim locks it.
    LockedRowsAreNew,
    /// A chain ends before the first row that the claim could not lock.
    UnbrokenChain,
    /// The next event is published only after the previous event's settle is applied.
    FollowAfterSettle,
    /// When an event is retried or released, the later events of its chain are released.
    FailureCuts,
    /// With the policy `block`, the later events are released when an event is marked DEAD.
    DeathCuts,
    /// Only the result of the claim at the head of a chain advances the chain.
    HeadOfThisClaim,
    /// A publish starts only if enough of the lease is left.
    LeaseCheck,
    /// A settle requires the row's lease token.
    SettleToken,
}

/// Whether a DEAD row blocks later events or is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDead {
    Block,
    Skip,
}

/// The limits of the state space.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Number of events in the aggregate, at most three.
    pub events: usize,
    pub on_dead: OnDead,
    pub attempts_max: u8,
    pub faults: Faults,
    /// Whether to merge states that differ only in the numbering of relays.
    pub symmetry: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Chain {
    pub bounds: Bounds,
    /// The guard that mutation testing has disabled.
    pub removed: Option<Guard>,
}

impl Chain {
    fn lacks(&self, guard: Guard) -> bool {
        self.removed == Some(guard)
    }
}

impl Model for Chain {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::new(self.bounds.faults)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.offer(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.act(state, action))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(
                "a publish starts only after all earlier events are finished",
                |_, state: &State| state.broken != Some(Broken::Overtaken),
            ),
            Property::always(
                "first copies arrive in order, except dead or discarded events",
                |_, state: &State| state.broken != Some(Broken::Disorder),
            ),
            Property::always("SENT implies a copy at the broker", |_, state: &State| {
                state.rows.iter().all(|row| row.status != Status::Sent || row.copied)
            }),
            Property::always("a settle changes a row only under its own claim", |_, state: &State| {
                state.broken != Some(Broken::ForeignSettle)
            }),
            Property::always("a claim takes NEW rows only", |_, state: &State| {
                state.broken != Some(Broken::IllegalTransition)
            }),
            Property::always("a publish starts only while its lease is valid", |_, state: &State| {
                state.broken != Some(Broken::OutsideLease)
            }),
        ];
        properties.extend(self.situations());
        properties
    }
}

impl Chain {
    fn situations(&self) -> Vec<Property<Self>> {
        let mut situations = vec![
            Property::sometimes("all events are SENT", |model: &Self, state: &State| {
                state.rows[..model.bounds.events].iter().all(|row| row.status == Status::Sent)
            }),
            Property::sometimes("a relay holds the whole chain", |model: &Self, state: &State| {
                state.relays.iter().any(|relay| 1 + relay.followers.len() == model.bounds.events)
            }),
            Property::sometimes("a relay holds an event under two claims", |_, state: &State| {
                state.relays.iter().any(|relay| {
                    relay.flights.iter().any(|flight| {
                        relay.followers.iter().any(|follower| follower.event == flight.held.event)
                    })
                })
            }),
            Property::sometimes(
                "a DEAD event has later events that wait or were attempted",
                |_, state: &State| {
                    (0..EVENTS - 1).any(|event| {
                        let behind = &state.rows[event + 1];
                        state.rows[event].status == Status::Dead
                            && (behind.attempts > 0 || behind.status == Status::New)
                    })
                },
            ),
            Property::sometimes("two claims select the same row", |_, state: &State| {
                let [left, right] = &state.relays;
                left.plan.iter().any(|event| right.plan.contains(event))
            }),
            Property::sometimes("a settle is about to be fenced", |_, state: &State| {
                state.relays.iter().any(|relay| {
                    relay
                        .settlements
                        .first()
                        .is_some_and(|settlement| settlement.held.claim == 0 && !settlement.repeat)
                })
            }),
            Property::sometimes("a message is still in transit after SENT", |_, state: &State| {
                state.rows.iter().any(|row| row.status == Status::Sent && row.late > 0)
            }),
        ];
        if self.bounds.faults.slow > 0 {
            situations.push(Property::sometimes(
                "an event is claimed again before the reply to its settle arrives",
                |_, state: &State| {
                    state.relays.iter().any(|relay| {
                        let event = relay.answer.map(|answer| answer.settlement.held.event);
                        relay.flights.iter().any(|flight| Some(flight.held.event) == event)
                    })
                },
            ));
        }
        if self.bounds.faults.unanswered > 0 {
            situations.push(Property::sometimes(
                "a settle with a lost reply was applied",
                |_, state: &State| {
                    state.relays.iter().any(|relay| {
                        relay.settlements.first().is_some_and(|settlement| {
                            settlement.repeat && state.rows[settlement.held.event].status == Status::Sent
                        })
                    })
                },
            ));
        }
        if self.bounds.faults.operations > 0 || self.bounds.on_dead == OnDead::Skip {
            situations.push(Property::sometimes(
                "a dead or discarded event can arrive after later events",
                |_, state: &State| {
                    (0..EVENTS).any(|event| {
                        let row = &state.rows[event];
                        let overtaken = state.rows[event + 1..].iter().any(|later| later.copied);
                        row.was_dead && row.late > 0 && !row.copied && overtaken
                    })
                },
            ));
        }
        situations
    }
}
