//! Ages such as `90s`, `15m`, `2h`, `30d` or `4w`, and dates, as operators write them.

use std::time::Duration;

/// A hundred years. A longer age is a typo, and databases cannot subtract it from a timestamp.
const AGE_MAX: Duration = Duration::from_hours(36_500 * 24);

/// Parses a whole number with a unit, up to a hundred years.
pub fn parse(text: &str) -> Result<Duration, String> {
    const FORM: &str = "write a whole number and s, m, h, d or w, such as 2h or 30d";
    let unit = text.chars().last().ok_or_else(|| FORM.to_owned())?;
    let seconds = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3_600,
        'd' => 86_400,
        'w' => 604_800,
        _ => return Err(FORM.into()),
    };
    let number = &text[..text.len() - 1];
    if number.is_empty() || !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(FORM.into());
    }
    let age =
        number.parse::<u64>().ok().and_then(|number| number.checked_mul(seconds)).map(Duration::from_secs);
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
    let (day, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let [year, month, date] = parse_three_numbers(day, '-', [4, 2, 2])?;
    if year == 0 || !(1..=12).contains(&month) || !(1..=days_in_month(year, month)).contains(&date) {
        return None;
    }
    let with_seconds = if time.len() == 5 { format!("{time}:00") } else { time.to_owned() };
    let (whole, fraction) = with_seconds.split_once('.').unwrap_or((&with_seconds, "0"));
    let [hour, minute, second] = parse_three_numbers(whole, ':', [2, 2, 2])?;
    if hour > 23 || minute > 59 || second > 59 || !(1..=6).contains(&fraction.len()) || !is_digits(fraction) {
        return None;
    }
    Some(format!("{day} {whole}.{fraction:0<6}"))
}

/// Parses three fixed-width numbers that are separated by `between`.
fn parse_three_numbers(text: &str, between: char, lengths: [usize; 3]) -> Option<[u32; 3]> {
    let mut parts = text.split(between);
    let mut numbers = [0; 3];
    for (number, length) in numbers.iter_mut().zip(lengths) {
        let part = parts.next().filter(|part| part.len() == length && is_digits(part))?;
        *number = part.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

const fn days_in_month(year: u32, month: u32) -> u32 {
    match month {
        2 if year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400)) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_is_a_whole_number_with_its_unit() {
        for (text, seconds) in
            [("0s", 0), ("90s", 90), ("15m", 900), ("2h", 7_200), ("30d", 2_592_000), ("1w", 604_800)]
        {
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
