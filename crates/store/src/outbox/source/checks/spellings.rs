//! How applications usually spell flags, statuses and the names of time columns.
//!
//! `consign init` and `consign doctor` use these lists to guess what the columns of a source table mean. A list
//! of words is one string, separated by spaces.

use crate::table::introspection::Column;

/// The usual statuses of pending rows, in lower case and without separators.
pub const PENDING_VALUES: &str =
    "new pending waiting ready created queued unsent unpublished unprocessed notsent notpublished";
/// The same for sent rows.
pub const SENT_VALUES: &str =
    "sent published processed dispatched delivered completed done succeeded success";
/// The spellings of false and true.
pub const TRUTHS: [(&str, &str); 5] = [("false", "true"), ("0", "1"), ("f", "t"), ("n", "y"), ("no", "yes")];

/// Reads a value as false or true; `None` if it is neither.
pub fn truth(value: &str) -> Option<bool> {
    let mut spellings = TRUTHS.into_iter().flat_map(|(no, yes)| [(no, false), (yes, true)]);
    spellings.find(|(word, _)| word.eq_ignore_ascii_case(value)).map(|(_, truth)| truth)
}

pub fn is_boolean(column: &Column) -> bool {
    matches!(&*column.declared.to_ascii_lowercase(), "boolean" | "bool" | "bit" | "bit(1)" | "tinyint(1)")
}

/// Returns whether the column is a version. Its values alone look like a sent flag, because optimistic locking raises
/// it from 0 to 1 when a poller marks the row.
pub fn is_version(column: &Column) -> bool {
    column.name.to_ascii_lowercase().ends_with("version")
}

/// What a column's name says about the time or the duration in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimePurpose {
    /// When consumers should get the message.
    Delivery,
    /// An expiry, a lease, a retry or the last change.
    Bookkeeping,
    Unknown,
}

impl TimePurpose {
    pub(super) fn of(name: &str) -> Self {
        const BOOKKEEPING: &str = "expir ttl valid purge retain retention keep clean delet archiv evict \
                                   lease lock claim reserved visibility invisible processing heartbeat \
                                   retry retries nexttry attempt backoff resend resubmi redeliver updat modif";
        const DELIVERY: &str = "deliver delay schedul due execut trigger fire remind sendat publishat";
        // These two words only happen to contain "lease" and "ttl".
        let name = name.to_ascii_lowercase().replace('_', "").replace("release", "").replace("settle", "");
        let has = |stems: &str| stems.split(' ').any(|stem| name.contains(stem));
        if has(BOOKKEEPING) {
            Self::Bookkeeping
        } else if has(DELIVERY) {
            Self::Delivery
        } else {
            Self::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiries_leases_and_retries_are_no_delivery_times() {
        for (purpose, names) in [
            (
                TimePurpose::Bookkeeping,
                "ExpiresAt lease_until LOCKED_UNTIL next_try next_delivery_attempt retry_delay",
            ),
            (TimePurpose::Delivery, "deliver_at delayUntil execute_time send_at"),
            (TimePurpose::Unknown, "release_at settle_time cancel_time"),
        ] {
            for name in names.split(' ') {
                assert_eq!(TimePurpose::of(name), purpose, "{name}");
            }
        }
    }
}
