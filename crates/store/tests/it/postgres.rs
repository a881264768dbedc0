//! Behaviour that only PostgreSQL has. `CONSIGN_TEST_POSTGRES_URL` must name a superuser.

mod aborted_transactions;
mod findings;
mod full_server;
mod inbox;
mod operators;
mod outbox;
mod plans;
mod quick_claims;
mod schema;
mod serializable;
pub mod server;
mod sessions;
mod wake_ups;
