//! - `consumer`: a real database and a real queue: what becomes of deliveries that are not simply applied
//! - `losses`: real servers: what must neither lose a message nor stop a consumer, with its `shop`
//! - `database_errors`: errors that one message causes, and outages that look the same
//! - `staying`: a broker that keeps refused deliveries itself
//! - `transaction`: a local transaction with its message in one call
//! - `overdue`: a destination that never answers
//! - `service`: everything from one builder; `shop`, `order_api`: the examples, killed; `earlier`: a service of the first release
//! - `relay`: when a relay claims; `wakeup`: how producers make it claim

mod consumer;
mod database_errors;
mod earlier;
mod losses;
mod order_api;
mod overdue;
mod relay;
mod service;
mod shop;
mod staying;
mod transaction;
mod wakeup;
mod world;
