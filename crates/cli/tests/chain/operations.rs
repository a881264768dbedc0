//! Operator commands, run next to a live relay and consumers.

mod bad_data;
mod blockers;
mod changes;
mod conflicts;
mod cutoffs;
mod dashboard;
mod dead;
mod development;
mod direct_pushes;
pub mod effects;
mod external_queues;
mod failed_lookups;
mod handler_markers;
mod late_requeues;
mod left_pushes;
mod long_handlers;
mod marker_columns;
mod other_databases;
mod overview;
mod own_consumers;
mod pasting;
mod pause;
mod purge;
mod push_advice;
mod push_policy;
mod push_results;
mod push_settings;
mod push_types;
pub mod pushes;
mod readiness;
pub mod reconcile;
mod reconcile_external;
mod reconcile_records;
mod reconcile_repair;
mod reconcile_values;
mod replay;
mod reused_keys;
mod routed_dead_letters;
mod search;
mod sign_in;
mod stalled;
mod status;
mod stuck;
pub mod tasks;
mod trace;
mod two_services;
mod undone_writes;
mod until_idle;
mod verdict;
mod verification;
mod views;
mod waiting_pushes;

/// Runs each test on MySQL with RabbitMQ, and on SQLite with the embedded queue.
///
/// Without `--full`, each test runs once: those after `full:` on SQLite, and the others on the servers. List a test after
/// `full:` if an earlier one already runs its command on servers.
macro_rules! on_both {
    ($($name:ident)* $(; full: $($further:ident)+)?) => {
        mod on_mysql_and_rabbitmq {
            $(#[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs MySQL and RabbitMQ"]
            async fn $name() {
                super::$name(crate::harness::Deployment::on_mysql_and_rabbitmq().await).await;
            })*
            $($(#[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs MySQL and RabbitMQ (--full)"]
            async fn $further() {
                super::$further(crate::harness::Deployment::on_mysql_and_rabbitmq().await).await;
            })+)?
        }

        mod on_sqlite_and_embedded {
            $(#[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs SQLite (--full)"]
            async fn $name() {
                super::$name(crate::harness::Deployment::on_sqlite_and_embedded().await).await;
            })*
            $($(#[tokio::test(flavor = "multi_thread")]
            async fn $further() {
                super::$further(crate::harness::Deployment::on_sqlite_and_embedded().await).await;
            })+)?
        }
    };
}

/// Runs each test only on SQLite with the embedded queue. Use this for a command's flags and output, if the store's
/// suites cover the SQL and another test runs the command on servers.
macro_rules! on_sqlite {
    ($($name:ident)*) => {
        mod on_sqlite_only {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $name() {
                super::$name(crate::harness::Deployment::on_sqlite_and_embedded().await).await;
            })*
        }
    };
}

/// Also runs each test on PostgreSQL with the embedded queue.
macro_rules! on_postgres {
    ($($name:ident)*) => {
        mod on_postgres_and_embedded {
            $(#[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs PostgreSQL"]
            async fn $name() {
                super::$name(crate::harness::Deployment::on_postgres_and_embedded().await).await;
            })*
        }
    };
}

/// Runs each test, which takes a `Database`, on PostgreSQL and MySQL, and with `--full` on SQLite.
macro_rules! on_each_database {
    ($($name:ident)*) => {$(
        mod $name {
            use crate::harness::Database;

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs SQLite (--full)"]
            async fn sqlite() {
                super::$name(Database::Sqlite).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs PostgreSQL"]
            async fn postgres() {
                super::$name(Database::Postgres).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs MySQL"]
            async fn mysql() {
                super::$name(Database::MySql).await;
            }
        }
    )*};
}

pub(crate) use {on_both, on_each_database, on_postgres, on_sqlite};
