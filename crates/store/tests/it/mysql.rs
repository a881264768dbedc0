//! MySQL and MariaDB. Every test runs on both, with exclusive use of a database. `CONSIGN_TEST_MYSQL_URL` and
//! `CONSIGN_TEST_MARIADB_URL` must name accounts that can create databases.

mod append;
mod batched_statements;
mod clusters;
mod connection;
mod errors;
pub mod files;
mod findings;
mod foreign_markers;
mod foreign_tables;
mod foreign_values;
mod online_migration;
mod ordered;
mod outbox;
mod parking;
mod purge;
mod rejected_rows;
mod rewriting_proxy;
mod rows;
mod schema;
mod security;
pub mod server;
mod server_settings;
mod time;
