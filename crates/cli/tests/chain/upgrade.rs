//! Upgrades from the tables and queue files of released versions.
//!
//! From format 3 on, `cargo xtask dump` writes a folder for each format. [`dump`] loads it, and [`in_flight`] has the
//! tests. Formats 1 and 2 have other events, and tests of their own.

mod dump;
mod format1;
mod format2;
mod in_flight;

use std::collections::BTreeSet;

use crate::harness::Database;
use dump::Upgrade;

/// Declares the tests of each format, on both servers.
macro_rules! formats {
    ($($module:ident = $format:literal),*) => {
        const FORMATS: &[i64] = &[$($format),*];
        $(mod $module {
            on_server!(on_postgres, "needs PostgreSQL", Postgres, $format);
            on_server!(on_mysql, "needs MySQL", MySql, $format);
        })*
    };
}

macro_rules! on_server {
    ($module:ident, $needs:literal, $database:ident, $format:literal) => {
        on_server!($module, $needs, $database, $format:
            the_leases_of_the_old_relay_last_until_they_expire
            each_event_in_flight_has_one_effect
            dead_letters_and_passed_by_rows_can_be_repaired
        );
    };
    ($module:ident, $needs:literal, $database:ident, $format:literal: $($name:ident)*) => {
        mod $module {
            use crate::upgrade::{Database, Upgrade, in_flight};

            $(#[tokio::test(flavor = "multi_thread")]
            #[ignore = $needs]
            async fn $name() {
                in_flight::$name(Upgrade::from_dump($format, Database::$database).await).await;
            })*
        }
    };
}

formats!(format3 = 3, format4 = 4);

#[test]
fn every_dump_is_tested() {
    let folders = std::fs::read_dir(dump::FOLDER).unwrap().map(|entry| entry.unwrap().path());
    let dumped: BTreeSet<_> = folders.filter(|folder| folder.join("consign.toml").exists()).collect();

    let tested = FORMATS.iter().map(|format| dump::folder(*format)).collect();
    assert_eq!(dumped, tested, "list each dump in `formats!`");
}
