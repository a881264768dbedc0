//! Explains the rows of a source table that no relay publishes, for `consign trace`.

use std::time::Duration;

use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_core::source::RowKey;

use super::state::Intake;
use crate::operators::trace::TracedEvent;

/// Returns whether relays ignore this row, because it exists but does not match the config's `pending`. Use it for a
/// table whose sent rows are deleted. A row with a *receipt* does not count: it was sent, and will be deleted later.
pub async fn has_ignored_row(source: &Intake, id: &str) -> Result<bool, StoreError> {
    Ok(!source.table.is_append_only()
        && source.read_event(id).await?.is_some()
        && !source.is_waiting(id).await?
        && !source.has_receipt(&*source.layout().await?, id).await?)
}

impl Intake {
    /// Adds the reason to the trace of a row whose event type cannot be read. `in_view` is the trace from the
    /// *view*, which presents the source table as an ordinary outbox; see `kept.rs`. For such a row, the view
    /// returns an empty type or fails, so this reads the row again as the relay does.
    pub(super) async fn explain_unreadable_row(
        &self,
        id: &str,
        in_view: Result<Option<TracedEvent>, StoreError>,
    ) -> Result<Option<TracedEvent>, StoreError> {
        let may_be_unreadable = match &in_view {
            Ok(traced) => traced.iter().flat_map(|it| &it.event).any(|event| event.event_type.is_empty()),
            Err(error) => matches!(error, StoreError::Data(_)),
        };
        if !may_be_unreadable {
            return in_view;
        }

        let Some(event @ Err(_)) = self.read_event(id).await? else { return in_view };
        if let Ok(Some(traced)) = in_view {
            return Ok(Some(TracedEvent { event, ..traced }));
        }

        Ok(Some(TracedEvent {
            event_id: id.into(),
            event,
            status: if self.is_waiting(id).await? { "NEW" } else { "not pending" }.into(),
            attempts: 0,
            created_at: None,
            available_at: None,
            locked_until: None,
            sent_at: None,
            last_error: None,
            age: Duration::ZERO,
        }))
    }

    /// Reads a row as the relay does, whatever its state. The inner error says why the row is not a valid event.
    async fn read_event(&self, id: &str) -> Result<Option<Result<Event, String>>, StoreError> {
        let rows = self.read_rows(&self.layout().await?, vec![RowKey::of(id)]).await?;
        Ok(rows.into_iter().find(|row| *row.key.id == *id).map(|row| row.event))
    }
}
