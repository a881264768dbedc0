//! Chooses the size of a fetch from the client's statistics.
//!
//! librdkafka has one fetch in flight for each broker, so a small size limits the rate over a slow network. But it
//! decompresses a whole response at once, so a large size needs gigabytes for records that compress 2,000 to 1. A
//! consumer therefore starts small, and grows once it has seen how its records compress.
//!
//! A client's size is fixed, so each change costs a new client and a rebalance. The size grows only if a backlog makes
//! that worthwhile, and never beyond what the highest compression ratio so far allows. Both rules keep changes rare.

use std::time::Duration;

use rdkafka::Statistics;

pub(super) const INITIAL_BYTES: usize = 16 << 10;
const BYTES_MAX: usize = 1 << 20;
/// The memory that one decompressed response should take.
const RESPONSE_MEMORY_BYTES: u64 = 32 << 20;
/// An estimate of a record's memory besides its key and value: its headers, and librdkafka's own structure.
const RECORD_OVERHEAD_BYTES: u64 = 512;
/// Less traffic says nothing about the ratio, because heartbeats and metadata count as received bytes too.
const EVIDENCE_BYTES_MIN: u64 = 32 << 10;
/// The size changes by at least this factor.
const STEP_MIN: usize = 4;
/// The size grows only for a backlog that would last this long at the current rate.
const BACKLOG_MIN: Duration = Duration::from_secs(5);
/// If more than this waits in the client's queue, the handlers limit the rate, and not the fetches.
const QUEUED_BYTES_MAX: u64 = 1 << 20;

/// The counters of one client at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FetchSample {
    /// The time of the sample, on librdkafka's monotonic clock.
    micros: u64,
    received_bytes: u64,
    records: u64,
    /// The keys and values, decompressed.
    record_bytes: u64,
    /// The records of the assigned partitions that are not fetched yet.
    unfetched: u64,
    queued_bytes: u64,
}

impl FetchSample {
    pub(super) fn of(statistics: &Statistics) -> Self {
        let count = |number: i64| u64::try_from(number).unwrap_or_default();
        let partitions = statistics.topics.values().flat_map(|topic| topic.partitions.values());
        // A negative offset is not known yet.
        let fetching = partitions.filter(|partition| partition.desired && partition.next_offset >= 0);
        Self {
            micros: count(statistics.ts),
            received_bytes: count(statistics.rx_bytes),
            records: count(statistics.rxmsgs),
            record_bytes: count(statistics.rxmsg_bytes),
            unfetched: fetching.clone().map(|it| count(it.ls_offset - it.next_offset)).sum(),
            // The partitions share one queue, and each reports all of it.
            queued_bytes: fetching.map(|partition| partition.fetchq_size).max().unwrap_or_default(),
        }
    }
}

/// The fetch size of a source's next client.
#[derive(Debug)]
pub(super) struct FetchSize {
    bytes: usize,
    /// The largest size that the records so far allow. `None` if the size is fixed.
    ceiling: Option<usize>,
}

impl FetchSize {
    pub(super) fn new(bytes: usize, adapts: bool) -> Self {
        Self { bytes, ceiling: (adapts && bytes == INITIAL_BYTES).then_some(BYTES_MAX) }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) const fn adapts(&self) -> bool {
        self.ceiling.is_some()
    }

    /// Takes two successive samples of one client. Returns true if the size has changed.
    pub(super) fn adapt(&mut self, before: &FetchSample, now: &FetchSample) -> bool {
        let Some(ceiling) = &mut self.ceiling else { return false };
        let received = now.received_bytes.saturating_sub(before.received_bytes);
        let records = now.records.saturating_sub(before.records);
        if received < EVIDENCE_BYTES_MIN || records == 0 {
            return false;
        }
        // Lower the ceiling to the fetch size whose records would take `RESPONSE_MEMORY_BYTES` after decompression.
        let memory = now.record_bytes.saturating_sub(before.record_bytes) + records * RECORD_OVERHEAD_BYTES;
        let expansion_ratio = memory.div_ceil(received);
        let safe_fetch_bytes = usize::try_from(RESPONSE_MEMORY_BYTES / expansion_ratio).unwrap_or(BYTES_MAX);
        *ceiling = safe_fetch_bytes.clamp(INITIAL_BYTES, *ceiling);

        let elapsed = u128::from(now.micros.saturating_sub(before.micros));
        let backlog_micros = u128::from(now.unfetched) * elapsed / u128::from(records);
        // The rate is valid only if the client had records to fetch, and room for them, during the whole interval.
        let waits_for_fetches =
            |sample: &FetchSample| sample.unfetched > 0 && sample.queued_bytes < QUEUED_BYTES_MAX;
        let fetches_limit_rate =
            waits_for_fetches(before) && waits_for_fetches(now) && backlog_micros >= BACKLOG_MIN.as_micros();
        let must_shrink = *ceiling * STEP_MIN <= self.bytes;
        let changes = must_shrink || (fetches_limit_rate && *ceiling >= self.bytes * STEP_MIN);
        if changes {
            self.bytes = *ceiling;
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKLOG: FetchSample = FetchSample {
        micros: 0,
        received_bytes: 0,
        records: 0,
        record_bytes: 0,
        unfetched: 20_000,
        queued_bytes: 0,
    };

    /// Returns the sample one second after [`BACKLOG`], with 1,000 records of 1,000 stored bytes.
    fn fetched(ratio: u64) -> FetchSample {
        FetchSample {
            micros: 1_000_000,
            received_bytes: 1_000_000,
            records: 1_000,
            record_bytes: ratio * 1_000_000,
            ..BACKLOG
        }
    }

    #[test]
    fn the_size_grows_only_if_it_limits_a_long_backlog_and_as_far_as_the_ratio_allows() {
        for (before, now, expected) in [
            (BACKLOG, fetched(1), BYTES_MAX),
            (BACKLOG, fetched(127), 256 << 10),
            (BACKLOG, fetched(2_000), INITIAL_BYTES),
            (BACKLOG, FetchSample { unfetched: 4_000, ..fetched(1) }, INITIAL_BYTES),
            (BACKLOG, FetchSample { queued_bytes: 4 << 20, ..fetched(1) }, INITIAL_BYTES),
            (
                BACKLOG,
                FetchSample { received_bytes: 20_000, record_bytes: 20_000, ..fetched(1) },
                INITIAL_BYTES,
            ),
            (FetchSample::default(), fetched(1), INITIAL_BYTES),
        ] {
            let mut size = FetchSize::new(INITIAL_BYTES, true);

            let changed = size.adapt(&before, &now);

            assert_eq!((size.bytes(), changed), (expected, expected != INITIAL_BYTES), "{now:?}");
        }
    }

    #[test]
    fn a_higher_ratio_shrinks_the_size_for_good() {
        let mut size = FetchSize::new(INITIAL_BYTES, true);

        let sizes = [1, 50, 511, 1].map(|ratio| {
            size.adapt(&BACKLOG, &fetched(ratio));
            size.bytes()
        });

        assert_eq!(sizes, [BYTES_MAX, BYTES_MAX, 64 << 10, 64 << 10]);
    }

    #[test]
    fn a_configured_size_is_fixed() {
        for mut size in [FetchSize::new(INITIAL_BYTES, false), FetchSize::new(4 << 10, true)] {
            assert!(!size.adapt(&BACKLOG, &fetched(1)));
        }
    }
}
