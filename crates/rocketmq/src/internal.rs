//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

use crate::admin::Admin;
pub use crate::admin::consumers::is_broadcasting;
pub use crate::classic::link::{Link, LinkError, LinkState, accepts_login};
pub use crate::classic::route::{BrokerQueues, PublishRoute, publish_route, queue_index};
pub use crate::classic::send::{EncodedMessage, Queue, SendResponse};

/// Gives each call of the client the timeout and the retries of a lookup, in place of the deadline in its options.
pub fn for_lookups(mut admin: Admin) -> Admin {
    admin.makes_lookups = true;
    admin
}
