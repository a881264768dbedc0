//! The part of a claim's request that limits the rows of HTTP destinations.
//!
//! The rows of one event type form two *lanes*: those without an attempt, and the retries. The relay gives each lane a
//! *quota*, the number of rows that it can soon start (`relay/http/claims.rs`). A store uses the quotas in two ways:
//!
//! - Its query leaves out the lanes in [`Quotas::except`], which are known to have rows and no quota.
//! - It claims a row only if a [`QuotaCheck`] admits it. It reports the lanes of the other rows, and does not write them.
//!
//! The relay releases any row beyond its quota, so a store that cannot do both is only slower.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::Event;
use crate::push_types::TypeSelection;
use crate::route::{DestinationName, RouteTable};

/// A row's lane as a table shows it. `@lane_of` in `claim_macros.sql` builds the same text: `f` for a first call or `r`
/// for a retry, the row's own destination if it has one, a slash, and the event type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lane(String);

impl Lane {
    /// Returns the lane of rows with these columns.
    pub fn new(destination: Option<&str>, event_type: &str, is_retry: bool) -> Self {
        let kind = if is_retry { 'r' } else { 'f' };
        Self(format!("{kind}{}/{event_type}", destination.unwrap_or_default()))
    }

    /// Returns the lane of an event's row.
    pub fn of(event: &Event, is_retry: bool) -> Self {
        Self::new(event.destination.as_deref(), &event.event_type, is_retry)
    }

    /// Returns the entry of [`Quotas::except`] that stands for the suspected poison messages of all lanes.
    pub(crate) fn of_suspects() -> Self {
        Self("suspect".into())
    }

    /// Reads a query's result. Returns `None` for a malformed row, which no quota limits.
    pub fn from_stored(text: Option<Vec<u8>>) -> Option<Self> {
        String::from_utf8(text?).ok().filter(|text| text.starts_with(['f', 'r'])).map(Self)
    }

    /// Returns the text for a query.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    pub(crate) fn is_retry(&self) -> bool {
        self.0.starts_with('r')
    }

    /// Returns the row's own destination and its event type.
    pub(crate) fn columns(&self) -> (Option<&str>, &str) {
        let (destination, event_type) = self.0[1..].split_once('/').unwrap_or_default();
        (Some(destination).filter(|name| !name.is_empty()), event_type)
    }
}

/// The rows that a claim may take for one destination.
#[derive(Debug, Default)]
pub(crate) struct DestinationQuota {
    /// The limit for all lanes together.
    pub(crate) total: usize,
    /// The quotas of each known event type: first calls, then retries.
    pub(crate) types: BTreeMap<Arc<str>, [usize; 2]>,
    /// The quota of each other lane.
    pub(crate) unknown: usize,
}

/// The rows that a claim may take for HTTP destinations.
#[derive(Debug, Default)]
pub struct Quotas {
    pub(crate) routes: Arc<RouteTable>,
    /// The rows of other destinations have no quota.
    pub(crate) destinations: BTreeMap<DestinationName, DestinationQuota>,
    /// The lanes to leave out, sorted.
    pub except: Vec<Lane>,
    /// If this is not empty, the claim reads only these lanes, and their newest rows first.
    pub newest: Vec<Lane>,
    /// Whether some lane is known to have more rows than its quota.
    pub has_backlog: bool,
    /// In ordered mode, the most rows of one aggregate.
    pub chain_rows: usize,
}

/// A number of first attempts that is within all quotas, however they are spread over the lanes.
#[derive(Debug, PartialEq, Eq)]
pub struct UncheckedRows {
    /// The most rows.
    pub rows: usize,
    /// The lanes for which that holds; `None` for all.
    pub only: Option<Vec<Lane>>,
}

impl Quotas {
    /// Returns whether the query may leave out due rows.
    pub const fn is_filtered(&self) -> bool {
        !self.except.is_empty() || !self.newest.is_empty()
    }

    /// Returns whether the claim must leave out suspected poison messages, because the relay is already calling one.
    pub fn leaves_suspects(&self) -> bool {
        self.except.binary_search(&Lane::of_suspects()).is_ok()
    }

    /// Stands in for the store's query if the table is in memory: returns whether it reads this lane.
    pub fn reads(&self, lane: &Lane) -> bool {
        if self.newest.is_empty() {
            self.except.binary_search(lane).is_err()
        } else {
            self.newest.contains(lane)
        }
    }

    /// Returns the first attempts that a claim may take without a [`QuotaCheck`].
    pub fn unchecked(&self) -> UncheckedRows {
        let mut rows = usize::MAX;
        let mut rows_of_unknown_type = usize::MAX;
        let mut lanes = Vec::new();
        for (name, quota) in &self.destinations {
            let takes_all = *self.routes.selection(name) == TypeSelection::All;
            rows = rows.min(quota.total);
            rows_of_unknown_type = rows_of_unknown_type.min(if takes_all { quota.unknown } else { 0 });
            for (event_type, &[first_calls, _]) in &quota.types {
                if first_calls == 0 {
                    rows_of_unknown_type = 0;
                    continue;
                }
                rows = rows.min(first_calls);
                let is_routed = self.routes.destination_of(None, event_type) == Some(name);
                lanes.push(Lane::new(Some(name.as_str()), event_type, false));
                lanes.extend(is_routed.then(|| Lane::new(None, event_type, false)));
            }
        }

        match rows_of_unknown_type {
            0 => UncheckedRows { rows, only: Some(lanes) },
            unknown => UncheckedRows { rows: rows.min(unknown), only: None },
        }
    }

    /// Returns whether a quota limits this lane, because it belongs to an HTTP destination.
    pub fn limits(&self, lane: &Lane) -> bool {
        self.destination_of(lane).is_some()
    }

    pub(crate) fn destination_of(&self, lane: &Lane) -> Option<(&DestinationName, &DestinationQuota)> {
        let (destination, event_type) = lane.columns();
        self.destinations.get_key_value(self.routes.destination_of(destination, event_type)?)
    }
}

/// Counts the rows of one claim against its quotas.
#[derive(Debug)]
pub struct QuotaCheck<'q> {
    quotas: Option<&'q Quotas>,
    /// The rows by which a quota above zero may be exceeded.
    slack: usize,
    totals: BTreeMap<&'q DestinationName, usize>,
    rows: BTreeMap<Lane, usize>,
    left: BTreeSet<Lane>,
}

impl<'q> QuotaCheck<'q> {
    /// Without quotas, every row is admitted.
    pub const fn new(quotas: Option<&'q Quotas>) -> Self {
        Self { quotas, slack: 0, totals: BTreeMap::new(), rows: BTreeMap::new(), left: BTreeSet::new() }
    }

    /// Admits some further rows, for a store that may fail to lock a row, and checks again afterwards.
    #[must_use]
    pub fn with_slack(self, slack: usize) -> Self {
        Self { slack, ..self }
    }

    /// Returns whether the claim may take one more row of this lane, and counts the row if so.
    pub fn admits(&mut self, lane: Option<&Lane>) -> bool {
        let Some((quotas, lane)) = self.quotas.zip(lane) else { return true };
        let Some((name, quota)) = quotas.destination_of(lane) else { return true };
        let (_, event_type) = lane.columns();
        let of_unknown_type = if quotas.routes.selection(name).takes(event_type) { quota.unknown } else { 0 };
        let of_type = quota.types.get(event_type).map(|rows| rows[usize::from(lane.is_retry())]);
        let rows_max = of_type.unwrap_or(of_unknown_type).min(quota.total);

        let total = self.totals.entry(name).or_default();
        let rows = self.rows.entry(lane.clone()).or_default();
        let is_admitted = rows_max > 0 && *rows < rows_max + self.slack && *total < quota.total + self.slack;
        if is_admitted {
            *rows += 1;
            *total += 1;
        } else {
            self.left.insert(lane.clone());
        }
        is_admitted
    }

    /// Returns the lanes of the rows that were not admitted, for [`Claimed::left`](crate::ports::Claimed::left).
    pub fn into_left(self) -> BTreeSet<Lane> {
        self.left
    }
}
