//! RabbitMQ 3.x and 4.x.

mod bindings;
mod consumer;
mod fixture;
mod foreign_topologies;
mod publisher;
mod requeueing;
mod suite;
mod topology;
