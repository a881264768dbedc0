//! MySQL and MariaDB. Every test runs on both, with exclusive use of a database. `CONSIGN_TEST_MYSQL_URL` and
//! `CONSIGN_TEST_MARIADB_URL` must name accounts that can create databases.

mod append;
mod applying;
mod bookmark;
mod connection;
mod each;
mod errors;
mod exclusive;
pub mod files;
mod findings;
mod handlers;
mod inbox;
mod losses;
mod online_migration;
mod ordered;
mod outbox;
mod parking;
mod partitions;
mod purge;
mod race;
mod rows;
mod schema;
mod security;
pub mod server;
pub mod shelf;
mod strangers;
mod time;
mod transaction;
