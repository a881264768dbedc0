//! The errors of this crate's functions.
//!
//! | Error | Returned by |
//! |---|---|
//! | `StartError` | `Consign::start` |
//! | [`AppendError`] | appending an event |
//! | [`HandlerError`] | your handlers; see [`inbox`](crate::inbox#errors-in-handlers) |
//! | [`StoreError`] | any database operation, also inside the three errors above |
//!
//! The errors of [`wakeup`](crate::wakeup) and of [`transaction`](crate::transaction) are in those modules.
//!
//! A [`StoreError`] has the database's message as text, and no source. Match on its variant instead of an SQLSTATE,
//! because the variants mean the same on every database:
//!
//! ```
//! use consign::error::{AppendError, StoreError};
//!
//! /// Returns whether the whole transaction can be rolled back and tried again.
//! fn is_temporary(error: &AppendError) -> bool {
//!     matches!(error, AppendError::Store(StoreError::Contended(_) | StoreError::Unavailable(_)))
//! }
//! # assert!(is_temporary(&StoreError::Contended("deadlock".into()).into()));
//! ```

#[cfg(feature = "embedded")]
pub use consign_broker::embedded::QueueError;
#[cfg(feature = "rabbitmq")]
pub use consign_broker::rabbitmq::{TopologyError, UriError};
pub use consign_core::delivery::ReceiptLost;
pub use consign_core::event::InvalidEvent;
pub use consign_core::inbox::{HandlerError, ProcessError};
pub use consign_core::ports::{CommitError, StoreError};
pub use consign_store::InvalidSource;
pub use consign_store::append::AppendError;
pub use consign_store::mapping::{InvalidName, InvalidStatus, InvalidStatuses};

#[cfg(any(feature = "embedded", feature = "kafka", feature = "rabbitmq", feature = "rocketmq"))]
pub use crate::{
    adapters::OpenError,
    service::{Halted, StartError},
};
