//! Ages such as `90s`, `15m`, `2h`, `30d` or `4w`, and dates, as operators write them.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::{SignedDuration, Span, SpanRelativeTo};

/// A hundred years. A longer age is a typo, and databases cannot subtract it from a timestamp.
const AGE_MAX: Duration = Duration::from_hours(36_500 * 24);

/// Parses a whole number with a unit, up to a hundred years.
pub fn parse(text: &str) -> Result<Duration, String> {
    // `jiff` also accepts signs, fractions and units below a second, which `shown` could not print.
    let number = text.strip_suffix(['s', 'm', 'h', 'd', 'w']).unwrap_or_default();
    if number.is_empty() || !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("write a whole number and s, m, h, d or w, such as 2h or 30d".into());
    }

    let age = text.parse().and_then(|span: Span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let age = age.ok().map(SignedDuration::unsigned_abs);
    age.filter(|age| *age <= AGE_MAX).ok_or_else(|| "the maximum age is a hundred years".into())
}

/// Formats an age in its largest whole unit, in the syntax of [`parse`].
pub fn shown(age: Duration) -> String {
    let seconds = age.as_secs();
    let whole = |(length, _): &(u64, char)| seconds > 0 && seconds.is_multiple_of(*length);
    let (length, unit) = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter().find(whole).unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}

/// A time that an operator gave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Moment {
    /// An age, measured by the database's clock.
    Ago(Duration),
    /// A timestamp in the database's format, `YYYY-MM-DD HH:MM:SS.ffffff`.
    Date(String),
}

/// Parses an age, or a date with an optional time.
pub fn parse_moment(text: &str) -> Result<Moment, String> {
    if let Ok(age) = parse(text) {
        return Ok(Moment::Ago(age));
    }
    date(text).map(Moment::Date).ok_or_else(|| {
        "write an age such as 1h or 7d, or a date such as 2026-03-01 or \"2026-03-01 12:30:00\" in the time zone of the \
         store, without an offset"
            .to_owned()
    })
}

/// Pads a date and optional time to full width, because databases compare timestamps as text.
pub fn date(text: &str) -> Option<String> {
    let time = text.parse::<DateTime>().ok().filter(|time| time.year() > 0)?;
    let padded = format!("{} {:.6}", time.date(), time.time());
    // Refuse a text of which `jiff` has dropped or changed a part, such as an offset or second 60.
    padded.starts_with(&text.replace('T', " ")).then_some(padded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_is_a_whole_number_with_its_unit() {
        for (text, seconds) in [
            ("0s", 0),
            ("90s", 90),
            ("15m", 900),
            ("2h", 7_200),
            ("30d", 2_592_000),
            ("1w", 604_800),
            ("36500d", 3_153_600_000),
            ("3153600000s", 3_153_600_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
    }

    #[test]
    fn an_age_is_shown_as_it_can_be_written() {
        for text in ["0s", "90s", "15m", "2h", "30d", "25h"] {
            assert_eq!(shown(parse(text).unwrap()), text);
        }
        assert_eq!(shown(parse("48h").unwrap()), "2d");
    }

    #[test]
    fn malformed_and_excessive_ages_are_rejected() {
        for text in
            ["", "h", "2", "-2h", "+2h", "2.5h", "2 h", "2H", "2小时", "99999999999999999999d", "36501d"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
