//! Everything that a destination or broker of your own needs.
//!
//! To publish only, implement [`Destination`] and pass it to `Consign::custom_destination`, as the example
//! `custom_destination` does. To consume as well, also implement [`Source`], [`Receipt`] and [`Connector`], and
//! call `Consign::custom_broker`.

pub use consign_broker::custom::{
    Connector, CustomBroker, CustomDestination, CustomReceipt, CustomSource, Opening,
};
pub use consign_core::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
pub use consign_core::event::Event;
pub use consign_core::lease::Publish;
pub use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
pub use consign_core::ports::{Destination, PublishMode, Readiness, Source};
pub use consign_core::route::Route;
pub use consign_core::time::Monotonic;
