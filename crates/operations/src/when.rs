//! The value of every flag and filter that takes a time. It accepts each time that consign prints.

use consign_core::ports::StoreError;
use consign_core::value::Timestamp;
use consign_store::mapping::OutboxMapping;
use consign_store::operators::local_time::local_time;
use consign_store::{Database, Outbox};

use crate::age::{Moment, parse_moment};

/// One end of a period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum When {
    /// An age, or a time in the database's zone.
    Local(Moment),
    /// A time that was written with its zone.
    Zoned(Timestamp),
}

impl When {
    /// Parses the start of a period.
    pub fn parse_start(text: &str) -> Result<Self, &'static str> {
        let zoned = Timestamp::parse(text).ok().map(Self::Zoned);
        zoned.or_else(|| parse_moment(text).ok().map(Self::Local)).ok_or(
            "write an age such as 1h or 7d, or a time such as 2026-03-01T12:30:00Z or 2026-03-01T20:30:00+08:00; a \
             date or time without a zone is in the database's time zone",
        )
    }

    /// Parses the end of a period. A printed time has lost its fraction, so it stands for its whole second.
    pub fn parse_end(text: &str) -> Result<Self, &'static str> {
        Ok(match Self::parse_start(text)? {
            Self::Zoned(time) if !text.contains(['.', ',']) => Self::Zoned(time.end_of_second()),
            when => when,
        })
    }

    /// Returns the time as `database` writes it.
    pub async fn in_database(&self, database: &Database) -> Result<String, StoreError> {
        match self {
            // `moment` reads only the database's clock, so the outbox table need not exist.
            Self::Local(Moment::Ago(age)) => {
                Outbox::new(database.clone(), OutboxMapping::default(), "clock").moment(*age).await
            }
            Self::Local(Moment::Date(date)) => Ok(date.clone()),
            Self::Zoned(time) => local_time(database, *time).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_with_a_zone_stands_for_its_whole_second_unless_it_has_a_fraction() {
        let at =
            |seconds: &str| When::Zoned(Timestamp::parse(&format!("2026-03-01T12:30:{seconds}Z")).unwrap());

        for text in ["2026-03-01T12:30:07Z", "2026-03-01 12:30:07 UTC", "2026-03-01T20:30:07+08:00"] {
            assert_eq!(When::parse_start(text), Ok(at("07")), "{text}");
            assert_eq!(When::parse_end(text), Ok(at("07.999999")), "{text}");
        }
        assert_eq!(When::parse_end("2026-03-01T12:30:07.0Z"), Ok(at("07")));
    }
}
