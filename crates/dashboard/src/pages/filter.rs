//! The filter of the lists of events and dead letters: its query parameters and its form.

use consign_config::OutboxConfig;
use consign_operations::age::{Moment, parse_moment};
use consign_store::criteria::Criteria;
use consign_store::destination::DestinationFilter;
use hyper::StatusCode;

use super::visit::{Failure, Visit};

const FIELDS: [&str; 5] = ["type", "destination", "error", "from", "to"];
/// Maximum length of a filter value or a search, in characters. It is that of a stored error.
pub const LENGTH_MAX: usize = 1024;

/// Returns the filter's parameters that the request sets, for links and hidden form fields.
pub fn fields<'v>(visit: &'v Visit<'_>) -> Vec<(&'static str, &'v str)> {
    FIELDS.into_iter().filter_map(|name| Some((name, visit.field(name)?))).collect()
}

/// Reads the filter from the request. The clock of the database of `outbox` turns ages into times.
pub async fn criteria(
    visit: &Visit<'_>,
    outbox: Option<&OutboxConfig>,
    status: &'static str,
) -> Result<Criteria, Failure> {
    let mut criteria = Criteria::new(status);
    criteria.event_type = value(visit, "type")?.map(str::to_owned);
    criteria.error = value(visit, "error")?.map(str::to_owned);
    criteria.destination =
        value(visit, "destination")?.map(|name| DestinationFilter::new(name, &visit.config.routes));
    for (name, time) in [("from", &mut criteria.from), ("to", &mut criteria.to)] {
        let Some(text) = value(visit, name)? else { continue };
        let moment = parse_moment(text.trim()).map_err(|form| {
            let chinese = format!("{name} 不是有效的时间：请写 1h、7d 或 2026-03-01 12:30（数据库时区）。");
            visit.failure(StatusCode::BAD_REQUEST, &format!("\"{name}\" is not a time: {form}."), &chinese)
        })?;
        *time = Some(match moment {
            Moment::Date(date) => date,
            Moment::Ago(age) => {
                let clock = outbox.map_or_else(|| visit.outbox(), Ok)?;
                visit.store(outbox).await?.outbox(clock)?.moment(age).await?
            }
        });
    }
    Ok(criteria)
}

/// Returns a parameter, or fails if it is too long or has a NUL, which PostgreSQL cannot compare.
pub fn value<'v>(visit: &'v Visit<'_>, name: &'static str) -> Result<Option<&'v str>, Failure> {
    match visit.field(name) {
        Some(text) if text.contains('\0') || text.chars().count() > LENGTH_MAX => Err(visit.failure(
            StatusCode::BAD_REQUEST,
            &format!("A filter or search can have at most {LENGTH_MAX} characters, and no NUL character."),
            &format!("筛选或搜索条件最多 {LENGTH_MAX} 个字符，且不能包含 NUL 字符。"),
        )),
        text => Ok(text),
    }
}
