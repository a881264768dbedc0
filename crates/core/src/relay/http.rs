//! The policy for an HTTP destination, which is a provider or the endpoint of pushes.
//!
//! A *slot* is one of the destination's concurrent calls. A *lane* has the first calls or the retries of one event type.
//! Each type of pushes fails by itself, and all events of a provider fail together. `docs/reference/retries.md` has these
//! rules for users, and `safeguard.rs` the switches with which the simulator shows why each is needed.
//!
//! | | Rule | In |
//! |---|---|---|
//! | 1 | The relay claims from each lane, by due time, what it can start in about a second. | `claims` |
//! | 2 | A free slot goes to the lane with the fewest running calls. In a tie, a lane yields for as long as its last call took. Once there are several types, the last slot is for one that has none. | `slots` |
//! | 3 | A push that times out keeps its slot until its handler ends. | `kept` |
//! | 4 | For a minute after a timeout, the type's newest events go first, and it cannot take the last slot. | `claims`, `slots` |
//! | 5 | A failed event waits for its `Retry-After`, or for a backoff that doubles with each attempt. | `judge` |
//! | 6 | After 100 failures in a row, a type starts one retry a second. First calls are never slowed. | `state` |
//! | 7 | From a type's success, or the relay's start, until its next failure, its retries start early, unless a failure has counted against them. | `early` |
//! | 8 | An unsent request pauses the destination. A handler's 429, or a 503 with `Retry-After`, pauses the type, and `Retry-After` a provider, unless it concerns one event. Neither is an attempt. | `judge` |
//! | 9 | Five failed first calls in a row open a provider's circuit. Its probes alternate between the newest untried event and the longest due. After a refusal, first calls pass. | `state`, `claims` |
//! | 10 | A failure counts against its event if the type's last two first calls succeeded, one of them since the event's last counted failure. Ten make a dead letter. | `judge` |
//! | 11 | A user's limit counts every attempt, and disables rule 7. | `judge` |
//! | 12 | In ordered mode, a later event of an aggregate is postponed once, and woken when its predecessor has ended. | the store |
//! | 13 | Suspected poison messages are called one at a time, beside the other events. | `suspect` |

pub(super) mod claims;
mod early;
mod judge;
pub mod kept;
mod slots;
mod state;
mod suspect;

use crate::route::DestinationName;
use crate::time::RandomSource;

use super::Relay;
use super::policy::Policy;

pub(crate) use state::HttpPolicy;

impl<D: RandomSource> Relay<D> {
    /// Only this module can call this, and `policy.rs` enters it only for an HTTP destination.
    fn http(&mut self, name: &DestinationName) -> &mut HttpPolicy {
        self.destination(name).policy.http_mut()
    }
}

impl Policy {
    fn http_mut(&mut self) -> &mut HttpPolicy {
        let Self::Http(http) = self else { unreachable!("the destination has the HTTP policy") };
        http
    }
}
