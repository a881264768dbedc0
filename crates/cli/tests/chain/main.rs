//! End-to-end tests that run the `consign` binary against real databases and brokers.
//!
//! - Relay: `rows`, `routing`, `ordered`, `exclusive`, `append_only`, `source_table`, `source_relays`,
//!   `many_relays`, `shards`, `tenants`, `shards_bench`, `deployment`, `reloading`, `history`, `worker`
//! - Consumer: `consumer`, `consumer_options`, `shared_queue`, `statement_checks`
//! - Faults: `crash`, `consumer_kills`, `lost_confirms`, `recovery`, `row_locks`, `constraints`, `clock`,
//!   `signals`, `slow_servers`, `frozen_leader`, `connections`
//! - Systemic failures: `route_circuit`, `consumer_circuit`
//! - Existing systems and data: `init`, `source_rows`, `pollers`, `preview`, `interop`, `upgrade`, `migrate`, `languages`,
//!   `old_servers`, `unread_outbox`
//! - Operator tools: `commands`, `operations`, `replaying`, `browser`, `metrics`, `telemetry`, `security`,
//!   `rotation`, `lab`, `systemd`, `version`
//! - PostgreSQL: `postgres` (poolers, TLS and notifications)
//! - Brokers: `brokers` (the fixes of topology findings), `aws`, `kafka`, `rocketmq`
//! - Documentation: `manual` (the README and the tutorial), `order_setup`
//! - Support: `harness` (the fixture `Deployment`), `web` (an HTTP client)

mod append_only;
#[cfg(feature = "aws")]
mod aws;
mod bindings;
mod broker_order;
mod brokers;
mod browser;
mod clock;
mod clusters;
mod commands;
mod connections;
mod constraints;
mod consumer;
mod consumer_circuit;
mod consumer_kills;
mod consumer_options;
mod crash;
mod default_order;
mod deployment;
mod effect_order;
mod evidence;
mod exclusive;
mod first_pushes;
mod frozen_leader;
mod grants;
mod harness;
mod history;
mod http_api_roles;
mod init;
mod interop;
#[cfg(feature = "kafka")]
mod kafka;
mod lab;
mod languages;
mod lost_confirms;
mod manual;
mod many_relays;
mod metrics;
mod migrate;
mod migration_tools;
mod old_servers;
mod operations;
mod order_setup;
mod ordered;
mod pollers;
mod postgres;
mod preview;
mod recovery;
mod reloading;
mod replaying;
mod rocketmq;
mod rotation;
mod route_circuit;
mod routing;
mod row_locks;
mod rows;
mod security;
mod shards;
mod shards_bench;
mod shared_queue;
mod signals;
mod slow_servers;
mod source_relays;
mod source_rows;
mod source_sequence;
mod source_table;
mod statement_checks;
mod systemd;
mod telemetry;
mod tenants;
mod unread_outbox;
mod upgrade;
mod version;
mod web;
mod worker;
