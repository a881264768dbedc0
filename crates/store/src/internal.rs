//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.
//!
//! Re-export an item here if another of our crates needs it, but applications should not depend on it.

pub use crate::driver::database::{keep_handler_connection, with_own_permits};
pub use crate::driver::failure::is_missing;
pub use crate::driver::identity::{ServerIdentity, is_read_only};
pub use crate::driver::internal::*;
pub use crate::driver::server_pool::{LoginKey, Servers};
pub use crate::driver::version::outdated_servers;
pub use crate::inbox::content::content_findings;
pub use crate::inbox::cutoff::future_cutoff_findings;
pub use crate::inbox::names::{ParkedBacklog, parked_for_others, sample_markers};
pub use crate::inbox::purge::{find_old_marker, limit_purges, purge_markers_with_pauses, purge_scope_digest};
pub use crate::inbox::push_cutoff::PushCutoff;
pub use crate::inbox::skip::{ErrorFilter, Matches, Skipped, skip_parked};
pub use crate::inbox::trace::{KeyRecords, REPLACED, is_provisional, read_key};
pub use crate::inbox::unfilled::unfilled_column_findings;
pub use crate::inbox::{inbox_status, probe_markers};
pub use crate::operators::audit::{audit_subject, note_all};
pub use crate::operators::clock::{check_clocks, database_time};
pub use crate::operators::entry::{EntrySubject, VersionedEntry, read_entry_of_all_schemas};
pub use crate::operators::local_time::{LocalTimes, local_time};
pub use crate::operators::lookup::{FoundKey, KeyLookup};
pub use crate::operators::source::contradictions::{
    Contradiction, ContradictionKind, contradiction_findings, find_contradictions,
};
pub use crate::operators::source::pending::PendingSetting;
pub use crate::operators::source::recurring_source_findings;
pub use crate::operators::source::sequence::{exact_sequence, sequence_finding};
pub use crate::operators::source::spellings::{
    PENDING_VALUES, SENT_VALUES, TRUTHS, is_boolean, is_version, truth,
};
pub use crate::outbox::exclusive::{is_leader, reads_in_sequence, yield_leadership};
pub use crate::outbox::maintenance::decide::{skip_events, without_kept_rows};
pub use crate::outbox::maintenance::resend::{read_as_published, read_sequences};
pub use crate::outbox::maintenance::retention::{Expired, PurgePage, run_purge_step};
pub use crate::outbox::order_index::{exclusive_order_finding, has_order_index};
pub use crate::outbox::ordered::scheduled::{ScheduledBlocker, find_scheduled_blockers};
pub use crate::outbox::push::select_stored_pushes;
pub use crate::outbox::queries::relays::{RelayActivity, announce_relay, relay_activity};
pub use crate::outbox::queries::sent_index::{SentIndex, SentRow};
pub use crate::outbox::queries::status::{Totals, find_unreadable_rows, needs_correction, unsent_status};
pub use crate::outbox::relay::idle::{WatchedTable, quiet_since, record_activity, watch_idle_tables};
pub use crate::outbox::relay::recall::Recaller;
pub use crate::outbox::source::copy_facts::set_makes_calls;
pub use crate::outbox::source::filter::{RowFilter, row_filters};
pub use crate::outbox::source::latest::{LatestEvents, LatestRow, latest_events};
pub use crate::outbox::source::listing::source_statements;
pub use crate::outbox::source::state::count_due_rows;
pub use crate::outbox::source::survey::filtered_value_counts;
pub use crate::outbox::source::trace::has_ignored_row;
pub use crate::outbox::source::{foreign_marks, take_marking_failure, waiting_rows};
pub use crate::schema::with_exact_payload;
pub use crate::table::introspection::catalog::check_not_hidden;
pub use crate::table::search_path::{SchemaTable, SchemaTables};
