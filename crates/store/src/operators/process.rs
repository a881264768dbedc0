//! Leases in `consign_process`. A process holds a *subject*, which is any name, for a limited time, and
//! stores free text with it, its *facts*.
//!
//! The dashboard uses them to list the running processes and to run scheduled work in only one. A [`Problem`]
//! that a process reports is also a lease, so it disappears unless the process reports it again.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::problem::{Problem, ProblemKind};
use futures_util::FutureExt;

use crate::driver::catalog::search_path::readable_copies;
use crate::driver::database::{Database, Purpose};
use crate::driver::failure::{is_missing, with_migration_advice};
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Insertion, Row, query};
use crate::sql::{PROCESS_FIND, PROCESS_FORGET, PROCESS_INSERT, PROCESS_RENEW, PROCESS_SELECT};
use crate::table::introspection::TableShape;
use crate::table::mapping::Names;
use crate::table::numbers::micros;

/// Maximum number of subjects read, well above what the processes that share a database hold. A relay holds one for each
/// source table.
const SUBJECTS_MAX: u32 = 10_000;
/// Starts the subject of a [`Problem`]. The code of its kind and its reporter follow.
const PROBLEM: &str = "problem ";

impl Database {
    /// Acquires or renews `subject` and stores its `facts`. Returns false if another process holds it.
    pub async fn hold(
        &self,
        subject: &str,
        holder: &str,
        facts: &str,
        duration: Duration,
    ) -> Result<bool, StoreError> {
        let [renew, insert] = [PROCESS_RENEW, PROCESS_INSERT].map(|file| {
            query(&Sql::own(self.dialect(), file))
                .set("subject", subject)
                .set("holder", holder)
                .set("facts", Bind::lossy(facts))
                .set("duration", micros(duration))
        });

        let unit = self.transact(Purpose::General, move |session| {
            async move {
                if renew.execute(session).await.map_err(with_migration_advice)? == 1 {
                    return Ok(true);
                }
                // Delete the expired leases, so that the INSERT fails only if another process holds a valid
                // one.
                query(&session.own(PROCESS_FORGET)).execute(session).await?;
                Ok(matches!(insert.insert_new(session).await?, Insertion::Inserted))
            }
            .boxed()
        });
        unit.await
    }

    /// Shows a problem for `duration`, in place of the last one of its kind from the same `reporter`.
    pub async fn report_problem(
        &self,
        reporter: &str,
        problem: &Problem,
        duration: Duration,
    ) -> Result<(), StoreError> {
        let subject = format!("{PROBLEM}{} {reporter}", problem.kind.code());
        let facts = format!("{}\n{}", problem.subject, problem.detail);
        self.hold(&subject, reporter, &facts, duration).await.map(drop)
    }

    /// Returns the problems that running processes report, one of each kind for each subject.
    pub async fn problems(&self) -> Result<Vec<Problem>, StoreError> {
        let read = |(subject, facts): (String, String)| {
            let (code, _) = subject.strip_prefix(PROBLEM)?.split_once(' ')?;
            let (subject, detail) = facts.split_once('\n')?;
            Some(Problem::new(ProblemKind::from_code(code)?, subject, detail))
        };
        let mut problems: Vec<Problem> = self.held().await?.into_iter().filter_map(read).collect();
        problems.sort();
        problems.dedup_by(|one, other| one.kind == other.kind && one.subject == other.subject);
        Ok(problems)
    }

    /// Returns the facts of the held subjects that match a pattern for LIKE.
    pub async fn find_held(&self, pattern: &str) -> Result<Vec<String>, StoreError> {
        let select = query(&Sql::own(self.dialect(), PROCESS_FIND)).set("pattern", pattern);
        self.list(select, |row: &Row| row.get("facts")).await
    }

    /// Returns every subject that is currently held, with its facts.
    pub async fn held(&self) -> Result<Vec<(String, String)>, StoreError> {
        let select = query(&Sql::own(self.dialect(), PROCESS_SELECT)).set("limit", SUBJECTS_MAX);
        self.list(select, |row: &Row| Ok((row.get("subject")?, row.get("facts")?))).await
    }
}

/// Returns the facts of the subjects that match a pattern for LIKE, from each `consign_process` that the account may read.
/// Each comes with whether it is from this session's own table.
pub(crate) async fn find_in_all_schemas(
    database: &Database,
    pattern: &str,
) -> Result<Vec<(String, bool)>, StoreError> {
    const TABLE: &str = "consign_process";
    let mut found = Vec::new();
    for copy in readable_copies(database, TABLE).await? {
        let names = Names::from([(TABLE, copy.name)]);
        let select = query(&Sql::new(database.dialect(), PROCESS_FIND, &names, &TableShape::default()));
        let decode = |row: &Row| Ok((row.get::<String>("facts")?, copy.is_visible));
        match database.list(select.set("pattern", pattern), decode).await {
            Err(error) if is_missing(&error) => {}
            rows => found.extend(rows?),
        }
    }
    Ok(found)
}
