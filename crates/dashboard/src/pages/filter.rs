//! The filter of the lists of events and dead letters: its query parameters and its form.

use std::collections::BTreeSet;

use consign_config::OutboxConfig;
use consign_core::route::DestinationName;
use consign_operations::waiting_pushes::{push_outboxes, select_pushes};
use consign_operations::when::When;
use consign_store::criteria::{Count, Criteria, EXAMINED_MAX, Position};
use consign_store::destination::DestinationFilter;
use hyper::StatusCode;
use maud::{Markup, html};

use super::parts::format_number;
use super::visit::{PageError, Visit};
use crate::real;

const FIELDS: [&str; 6] = ["type", "destination", "key", "error", "from", "to"];
/// Maximum length of a filter value or a search, in characters. It is that of a stored error.
pub const LENGTH_MAX: usize = 1024;

/// Returns the filter's parameters that the request sets, for links and hidden form fields.
pub fn active_fields<'v>(visit: &'v Visit<'_>) -> Vec<(&'static str, &'v str)> {
    FIELDS.into_iter().filter_map(|name| Some((name, visit.field(name)?))).collect()
}

/// Reads the filter from the request. The clock of the database of `outbox` turns ages into times.
pub async fn read_criteria(
    visit: &Visit<'_>,
    outbox: Option<&OutboxConfig>,
    status: &'static str,
) -> Result<Criteria, PageError> {
    let mut criteria = Criteria::new(status);
    criteria.event_type = read_name(visit, "type")?.map(str::to_owned);
    criteria.key = read_name(visit, "key")?.map(str::to_owned);
    criteria.error = read_parameter(visit, "error")?.map(str::to_owned);
    criteria.destination =
        read_name(visit, "destination")?.map(|name| DestinationFilter::new(name, &visit.config.routes));

    // In an outbox, the name of a consumer selects its pushes.
    if let Some(name) = read_name(visit, "destination")?
        && outbox.is_some()
        && !visit.config.destinations.contains_key(&DestinationName::new(name))
        && !push_outboxes(visit.config, name).is_empty()
    {
        select_pushes(visit.config, name, &mut criteria);
    }

    for (name, time) in [("from", &mut criteria.from), ("to", &mut criteria.to)] {
        let Some(text) = read_parameter(visit, name)? else { continue };
        let parse = if name == "to" { parse_end } else { When::parse_start };
        let when = parse(text.trim()).map_err(|form| {
            let chinese = format!(
                "{name} 不是有效的时间：请写 1h、7d 或 2026-03-01T12:30:00Z。不带时区的时间按数据库时区解释。"
            );
            visit.failure(StatusCode::BAD_REQUEST, &format!("\"{name}\" is not a time: {form}."), &chinese)
        })?;
        let store = visit.store(outbox).await?;
        let database = match outbox {
            Some(outbox) => store.outbox(outbox)?.database().clone(),
            None => store.home.clone(),
        };
        *time = Some(when.in_database(&database).await?);
    }
    Ok(criteria)
}

/// Parses the end of a period. A date without a time includes its whole day.
fn parse_end(text: &str) -> Result<When, &'static str> {
    When::parse_end(&format!("{text} 23:59:59.999999")).or_else(|_| When::parse_end(text))
}

/// Returns a parameter without the spaces that are often copied with a name.
fn read_name<'v>(visit: &'v Visit<'_>, name: &'static str) -> Result<Option<&'v str>, PageError> {
    Ok(read_parameter(visit, name)?.map(str::trim).filter(|text| !text.is_empty()))
}

/// Returns a parameter, or fails if it is too long or has a NUL, which PostgreSQL cannot compare.
pub fn read_parameter<'v>(visit: &'v Visit<'_>, name: &'static str) -> Result<Option<&'v str>, PageError> {
    match visit.field(name) {
        Some(text) if text.contains('\0') || text.chars().count() > LENGTH_MAX => Err(visit.failure(
            StatusCode::BAD_REQUEST,
            &format!("A filter or search can have at most {LENGTH_MAX} characters, and no NUL character."),
            &format!("筛选或搜索条件最多 {LENGTH_MAX} 个字符，且不能包含 NUL 字符。"),
        )),
        text => Ok(text),
    }
}

/// Returns the position after which the list continues.
pub fn read_position(visit: &Visit<'_>) -> Result<Option<Position>, PageError> {
    let Some(due_at) = read_parameter(visit, "due")? else { return Ok(None) };
    Ok(read_parameter(visit, "id")?.map(|id| Position { due_at: due_at.into(), event_id: id.into() }))
}

/// Renders the filter of `page`, which keeps the parameters `kept` and suggests the event types `types`.
pub fn render_form<'t>(
    visit: &Visit<'_>,
    page: &str,
    kept: &[(&str, &str)],
    types: impl Iterator<Item = &'t str>,
) -> Markup {
    let mut destinations: BTreeSet<&str> =
        visit.config.destinations.keys().map(DestinationName::as_str).collect();
    destinations.extend(visit.config.push_consumers().map(|it| it.consumer.name()));
    destinations.extend(visit.config.direct_consumers().map(|(name, _)| name));
    let mut labels = visit.say(
        ["Type", "Destination", "Key or aggregate", "Error contains", "From", "To"],
        ["类型", "目的地", "业务键或聚合", "错误包含", "开始时间", "结束时间"],
    );
    if page == "dead" {
        destinations.extend(visit.config.consumers.iter().map(|it| it.consumer.name()));
        labels[1] = visit.say("Destination or consumer", "目的地或消费者");
    }
    let lists = [("type", types.collect()), ("destination", destinations)];

    html! {
        form.filter action=(visit.link(page, &[])) {
            @for (name, value) in kept { input type="hidden" name=(name) value=(value); }
            @for (name, label) in FIELDS.into_iter().zip(labels) {
                label {
                    span.quiet { (label) }
                    input name=(name) value=[visit.field(name)] maxlength=(LENGTH_MAX) autocomplete="off"
                        list=[lists.iter().any(|list| list.0 == name).then(|| format!("{name}s"))]
                        placeholder=[matches!(name, "from" | "to").then(|| visit.say("2h or 2026-03-01", "2h 或 2026-03-01"))];
                }
            }
            @for (name, values) in &lists { datalist id={ (name) "s" } { @for value in values { option value=(value) {} } } }
            div {
                button { (visit.say("Filter", "筛选")) }
                @if !active_fields(visit).is_empty() { " " a href=(visit.link(page, kept)) { (visit.say("Clear", "清除")) } }
            }
        }
    }
}

/// Returns a name with its count, which ends in a plus sign if more rows may match.
pub fn label_with_count(name: &str, count: Count) -> String {
    format!("{name} {}{}", format_number(real(count.matched)), if count.is_capped { "+" } else { "" })
}

/// Returns the sentence that explains the plus sign of [`label_with_count`].
pub fn capped(visit: &Visit<'_>) -> String {
    let rows = format_number(EXAMINED_MAX.into());
    visit.say(
        format!("+ means that counting stopped after {rows} events, so there may be more."),
        format!("+ 表示只统计了 {rows} 个事件，实际可能更多。"),
    )
}

/// Renders the link to the next page. `reached` is set if the search stopped after `EXAMINED_MAX` rows, and shows
/// the position at which it stopped.
pub fn next(visit: &Visit<'_>, link: &str, reached: Option<Markup>) -> Markup {
    let rows = format_number(EXAMINED_MAX.into());
    html! {
        @if let Some(reached) = reached {
            p.notice {
                (visit.say(
                    format!("No index covers this search, so it stopped after {rows} rows, at "),
                    format!("此搜索没有可用的索引，已在检查 {rows} 行后停止于 "),
                ))
                (reached) (visit.say(". ", "。")) a rel="next" href=(link) { (visit.say("Continue searching", "继续搜索")) }
            }
        } @else {
            p { a rel="next" href=(link) { (visit.say("Next page", "下一页")) } }
        }
    }
}
