//! Upgrades from the tables and queue files of released versions.
//!
//! From format 3 on, `cargo xtask dump` writes a folder for each format. [`dump`] loads it, and [`in_flight`] has the
//! tests. From format 5 on, it has a subfolder for each of the relay's other [`modes`]. Formats 1 and 2 have other events,
//! and tests of their own. [`since6`], [`since7`] and [`since8`] test the states that those formats have added.

mod dump;
mod format1;
mod format2;
mod in_flight;
mod modes;
mod since6;
mod since7;
mod since8;

use std::collections::BTreeSet;
use std::path::Path;

use crate::harness::Database;
use dump::Upgrade;

/// Declares the tests of each format and of its further modes.
macro_rules! formats {
    ($($module:ident = $format:literal [$($mode:ident),*]),*) => {
        const DUMPS: &[(i64, Option<&str>)] = &[$(($format, None), $(($format, Some(stringify!($mode))),)*)*];
        $(mod $module {
            on_servers!($format, None, in_flight:
                the_leases_of_the_old_relay_last_until_they_expire
                each_event_in_flight_has_one_effect
                dead_letters_and_passed_by_rows_can_be_repaired
            );
            $(mod $mode {
                on_servers!($format, Some(stringify!($mode)), modes:
                    nothing_is_published_while_the_old_relay_has_its_leases
                    each_event_has_one_effect_in_the_order_of_its_aggregate
                );
            })*
        })*
    };
}

macro_rules! on_servers {
    ($($tests:tt)*) => {
        on_server!(on_postgres, "needs PostgreSQL", Postgres, $($tests)*);
        on_server!(on_mysql, "needs MySQL", MySql, $($tests)*);
    };
}

macro_rules! on_server {
    ($module:ident, $needs:literal, $database:ident, $format:literal, $mode:expr, $tests:ident: $($name:ident)*) => {
        mod $module {
            use crate::upgrade::{Database, Upgrade, $tests};

            $(#[tokio::test(flavor = "multi_thread")]
            #[ignore = $needs]
            async fn $name() {
                $tests::$name(Upgrade::from_dump($format, $mode, Database::$database).await).await;
            })*
        }
    };
}

/// Declares the tests of [`since6`] for a format.
macro_rules! since6 {
    ($module:ident = $format:literal) => {
        mod $module {
            mod exclusive {
                on_servers!($format, Some("exclusive"), since6:
                    the_leader_uses_the_order_index
                    a_loss_stays_reported_and_can_be_repaired
                    a_confirmed_rename_still_refuses_a_replay
                    a_replay_keeps_its_due_time_and_finds_the_marker_of_the_former_name
                );
            }

            mod ordered {
                on_servers!($format, Some("ordered"), since6:
                    a_postponed_event_resumes_when_the_delayed_event_is_deleted
                );
            }
        }
    };
}

/// Declares the tests of [`since7`] for a format.
macro_rules! since7 {
    ($module:ident = $format:literal) => {
        mod $module {
            mod exclusive {
                on_servers!($format, Some("exclusive"), since7: pushes_with_the_waiting_mark_are_woken_before_they_are_due);
            }

            mod ordered {
                on_servers!($format, Some("ordered"), since7: pushes_with_the_waiting_mark_are_woken_before_they_are_due);
            }
        }
    };
}

formats!(
    format3 = 3 [],
    format4 = 4 [],
    format5 = 5 [ordered, exclusive],
    format6 = 6 [ordered, exclusive],
    format7 = 7 [ordered, exclusive],
    format8 = 8 [ordered, exclusive]
);

since6!(format6_since6 = 6);
since6!(format7_since6 = 7);
since6!(format8_since6 = 8);

since7!(format7_since7 = 7);
since7!(format8_since7 = 8);

mod format8_since8 {
    on_servers!(8, Some("ordered"), since8:
        rows_that_wait_for_a_route_are_woken_before_they_are_due
        a_replay_notices_that_an_outbox_was_renamed_after_the_upgrade
    );
}

#[test]
fn every_dump_is_tested() {
    let dumps_in = |folder: &Path| {
        let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        entries.filter(|entry| entry.join("consign.toml").exists()).collect::<BTreeSet<_>>()
    };
    let formats = dumps_in(Path::new(dump::FOLDER));
    let modes: BTreeSet<_> = formats.iter().flat_map(|format| dumps_in(format)).collect();

    let tested: BTreeSet<_> = DUMPS.iter().map(|(format, mode)| dump::folder(*format, *mode)).collect();
    assert_eq!(&formats | &modes, tested, "list each dump in `formats!`");
}
