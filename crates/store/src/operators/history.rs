//! The numbers behind the dashboard's charts, in `consign_history`. Each method runs one statement.
//!
//! The table has a fixed number of *slots*, in three rings: steps of 10 seconds for an hour, 5 minutes for a
//! day, and an hour for a week. Each process adds its samples to all three, and a new turn of a ring
//! overwrites the old one.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::sql::{HISTORY_ADD, HISTORY_SELECT};
use crate::table::numbers::micros;

/// The columns whose samples are added up. `*_timed` counts the measurements whose total duration is `*_millis`.
const COUNTS: [&str; 9] = [
    "published",
    "publish_failed",
    "publish_millis",
    "publish_timed",
    "applied",
    "apply_failed",
    "apply_millis",
    "apply_timed",
    "dead",
];
/// The columns that keep their highest sample.
const LEVELS: [&str; 2] = ["waiting", "queued"];

/// Values by the name of their column. An absent count is zero, and an absent level is unknown.
pub type Numbers = BTreeMap<&'static str, u64>;

/// The numbers of all processes for one step of time. Times are Unix times of the database's clock.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Slot {
    /// The length of the step: 10 seconds, 5 minutes or an hour.
    pub step: Duration,
    /// When the step began.
    pub began: Duration,
    /// When the slot was read, which gives its age.
    pub read_at: Duration,
    pub numbers: Numbers,
}

impl Database {
    /// Adds samples to the history. Each has its age. Together, they must span less than an hour.
    pub async fn add_history(&self, samples: &[(Duration, &Numbers)]) -> Result<(), StoreError> {
        let ages = samples.iter().map(|(age, _)| micros(*age));
        let mut add = query(&Sql::own(self.dialect(), HISTORY_ADD)).cases("age", ages);
        for (columns, absent) in [(&COUNTS[..], Some(0)), (&LEVELS, None)] {
            for column in columns {
                add = add.cases(
                    column,
                    samples.iter().map(|(_, numbers)| numbers.get(column).copied().or(absent)),
                );
            }
        }
        let unit = self.transact(Purpose::General, move |session| {
            async move { add.execute(session).await.map(drop).map_err(with_migration_advice) }.boxed()
        });
        unit.await
    }

    /// Returns all slots, in no order. Slots that no process has overwritten yet may be of any age.
    pub async fn history(&self) -> Result<Vec<Slot>, StoreError> {
        let read = |row: &Row| {
            let number =
                |column| row.get::<Option<i64>>(column).map(|it| it.and_then(|it| it.try_into().ok()));
            let time = |column| number(column).map(|micros| Duration::from_micros(micros.unwrap_or(0)));
            let mut numbers = Numbers::new();
            for column in COUNTS.into_iter().chain(LEVELS) {
                numbers.extend(number(column)?.map(|number| (column, number)));
            }
            Ok(Slot {
                step: time("step_micros")?,
                began: time("began_micros")?,
                read_at: time("now_micros")?,
                numbers,
            })
        };
        self.list(query(&Sql::own(self.dialect(), HISTORY_SELECT)), read).await
    }
}
