//! Integration tests of the stores, against real servers and SQLite files.

/// Expands behaviours that take a [`Place`](crate::site::Place) into one test for each of the named databases.
/// MariaDB shares MySQL's driver, so it repeats them only with `--full`.
macro_rules! on {
    (@test mysql $behaviour:ident) => { on!(@define mysql MYSQL $behaviour "needs MySQL"); };
    (@test mariadb $behaviour:ident) => { on!(@define mariadb MARIADB $behaviour "needs MariaDB (--full)"); };
    (@test postgres $behaviour:ident) => { on!(@define postgres POSTGRES $behaviour "needs PostgreSQL"); };
    (@test sqlite $behaviour:ident) => { on!(@define sqlite SQLITE $behaviour); };
    (@define $database:ident $place:ident $behaviour:ident $($reason:literal)?) => {
        #[test]
        $(#[ignore = $reason])?
        fn $database() {
            consign_conformance::waiting::run(super::$behaviour(crate::site::Place::$place));
        }
    };
    (@tests [$($database:ident),+] $behaviour:ident) => {
        mod $behaviour {
            $(on!(@test $database $behaviour);)+
        }
    };
    (@each $databases:tt $($behaviour:ident)+) => { $(on!(@tests $databases $behaviour);)+ };
    ($($database:ident),+: $($behaviour:ident),+ $(,)?) => { on!(@each [$($database),+] $($behaviour)+); };
}

/// Runs behaviours on every database.
macro_rules! on_every_database {
    ($($behaviours:tt)+) => { on!(mysql, mariadb, postgres, sqlite: $($behaviours)+); };
}

/// Runs behaviours on the databases that lock rows and so support several relays.
macro_rules! on_every_server {
    ($($behaviours:tt)+) => { on!(mysql, mariadb, postgres: $($behaviours)+); };
}

/// Expands behaviours that take a [`Server`](mysql::server::Server) into one test for each server.
macro_rules! on_both_servers {
    ($($behaviour:ident),* $(,)?) => {
        mod mysql {
            $(#[test] #[ignore = "needs MySQL"] fn $behaviour() {
                consign_conformance::waiting::run(super::$behaviour($crate::mysql::server::Server::MySql));
            })*
        }
        mod mariadb {
            $(#[test] #[ignore = "needs MariaDB (--full)"] fn $behaviour() {
                consign_conformance::waiting::run(super::$behaviour($crate::mysql::server::Server::MariaDb));
            })*
        }
    };
}

mod abandoned_statements;
mod advice;
mod append_only;
mod applying;
mod bookmark;
mod caller_transactions;
mod changing_columns;
mod delays;
mod deliveries;
mod duplicate_ids;
mod effects;
mod exclusive;
mod findings;
mod followers;
mod foreign_schemas;
mod handlers;
mod idempotent_requests;
mod inbox;
mod lanes;
mod lost_commits;
mod markers;
mod migrations;
mod mysql;
mod operation;
mod operators;
mod order_index;
mod order_of_receivers;
mod ordered;
mod oversize;
mod partitions;
mod postgres;
mod publications;
mod race;
mod rejected_rows;
mod round_trips;
mod rows_read;
mod site;
mod source_table;
mod sql_injection;
mod sqlite;
mod statements;
mod suites;
mod table_names;
mod transaction_markers;
