//! Behaviour that only PostgreSQL has. `CONSIGN_TEST_POSTGRES_URL` must name a superuser.

pub mod server;
