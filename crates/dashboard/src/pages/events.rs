//! Lists the events of one status with keyset pagination, and groups stuck events above the NEW ones.

use consign_operations::output::shortened;
use consign_store::mapping::STATUSES;
use consign_store::record::EventFilter;
use maud::{Markup, html};

use super::frame;
use super::parts::{Level, ROWS, command, date, duration, event_link, table, tabs, text};
use super::visit::{Answer, Visit};
use crate::lock;

/// Maximum number of characters shown of an error.
const REASON_SHOWN: usize = 160;

pub async fn show(visit: &Visit<'_>) -> Answer {
    let outbox = visit.outbox()?;
    let status = STATUSES
        .into_iter()
        .find(|status| visit.field("status").is_some_and(|it| it.eq_ignore_ascii_case(status)));
    let status = status.unwrap_or("NEW");
    // For pending events, the oldest are the most relevant.
    let order =
        visit.field("order").unwrap_or(if matches!(status, "NEW" | "SENDING") { "oldest" } else { "newest" });
    let filter = EventFilter {
        status,
        newest_first: order == "newest",
        behind: visit.field("due").zip(visit.field("id")),
        limit: ROWS,
    };
    let events = visit.store(Some(outbox)).await?.outbox(outbox)?.list(filter).await;
    let events = consign_config::parts::of_half(visit.config.produces(), events.map_err(Into::into))?;
    let link = |outbox: &str, status: &str, more: &[(&str, &str)]| {
        visit.link("events", &[&[("outbox", outbox), ("status", status)], more].concat())
    };
    let last = events
        .get(ROWS as usize - 1)
        .and_then(|last| Some((last.due_at.as_deref()?, last.event_id.as_str())));
    let orders = [
        ("newest", visit.say("Newest first", "最新在前")),
        ("oldest", visit.say("Oldest first", "最早在前")),
    ];
    let headings = visit.say(
        ["Event", "Type", "Aggregate", "Due", "Age", "Attempts", "Last error"],
        ["事件", "类型", "聚合", "到期时间", "已存在", "尝试次数", "最近的错误"],
    );
    let rows = events.iter().map(|event| {
        [
            event_link(visit, Some(&event.event_id)),
            text(event.event_type.as_deref()),
            text(event.aggregate_id.as_deref()),
            date(event.due_at.as_deref()),
            text(event.age.map(|age| duration(age.as_secs_f64())).as_deref()),
            html! { (event.attempts) },
            text(event.last_error.as_ref().map(|reason| shortened(reason, REASON_SHOWN)).as_deref()),
        ]
    });
    let content = html! {
        @if visit.config.outboxes.len() > 1 {
            (tabs(visit.config.outboxes.iter().map(|it| (it.name.as_str(), link(&it.name, status, &[]), it.name == outbox.name))))
        }
        @if status == "NEW" && visit.field("due").is_none() { (stuck_events(visit, &outbox.name)) }
        (tabs(STATUSES.map(|it| (it, link(&outbox.name, it, &[]), it == status))))
        (tabs(orders.map(|(it, name)| (name, link(&outbox.name, status, &[("order", it)]), it == order))))
        @if status == "SENT" {
            p.quiet {
                (visit.say("SENT means that the destination accepted the event. Open an event to see whether \
                     consumers applied it.", "SENT 只表示中间件已接收；效果请看各事件的页面。"))
            }
        }
        (table(headings, rows))
        @if events.is_empty() { p.notice { (visit.say("No events have this status.", "这里没有事件。")) } }
        @if let Some((due, id)) = last {
            p {
                a rel="next" href=(link(&outbox.name, status, &[("order", order), ("due", due), ("id", id)])) { (visit.say("Next page", "下一页")) }
            }
        }
        (command(visit, &["status"]))
    };
    Ok(frame::page(visit, visit.say("Events", "事件"), &content))
}

/// Renders the groups from the sampler's last poll, if this process samples the outbox.
fn stuck_events(visit: &Visit<'_>, outbox: &str) -> Markup {
    let found = lock(&visit.site.dashboard.stuck).get(outbox).cloned().unwrap_or_default();
    let rows = found.shown().iter().map(|group| {
        [
            Level::Bad.mark(html! { (group.count) @if found.truncated { "+" } }),
            text(group.target.as_deref()),
            text(duration(group.age.as_secs_f64()).as_str()),
            event_link(visit, group.example.as_deref()),
            text(group.error.as_str()),
        ]
    });
    let headings = visit.say(
        ["Stuck events", "Destination", "Oldest", "Example", "Last error"],
        ["滞留的事件", "目的地", "最早", "示例", "最近的错误"],
    );
    table(headings, rows)
}
