//! The stores against real servers and files.

/// Expands behaviours that take a [`Place`](crate::site::Place) into one test for each database.
macro_rules! on_every_database {
    ($($behaviour:ident),* $(,)?) => {
        on_every_database!(@ mysql, MYSQL, $($behaviour),*);
        on_every_database!(@ mariadb, MARIADB, $($behaviour),*);
        on_every_database!(@ sqlite, SQLITE, $($behaviour),*);
    };
    (@ $name:ident, $place:ident, $($behaviour:ident),*) => {
        mod $name {
            $(#[test] fn $behaviour() {
                consign_conformance::waiting::run(super::$behaviour(crate::site::Place::$place));
            })*
        }
    };
}

/// Expands behaviours that take a [`Server`](mysql::server::Server) into one test for each server.
macro_rules! on_both_servers {
    ($($behaviour:ident),* $(,)?) => {
        mod mysql {
            $(#[test] fn $behaviour() {
                consign_conformance::waiting::run(super::$behaviour($crate::mysql::server::Server::MySql));
            })*
        }
        mod mariadb {
            $(#[test] fn $behaviour() {
                consign_conformance::waiting::run(super::$behaviour($crate::mysql::server::Server::MariaDb));
            })*
        }
    };
}

mod advice;
mod callers;
mod changing_columns;
mod delays;
mod effects;
mod hostile;
mod losses;
mod mysql;
mod once;
mod operation;
mod operators;
mod ordered;
mod oversize;
mod repeated_ids;
mod site;
mod sqlite;
mod strangers;
mod suites;
mod table_names;
