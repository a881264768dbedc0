//! - `consumer`: duplicate, conflicting, early and failing deliveries, on a real database and queue
//! - `outages`: restarts, outages and locks on real servers
//! - `database_errors`: errors caused by one message, and outages that look the same
//! - `handler_errors`: boxed and `anyhow` errors; `documentation`: the front page and the manual
//! - `handler_state`: handlers with state and follow-up events; `json_events`: events from typed values
//! - `broker_retries`: brokers that redeliver failed messages themselves
//! - `transaction`: a local transaction and its message in one call
//! - `publish_timeout`: a destination that never responds
//! - `service`: the builder; `shop`, `order_api`: the examples
//! - `service_options`: the builder's metrics, HTTP destinations, duplicate filter and payload limit
//! - `custom_broker`: a user's own destination and source
//! - `testing`: scenarios for an application's own tests
//! - `outbox_kinds`: the behaviours that every kind of outbox shares
//! - `relay`: when a relay polls; `wakeup`: how producers wake it

mod broker_retries;
mod consumer;
mod consumer_order;
mod custom_broker;
mod database_errors;
mod documentation;
mod handler_errors;
mod handler_state;
mod json_events;
mod order_api;
mod outages;
mod outbox_kinds;
mod publish_timeout;
mod relay;
mod reused_ids;
mod service;
mod service_options;
mod shop;
mod testing;
mod transaction;
mod wakeup;
mod world;
