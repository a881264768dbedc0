//! MySQL and MariaDB. Every test runs on both, in a database that no other test has at the time. The servers are named by
//! `CONSIGN_TEST_MYSQL_URL` and `CONSIGN_TEST_MARIADB_URL`, which must be allowed to create databases.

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
mod strangers;
mod time;
mod transaction;
