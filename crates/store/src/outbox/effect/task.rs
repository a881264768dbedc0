//! Reads the rows that a client package keeps for a task in `consign_progress`, and writes a task's marker for an
//! operator. `clients/tasks/README.md` defines the *run row* and the *call row* of a business key.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog::has_own_table;
use crate::driver::database::Database;
use crate::driver::session::{Bind, Insertion, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::sql::{MARKER_INSERT, TASK_DELETE, TASK_SEARCH, TASK_SELECT};

const RUN_ROW: &str = ":runs";
const CALL_ROW: &str = ":runs:call";

/// What a package has stored about the runs of one business key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskRuns {
    /// `None` if the key has no run row.
    pub state: Option<RunState>,
    /// The key that every run has got. Data format 10 does not store it.
    pub idempotency_key: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// A run holds the key's lease.
    Running,
    Stopped,
}

/// The marker that a task's `finish` would have written.
#[derive(Clone, Debug)]
pub struct TaskMarker {
    pub consumer: String,
    pub key: String,
    /// The push's `webhook-id`.
    pub push_id: String,
}

impl Database {
    /// Reads the rows of a consumer's business key. A missing table counts as empty.
    pub async fn task_runs(&self, consumer: &str, key: &str) -> Result<TaskRuns, StoreError> {
        let consumer = consumer.to_owned();
        let key = key.to_owned();
        let reading = self.read(move |session| {
            async move {
                if !has_table(session).await? {
                    return Ok(TaskRuns::default());
                }
                let state = read_run(session, &consumer, &key, false).await?;
                let call = read_row(session, format!("{consumer}{CALL_ROW}"), &key, false).await?;
                Ok(TaskRuns { state, idempotency_key: call.map(|(state, _)| state) })
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the business key whose call row has this idempotency key.
    pub async fn search_task(
        &self,
        consumer: &str,
        idempotency_key: &str,
    ) -> Result<Option<String>, StoreError> {
        let name = format!("{consumer}{CALL_ROW}");
        let state = idempotency_key.to_owned();
        let reading = self.read(move |session| {
            async move {
                if !has_table(session).await? {
                    return Ok(None);
                }
                let select = query(&session.own(TASK_SEARCH)).set("consumer", &name).set("state", &state);
                let row = select.fetch_optional(session).await?;
                Ok(row.map(|row| row.get::<String>("aggregate")).transpose()?)
            }
            .boxed()
        });
        reading.await
    }
}

impl TaskMarker {
    /// Writes the marker under the lock of the run row, so that no run can begin meanwhile. That row also proves that the
    /// package keeps its markers in this database. The call row stays, so that the idempotency key still finds the event.
    pub(crate) async fn write(&self, session: &mut Session<'_>) -> Result<(), UnitError> {
        let Self { consumer, key, push_id } = self;
        let refuse = |why: &str| Err(StoreError::Data(format!("the task of {key} {why}")).into());
        match read_run(session, consumer, key, true).await? {
            Some(RunState::Stopped) => {}
            Some(RunState::Running) => return refuse("is running: try again when that run has ended"),
            None => return refuse("has just finished: requeue the event, which then counts as a duplicate"),
        }

        // Without a fingerprint, every later event with this key is a duplicate.
        let insert = query(&session.own_with_flags(MARKER_INSERT, [(Flag::EVENT_ID, true)]))
            .list("consumer", [format!("{consumer}:pushed")])
            .list("key", [key])
            .list("event_id", [push_id]);
        if !matches!(insert.insert_new(session).await?, Insertion::Inserted) {
            return refuse("already has a marker: requeue the event, or discard it");
        }

        let delete = query(&session.own(TASK_DELETE)).set("consumer", format!("{consumer}{RUN_ROW}"));
        delete.set("key", key).execute(session).await?;
        Ok(())
    }
}

async fn has_table(session: &mut Session<'_>) -> Result<bool, UnitError> {
    has_own_table(session, "consign_progress", "consumer_name").await
}

async fn read_run(
    session: &mut Session<'_>,
    consumer: &str,
    key: &str,
    locked: bool,
) -> Result<Option<RunState>, UnitError> {
    let row = read_row(session, format!("{consumer}{RUN_ROW}"), key, locked).await?;
    Ok(row.map(
        |(state, is_live)| {
            if is_live && state.starts_with("running:") { RunState::Running } else { RunState::Stopped }
        },
    ))
}

/// Returns a row's state, and whether its time is in the future.
async fn read_row(
    session: &mut Session<'_>,
    name: String,
    key: &str,
    locked: bool,
) -> Result<Option<(String, bool)>, UnitError> {
    let select = query(&session.own_with_flags(TASK_SELECT, [(Flag::LOCKED, locked)]));
    let select = select.set("consumer", name).set("key", Bind::lossy(key));
    let Some(row) = select.fetch_optional(session).await? else { return Ok(None) };
    Ok(Some((row.get("state")?, row.get::<i64>("is_live")? == 1)))
}
