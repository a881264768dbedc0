//! The invariants of the lease model, and the situations that must be reachable.

use stateright::Property;

use super::state::{Broken, Event, Phase, State, Status, To};
use super::{Lease, Steps};

pub(super) fn all(model: &Lease) -> Vec<Property<Lease>> {
    let mut properties = vec![
        Property::always("SENT implies a copy at the broker", |model: &Lease, state: &State| {
            rows(model, state).all(|row| row.status != Status::Sent || row.copies > 0)
        }),
        Property::always("a settle changes a row only under its own claim", |_, state: &State| {
            state.broken != Some(Broken::ForeignSettle)
        }),
        Property::always("every status change follows the state machine", |_, state: &State| {
            state.broken != Some(Broken::IllegalTransition)
        }),
        Property::always("a publish starts only while its lease is valid", |_, state: &State| {
            state.broken != Some(Broken::OutsideLease)
        }),
        Property::always("DEAD only at the attempt limit or after a rejection", |_, state: &State| {
            state.broken != Some(Broken::PrematureDead)
        }),
        Property::always("attempts equal claims minus releases", |model: &Lease, state: &State| {
            rows(model, state).all(|row| row.attempts == row.charged)
        }),
        Property::always("every duplicate is explained by a fault", |model: &Lease, state: &State| {
            let all = model.bounds.faults;
            let left = state.left;
            let had = usize::from(all.sum() - left.sum());
            let crashes = usize::from(all.crashes - left.crashes);
            // One crash can duplicate every row that the relay held.
            usize::from(state.excess) <= had + crashes * (model.bounds.hold - 1)
        }),
    ];
    if model.bounds.counts {
        properties.push(Property::always("no more copies than publishes", |model: &Lease, state: &State| {
            rows(model, state).all(|row| row.copies <= row.publishes)
        }));
    }
    properties.extend(situations());
    if model.bounds.steps == Steps::Fine {
        properties.extend(settling());
    }
    properties
}

fn situations() -> Vec<Property<Lease>> {
    vec![
        Property::sometimes("all events are SENT", |model: &Lease, state: &State| {
            rows(model, state).all(|row| row.status == Status::Sent)
        }),
        Property::sometimes("an event has several copies", |_, state: &State| state.excess > 0),
        Property::sometimes("a message is still in transit after SENT", |model: &Lease, state: &State| {
            rows(model, state).any(|row| row.status == Status::Sent && row.late > 0)
        }),
        Property::sometimes(
            "a DEAD or discarded event may still be delivered",
            |model: &Lease, state: &State| {
                rows(model, state)
                    .any(|row| matches!(row.status, Status::Dead | Status::Discarded) && row.late > 0)
            },
        ),
        Property::sometimes("an event is DEAD", |model: &Lease, state: &State| {
            rows(model, state).any(|row| row.status == Status::Dead)
        }),
        Property::sometimes("a lease expires before its publish starts", |model: &Lease, state: &State| {
            attempts(model, state).any(|(_, phase, own)| phase == Phase::Held && !own)
        }),
        Property::sometimes(
            "a message is in flight while another claim holds its row",
            |model: &Lease, state: &State| {
                attempts(model, state)
                    .any(|(row, phase, own)| phase == Phase::Written && !own && row.status == Status::Sending)
            },
        ),
        Property::sometimes("a SENDING row is held by no relay", |model: &Lease, state: &State| {
            rows(model, state)
                .any(|row| row.status == Status::Sending && row.places.iter().all(Option::is_none))
        }),
    ]
}

/// Returns the situations that can be observed only when a settle is a separate step.
fn settling() -> Vec<Property<Lease>> {
    vec![
        Property::sometimes("a settle is about to be fenced", |model: &Lease, state: &State| {
            attempts(model, state).any(|(row, phase, own)| {
                matches!(phase, Phase::Settling { repeat: false, .. }) && !own && row.status != Status::Sent
            })
        }),
        Property::sometimes(
            "a settle arrives after another claim marked the row SENT",
            |model: &Lease, state: &State| {
                attempts(model, state).any(|(row, phase, own)| {
                    matches!(phase, Phase::Settling { repeat: false, .. })
                        && !own
                        && row.status == Status::Sent
                })
            },
        ),
        Property::sometimes("a settle with a lost reply was applied", |model: &Lease, state: &State| {
            attempts(model, state).any(|(row, phase, _)| {
                phase == Phase::Settling { to: To::Sent, repeat: true } && row.status == Status::Sent
            })
        }),
    ]
}

fn rows<'a>(model: &Lease, state: &'a State) -> impl Iterator<Item = &'a Event> {
    state.events[..model.bounds.events].iter()
}

/// Returns every attempt with its row, its phase, and whether the row still has the attempt's token.
fn attempts<'a>(model: &Lease, state: &'a State) -> impl Iterator<Item = (&'a Event, Phase, bool)> {
    rows(model, state).flat_map(|row| {
        let own = move |claim: u8| row.status == Status::Sending && row.claim == claim;
        row.places.iter().flatten().map(move |attempt| (row, attempt.phase, own(attempt.claim)))
    })
}
