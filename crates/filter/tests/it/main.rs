//! Tests against real Redis servers, which `cargo xtask test` starts. To run them alone, export the Redis
//! variables from `cargo xtask services urls`, plus `CONSIGN_XTASK` (the path of the xtask binary) and
//! `CONSIGN_SERVICES_DIR` (the servers' directory).
//!
//! `outage` starts private servers. The other tests use the shared server, each with its own key prefix.

mod network;
mod operations;
mod outage;
mod poison;
mod remembering;
mod secret;
mod server;
mod tls;
