//! Upgrades from the tables and queue files of released versions.
//!
//! From format 3 on, `cargo xtask dump` writes a folder for each format. [`dump`] loads it, and [`in_flight`] has the
//! tests. From format 5 on, it has a subfolder for each of the relay's other [`modes`]. Formats 1 and 2 have other events,
//! and tests of their own. [`since6`], [`since7`] and [`since8`] test the states that those formats have added.
//! From format 9 on, there are also subfolders for the [`records`] that are no events, and for a [`worker`]'s tables.
//! Format 10 adds subfolders for a worker's [`tasks`], and for the order of pushes and in a consumer, which [`since10`] tests.
//!
//! CI runs one test on every dump. It runs the others on the latest format, and a `since` module also on the format that
//! has added its states. The word `full` marks the repeats, which are left to `--full`.

mod dump;
mod format1;
mod format2;
mod in_flight;
mod modes;
mod records;
mod since10;
mod since6;
mod since7;
mod since8;
mod tasks;
mod worker;

use std::collections::BTreeSet;
use std::path::Path;

use crate::harness::Database;
use dump::Upgrade;

/// Declares the tests of each format, for `scenario.toml` and for the further scenarios in brackets.
macro_rules! formats {
    ($($module:ident = $format:literal $run:ident [$($scenario:ident),*]),*) => {
        const DUMPS: &[(i64, Option<&str>)] = &[$(($format, None), $(($format, Some(stringify!($scenario))),)*)*];
        $(mod $module {
            on_databases!($format, None, in_flight:
                $run the_leases_of_the_old_relay_last_until_they_expire
                ci each_event_in_flight_has_one_effect
                $run dead_letters_and_passed_by_rows_can_be_repaired
            );
            $(mod $scenario {
                scenario!($scenario, $format, $run);
            })*
        })*
    };
}

/// SQLite has no partition leases, no exclusive mode and no count of deletes, and a worker needs a server.
macro_rules! scenario {
    (ordered, $format:literal, $run:ident) => {
        on_servers!($format, Some("ordered"), modes:
            $run nothing_is_published_while_the_old_relay_has_its_leases
            ci each_event_has_one_effect_in_the_order_of_its_aggregate
        );
        on_sqlite_file!($format, Some("ordered"), modes: ci each_event_has_one_effect_in_the_order_of_its_aggregate);
    };
    (exclusive, $format:literal, $run:ident) => {
        on_servers!($format, Some("exclusive"), modes:
            $run nothing_is_published_while_the_old_relay_has_its_leases
            ci each_event_has_one_effect_in_the_order_of_its_aggregate
        );
    };
    (records, $format:literal, $run:ident) => {
        on_databases!($format, Some("records"), records:
            ci the_verification_keeps_its_loss_and_its_waiting_event
            $run a_discrepancy_stays_reported_and_keeps_its_date
            $run the_problem_of_the_old_relay_is_shown
            $run a_retried_request_gets_its_stored_response
            $run transaction_markers_keep_their_results_and_their_message
        );
        mod append_only {
            on_servers!($format, Some("records"), records: $run the_deletes_of_another_program_stay_reported);
        }
    };
    (worker, $format:literal, $run:ident) => {
        on_servers!($format, Some("worker"), worker:
            ci each_unfinished_event_is_pushed_once
            $run a_replayed_push_has_the_id_in_its_marker
            $run the_outbox_stays_reserved_for_its_inbox
        );
    };
    (tasks, $format:literal, $run:ident) => {
        on_servers!($format, Some("tasks"), tasks:
            ci tasks_keep_their_backoff_and_a_given_up_event_blocks_nothing
            $run a_receipt_shows_that_the_marker_of_a_push_is_lost
        );
        mod python {
            on_servers!($format, Some("tasks"), tasks: $run each_task_continues_with_its_count_of_runs_and_its_idempotency_key);
        }
    };
    (pushes, $format:literal, $_run:ident) => {
        on_databases!($format, Some("pushes"), since10: ci only_the_dead_letter_of_ordered_mode_blocks_its_aggregate);
    };
    (consumers, $format:literal, $run:ident) => {
        on_databases!($format, Some("consumers"), since10:
            ci new_messages_wait_behind_the_parked_ones_and_all_are_applied_in_order
            $run a_reprocessed_conflict_is_applied_once
        );
    };
}

macro_rules! on_databases {
    ($($tests:tt)*) => {
        on_servers!($($tests)*);
        on_sqlite_file!($($tests)*);
    };
}

macro_rules! on_servers {
    ($($tests:tt)*) => {
        on_database!(on_postgres, Postgres, $($tests)*);
        on_database!(on_mysql, MySql, $($tests)*);
    };
}

macro_rules! on_sqlite_file {
    ($($tests:tt)*) => {
        on_database!(on_sqlite, Sqlite, $($tests)*);
    };
}

macro_rules! on_database {
    ($module:ident, $database:ident, $format:literal, $scenario:expr, $tests:ident: $($run:ident $name:ident)*) => {
        mod $module {
            use crate::upgrade::{Database, Upgrade, $tests};

            $(needing!($database $run, async fn $name() {
                $tests::$name(Upgrade::from_dump($format, $scenario, Database::$database).await).await;
            });)*
        }
    };
}

/// Declares a test that needs a database, and that runs in `ci` or only with `--full`.
macro_rules! needing {
    (Postgres ci, $test:item) => {
        needing!(
            #[ignore = "needs PostgreSQL"]
            $test
        );
    };
    (Postgres full, $test:item) => {
        needing!(
            #[ignore = "needs PostgreSQL (--full)"]
            $test
        );
    };
    (MySql ci, $test:item) => {
        needing!(
            #[ignore = "needs MySQL"]
            $test
        );
    };
    (MySql full, $test:item) => {
        needing!(
            #[ignore = "needs MySQL (--full)"]
            $test
        );
    };
    (Sqlite ci, $test:item) => {
        needing!($test);
    };
    (Sqlite full, $test:item) => {
        needing!(
            #[ignore = "needs SQLite (--full)"]
            $test
        );
    };
    ($test:item) => {
        #[tokio::test(flavor = "multi_thread")]
        $test
    };
}

/// Declares the tests of [`since6`] for a format.
macro_rules! since6 {
    ($module:ident = $format:literal $run:ident) => {
        mod $module {
            mod exclusive {
                on_servers!($format, Some("exclusive"), since6:
                    $run the_leader_uses_the_order_index
                    $run a_loss_stays_reported_and_can_be_repaired
                    $run a_confirmed_rename_still_refuses_a_replay
                    $run a_replay_keeps_its_due_time_and_finds_the_marker_of_the_former_name
                );
            }

            mod ordered {
                on_databases!($format, Some("ordered"), since6:
                    $run a_postponed_event_resumes_when_the_delayed_event_is_deleted
                );
            }
        }
    };
}

/// Declares the tests of [`since7`] for a format.
macro_rules! since7 {
    ($module:ident = $format:literal $run:ident) => {
        mod $module {
            mod exclusive {
                on_servers!($format, Some("exclusive"), since7: $run pushes_with_the_waiting_mark_are_woken_before_they_are_due);
            }

            mod ordered {
                on_databases!($format, Some("ordered"), since7: $run pushes_with_the_waiting_mark_are_woken_before_they_are_due);
            }
        }
    };
}

/// Declares the tests of [`since8`] for a format.
macro_rules! since8 {
    ($module:ident = $format:literal $run:ident) => {
        mod $module {
            on_databases!($format, Some("ordered"), since8:
                $run rows_that_wait_for_a_route_are_woken_before_they_are_due
                $run a_replay_notices_that_an_outbox_was_renamed_after_the_upgrade
            );
        }
    };
}

formats!(
    format3 = 3 full [],
    format4 = 4 full [],
    format5 = 5 full [ordered, exclusive],
    format6 = 6 full [ordered, exclusive],
    format7 = 7 full [ordered, exclusive],
    format8 = 8 full [ordered, exclusive],
    format9 = 9 full [ordered, exclusive, records, worker],
    format10 = 10 ci [ordered, exclusive, records, worker, tasks, pushes, consumers]
);

since6!(format6_since6 = 6 ci);
since6!(format7_since6 = 7 full);
since6!(format8_since6 = 8 full);
since6!(format9_since6 = 9 full);
since6!(format10_since6 = 10 ci);

since7!(format7_since7 = 7 ci);
since7!(format8_since7 = 8 full);
since7!(format9_since7 = 9 full);
since7!(format10_since7 = 10 ci);

mod format9_default_order {
    on_databases!(9, None, in_flight: ci without_a_mode_the_relay_does_not_start_and_the_commands_work);
}

since8!(format8_since8 = 8 ci);
since8!(format9_since8 = 9 full);
since8!(format10_since8 = 10 ci);

mod format10_since10 {
    on_sqlite_file!(10, Some("records"), since10: ci a_declined_call_stays_decided);
}

#[test]
fn every_dump_is_tested() {
    let dumps_in = |folder: &Path| {
        let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        entries.filter(|entry| entry.join("consign.toml").exists()).collect::<BTreeSet<_>>()
    };
    let formats = dumps_in(Path::new(dump::FOLDER));
    let scenarios: BTreeSet<_> = formats.iter().flat_map(|format| dumps_in(format)).collect();

    let tested: BTreeSet<_> = DUMPS.iter().map(|(format, name)| dump::folder(*format, *name)).collect();
    assert_eq!(&formats | &scenarios, tested, "list each dump in `formats!`");
}
