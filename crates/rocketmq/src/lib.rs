//! A thin client for Apache RocketMQ 5. It reports every status to the caller, and never retries a message.
//! An admin client that is set up for lookups (`Admin::for_lookups`) repeats an unanswered request if that is safe.
//!
//! - [`Producer`]: sends normal and transactional (half) messages, and receives the broker's status checks.
//! - [`Consumer`]: receives, acknowledges, postpones and dead-letters messages.
//! - [`CallError`]: distinguishes calls that were not sent, were rejected, or have an unknown outcome.
//! - [`admin`]: manages topics, groups and offsets over the remoting protocol of name servers and brokers.
//! - `classic`: publishes over that protocol, also to RocketMQ 4.9.
//! - `session`, `route`, `transport`: registration, topic routes and connections for the proxies' gRPC v2
//!   protocol.

pub mod admin;
mod body;
pub mod classic;
mod code;
mod consumer;
mod credentials;
mod error;
mod generated;
mod group_settings;
mod identity;
mod message;
mod options;
mod producer;
mod readiness;
mod route;
mod session;
mod signature;
mod status;
mod topic_kind;
mod transport;

pub use code::Code;
pub use consumer::{Consumer, Filter, Handle, HandleKept, Received, Subscription};
pub use credentials::Credentials;
pub use error::{CallError, StartError};
pub use group_settings::GroupSettings;
pub use message::{Kind, Message};
pub use options::{Address, Options, TlsOptions, UrlError};
pub use producer::{EndSent, Half, Orphan, Orphans, Producer, Receipt, Resolution};
pub use readiness::Readiness;
pub use route::TopicRoute;
pub use topic_kind::TopicKind;
