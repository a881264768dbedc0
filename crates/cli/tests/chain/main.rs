//! The whole chain, end to end: the program as a user runs it, on real MySQL and RabbitMQ.
//!
//! - `crash`: the program dies at every window; `many_relays`: relays side by side, frozen, drained
//! - `unknown`: the broker's answers get lost; `rows`, `routing`, `consumer`, `commands`: everything else
//! - `storm`: consumers killed at random under thousands of deliveries, and what else may go wrong beside them
//! - `reported`: what users of other systems reported and nothing above has
//! - `declared`: what a consumer may declare beyond key and statements
//! - `deployment`: relays with different routes on one outbox
//! - `ordered`: the order of aggregates
//! - `brokers`: what is advised about brokers, followed
//! - `clock`: clocks that are wrong; `held`: rows that another client holds
//! - `operations`: what operators decide about; on SQLite with the embedded queue, too
//! - `replaying`: a replay that is killed
//! - `lab`: every window of the lab on real servers
//! - `losses`: rows and deliveries that the database refuses for good; data and relays of an earlier version
//! - `reloading`: a new config while the relay runs, and wake-ups
//! - `metrics`: what the program tells about itself; `telemetry`: the same to a collector
//! - `browser`: the dashboard in Chromium; `web`: requests without one
//! - `rocketmq`: the example over RocketMQ
//! - `shards`: outboxes in several databases
//! - `strangers`: what people bring along: other tables, topologies, servers and mistakes
//! - `security`: what others can read, and what accounts may do
//! - `post`: queues to look into and configs made of text

mod brokers;
mod browser;
mod clock;
mod commands;
mod consumer;
mod crash;
mod declared;
mod deployment;
mod exclusive;
mod harness;
mod held;
mod lab;
mod languages;
mod losses;
mod manual;
mod many_relays;
mod metrics;
mod migrate;
mod operations;
mod ordered;
mod post;
mod reloading;
mod replaying;
mod reported;
mod rocketmq;
mod routing;
mod rows;
mod security;
mod shards;
mod storm;
mod strangers;
mod telemetry;
mod unknown;
mod web;
