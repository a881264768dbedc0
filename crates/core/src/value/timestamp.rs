//! Timestamps in messages and columns: RFC 3339, and the variants of it that common languages write.

use std::fmt;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};
use jiff::fmt::temporal::Pieces;

/// Civil times in UTC stand for instants here, because `jiff::Timestamp` ends before 9999-12-31, which
/// applications use for "never".
const YEAR_ZERO: DateTime = civil::datetime(0, 1, 1, 0, 0, 0, 0);
const UNIX_EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// An instant in the years 0000 to 9999 UTC, truncated to microseconds.
///
/// Displayed as `YYYY-MM-DD HH:MM:SS.ffffff`, which MySQL's `DATETIME(6)` stores unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp {
    /// Microseconds since 0000-01-01 00:00:00 UTC.
    micros: i64,
}

/// Why a text is not a timestamp. Each message completes a sentence such as "the value is …".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTimestamp {
    /// The text has another format, or names a date that does not exist, such as 30 February.
    #[error("text that is not a time of the form 2026-01-31T23:59:59.123456Z")]
    Malformed,
    /// The text is only a date.
    #[error("a date without a time of day")]
    NoTime,
    /// The text has no UTC offset, so the instant is ambiguous.
    #[error("a time without an offset")]
    NoOffset,
    /// The second is 60, which databases cannot store.
    #[error("a leap second")]
    LeapSecond,
    /// In UTC, the instant is before the year 0000 or after the year 9999.
    #[error("a time outside the years 0000 to 9999")]
    OutOfRange,
}

impl Timestamp {
    /// Parses RFC 3339 text and the variants that .NET, Java, PHP, Python, Go, JavaScript and databases write:
    ///
    /// - no seconds, or any number of fractional digits;
    /// - an offset without a colon or minutes, after a space, or written as `UTC`;
    /// - a time zone name in brackets after the offset (RFC 9557).
    ///
    /// Digits beyond microseconds are truncated, never rounded, so that duplicates written with seven and with
    /// nine digits are the same instant.
    pub fn parse(text: &str) -> Result<Self, InvalidTimestamp> {
        let (local, offset) = parse_local_and_offset(text)?;
        Self::at_offset(local, offset.ok_or(InvalidTimestamp::NoOffset)?)
    }

    /// Parses the text of a database column, which is in UTC unless it has an offset. Returns `None` if the text
    /// is not a timestamp.
    pub fn parse_stored(text: &str) -> Option<Self> {
        let (local, offset) = parse_local_and_offset(text).ok()?;
        let names_zone = text.ends_with(']');
        Self::at_offset(local, offset.or((!names_zone).then_some(SignedDuration::ZERO))?).ok()
    }

    /// Returns the time since 1970-01-01 UTC, or `None` for an earlier instant.
    pub fn since_unix_epoch(self) -> Option<Duration> {
        self.utc().duration_since(UNIX_EPOCH).try_into().ok()
    }

    /// Whether a column with `digits` fractional digits stores this instant without rounding.
    pub fn fits(self, digits: u32) -> bool {
        self.cut(digits) == self
    }

    /// Truncates this instant to `digits` fractional digits.
    #[must_use]
    pub const fn cut(self, digits: u32) -> Self {
        Self { micros: self.micros - self.micros % 10_i64.pow(6_u32.saturating_sub(digits)) }
    }

    /// Returns the last microsecond of this instant's second.
    #[must_use]
    pub const fn end_of_second(self) -> Self {
        Self { micros: self.cut(0).micros + 999_999 }
    }

    fn at_offset(local: DateTime, offset: SignedDuration) -> Result<Self, InvalidTimestamp> {
        let utc = local.checked_sub(offset).ok().filter(|utc| *utc >= YEAR_ZERO);
        let micros = utc.and_then(|utc| utc.duration_since(YEAR_ZERO).as_micros().try_into().ok());
        Ok(Self { micros: micros.ok_or(InvalidTimestamp::OutOfRange)? })
    }

    pub(crate) fn utc(self) -> DateTime {
        YEAR_ZERO + SignedDuration::from_micros(self.micros)
    }
}

fn parse_local_and_offset(text: &str) -> Result<(DateTime, Option<SignedDuration>), InvalidTimestamp> {
    let text = rewrite_variants(text);
    let pieces = Pieces::parse(&text).map_err(|_| InvalidTimestamp::Malformed)?;
    let time = pieces.time().ok_or(InvalidTimestamp::NoTime)?;
    let offset = pieces.to_numeric_offset().map(|offset| SignedDuration::from_secs(offset.seconds().into()));

    // `jiff` also accepts other forms of ISO 8601, such as `20260131T23`, and offsets of more than a day.
    if text.get(13..14) != Some(":") || offset.is_some_and(|offset| offset.as_hours().abs() >= 24) {
        return Err(InvalidTimestamp::Malformed);
    }
    // `jiff` reads second 60 as 59, which would make two instants equal.
    if text.get(16..19) == Some(":60") {
        return Err(InvalidTimestamp::LeapSecond);
    }
    Ok((pieces.date().to_datetime(time), offset))
}

/// Rewrites the variants that `jiff` rejects: zone names such as Java's `[GMT+08:00]`, an offset that is a word or
/// follows a space, and more than nine fractional digits.
fn rewrite_variants(text: &str) -> String {
    let text = text.strip_suffix(']').and_then(|named| named.split_once('[')).map_or(text, |(time, _)| time);
    let mut text = match text.strip_suffix("UTC").or(text.strip_suffix("GMT")) {
        Some(local) => format!("{local}Z"),
        None => text.to_owned(),
    };

    if let Some(space) = text.rfind(' ').filter(|space| text[space + 1..].starts_with(['+', '-', 'Z', 'z'])) {
        text.remove(space);
    }
    if let Some(start) = text.find(['.', ',']).map(|separator| separator + 1) {
        let digits = text[start..].bytes().take_while(u8::is_ascii_digit).count();
        text.drain(start + digits.min(6)..start + digits);
    }
    text
}

impl fmt::Display for Timestamp {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let utc = self.utc();
        write!(formatter, "{} {:.6}", utc.date(), utc.time())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_since_the_unix_epoch_is_none_before_1970() {
        let since = |text: &str| Timestamp::parse(text).unwrap().since_unix_epoch();

        assert_eq!(since("2024-02-29T12:34:56.789012Z"), Some(Duration::from_micros(1_709_210_096_789_012)));
        assert_eq!(since("1970-01-01T00:00:00Z"), Some(Duration::ZERO));
        assert_eq!(since("1969-12-31T23:59:59.999999Z"), None);
    }

    #[test]
    fn one_instant_has_one_text_whatever_writes_it() {
        for (text, instant) in [
            ("2026-01-31T23:59:59Z", "2026-01-31 23:59:59.000000"),
            ("2026-01-31T23:59:59.5Z", "2026-01-31 23:59:59.500000"),
            ("2026-02-01t08:59:59.123456+09:00", "2026-01-31 23:59:59.123456"),
            ("2026-01-31 20:29:59.1234560000-03:30", "2026-01-31 23:59:59.123456"),
            ("2026-01-31T23:59:59.1234567Z", "2026-01-31 23:59:59.123456"),
            ("2026-01-31T23:59:59.999999999Z", "2026-01-31 23:59:59.999999"),
            ("1969-12-31T23:59:59.1234569Z", "1969-12-31 23:59:59.123456"),
            ("2026-02-01T08:59:59+0900", "2026-01-31 23:59:59.000000"),
            ("2026-02-01 08:59:59.5+09", "2026-01-31 23:59:59.500000"),
            ("2026-02-01 08:59:59 +0900", "2026-01-31 23:59:59.000000"),
            ("2026-01-31 23:59:59 UTC", "2026-01-31 23:59:59.000000"),
            ("2026-01-31T23:59:59,5Z", "2026-01-31 23:59:59.500000"),
            ("2026-01-31T23:59Z", "2026-01-31 23:59:00.000000"),
            ("2026-02-01T08:59+09:00", "2026-01-31 23:59:00.000000"),
            ("2026-02-01T00:59:59.123+01:00[Europe/Paris]", "2026-01-31 23:59:59.123000"),
            ("2026-02-01T07:59:59+08:00[GMT+08:00]", "2026-01-31 23:59:59.000000"),
            ("1890-01-01T00:09:21+00:09:21", "1890-01-01 00:00:00.000000"),
            ("2026-01-31T23:59:59-00:00", "2026-01-31 23:59:59.000000"),
            ("2026-01-31T23:59:59+23:59", "2026-01-31 00:00:59.000000"),
            ("2026-01-31T00:00:00-23:59", "2026-01-31 23:59:00.000000"),
            ("2024-02-29T00:00:00z", "2024-02-29 00:00:00.000000"),
            ("2000-02-29T12:00:00Z", "2000-02-29 12:00:00.000000"),
            ("1970-01-01T00:00:00.000001Z", "1970-01-01 00:00:00.000001"),
            ("1969-12-31T23:59:59.999999Z", "1969-12-31 23:59:59.999999"),
            ("0000-01-01T00:00:00Z", "0000-01-01 00:00:00.000000"),
            ("0000-12-31T23:59:59Z", "0000-12-31 23:59:59.000000"),
            ("9999-12-31T23:59:59.999999Z", "9999-12-31 23:59:59.999999"),
        ] {
            assert_eq!(
                Timestamp::parse(text).map(|instant| instant.to_string()).as_deref(),
                Ok(instant),
                "{text}"
            );
        }
    }

    #[test]
    fn what_is_not_exactly_an_instant_is_refused() {
        use InvalidTimestamp::{LeapSecond, Malformed, NoOffset, NoTime, OutOfRange};
        for (text, problem) in [
            ("", Malformed),
            ("2026-01-31", NoTime),
            ("2026-02-29", Malformed),
            ("2026-01-31Z", Malformed),
            ("20260131T235959Z", Malformed),
            ("2026-01-31T23Z", Malformed),
            ("2026-01-31T23:59:59.1234567.8Z", Malformed),
            ("2026-01-31T23:59", NoOffset),
            ("2026-01-31T23:59.5Z", Malformed),
            ("2026-01-31T23:59:59[Europe/Paris]", NoOffset),
            ("2026-01-31T23:59:59Z]", Malformed),
            ("2026-01-31T23:59:59", NoOffset),
            ("2026-01-31T23:59:59.5", NoOffset),
            ("2026-01-31T23:59:59.Z", Malformed),
            ("2026-01-31T23:59:59+900", Malformed),
            ("2026-01-31T23:59:59+2400", Malformed),
            ("2026-01-31T23:59:59+01:00:00:00", Malformed),
            ("2026-01-31T23:59:59+", Malformed),
            ("2026-01-31T23:59:59+１", Malformed),
            ("2026-01-31T23:59:59 CET", Malformed),
            ("2026-01-31T23:59:59+9:00", Malformed),
            ("2026-01-31T23:59:59+24:00", Malformed),
            ("2026-01-31T23:59:59+00:60", Malformed),
            ("2026-01-31T23:59:59Z ", Malformed),
            (" 2026-01-31T23:59:59Z", Malformed),
            ("+026-01-31T23:59:59Z", Malformed),
            ("2026-02-29T00:00:00Z", Malformed),
            ("1900-02-29T00:00:00Z", Malformed),
            ("2026-04-31T00:00:00Z", Malformed),
            ("2026-00-01T00:00:00Z", Malformed),
            ("2026-13-01T00:00:00Z", Malformed),
            ("2026-01-00T00:00:00Z", Malformed),
            ("2026-01-01T24:00:00Z", Malformed),
            ("2026-01-01T00:60:00Z", Malformed),
            ("2026-06-30T23:59:61Z", Malformed),
            ("2016-12-31T23:59:60Z", LeapSecond),
            ("0000-01-01T00:00:00+00:01", OutOfRange),
            ("9999-12-31T23:59:59-00:01", OutOfRange),
            ("２026-01-31T23:59:59Z", Malformed),
            ("2026-01-31T23:59:5９Z", Malformed),
        ] {
            assert_eq!(Timestamp::parse(text), Err(problem), "{text}");
        }
    }

    #[test]
    fn every_year_begins_where_the_one_before_it_ends() {
        for year in 0..10_000 {
            let first = Timestamp::parse(&format!("{year:04}-01-01T00:00:00Z")).unwrap();
            let last = Timestamp::parse(&format!("{year:04}-12-31T23:59:59Z")).unwrap();

            assert_eq!(first.to_string(), format!("{year:04}-01-01 00:00:00.000000"));
            assert_eq!(last.to_string(), format!("{year:04}-12-31 23:59:59.000000"));
        }
    }

    #[test]
    fn columns_of_any_precision_give_the_instant_back() {
        let instant = Timestamp::parse("2026-01-31T23:59:59.5Z").unwrap();

        for stored in [
            "2026-01-31 23:59:59.5",
            "2026-01-31 23:59:59.500",
            "2026-01-31 23:59:59.500000",
            "2026-01-31T23:59:59.500Z",
            "2026-02-01 08:59:59.5+09:00",
        ] {
            assert_eq!(Timestamp::parse_stored(stored), Some(instant), "{stored}");
        }
        assert_eq!(Timestamp::parse_stored("2026-01-31"), None);
        assert_eq!(Timestamp::parse_stored("2026-01-31 23:59:59[Europe/Paris]"), None);
        assert_eq!(Timestamp::parse_stored("0000-00-00 00:00:00"), None);
    }

    #[test]
    fn an_instant_fits_a_column_that_keeps_all_its_digits_and_is_cut_for_others() {
        let fits = |text: &str, digits| Timestamp::parse(text).unwrap().fits(digits);
        let cut = |digits| Timestamp::parse("1969-12-31T23:59:59.987654Z").unwrap().cut(digits).to_string();

        assert!(fits("2026-01-31T23:59:59Z", 0));
        assert!(!fits("2026-01-31T23:59:59.5Z", 0));
        assert!(fits("2026-01-31T23:59:59.123Z", 3));
        assert!(!fits("2026-01-31T23:59:59.1234Z", 3));
        assert!(fits("2026-01-31T23:59:59.123456Z", 6) && fits("2026-01-31T23:59:59.123456Z", 9));
        assert_eq!(cut(0), "1969-12-31 23:59:59.000000");
        assert_eq!(cut(3), "1969-12-31 23:59:59.987000");
        assert_eq!(cut(6), "1969-12-31 23:59:59.987654");
    }
}
