//! The Events page: the rows of one outbox and status that match the filter, with keyset pagination.
//!
//! Above the NEW events, it shows groups of *stuck* events, such as those that keep failing or have no route. Each
//! query examines a limited number of rows, so a count can be *capped* (more may match), and a page can be *cut*
//! (the search stopped before the page was full).

use std::collections::HashMap;

use consign_core::route::DestinationName;
use consign_operations::lookup_errors::of_half;
use consign_operations::output::shortened;
use consign_operations::reach;
use consign_operations::trace::reception::{self, Reception};
use consign_store::Outbox;
use consign_store::criteria::{Count, Criteria, FoundEvent, Position};
use consign_store::mapping::STATUSES;
use consign_store::operators::local_time::LocalTimes;
use consign_store::outbox::ordered::blockers::{Turn, find_turns};
use consign_store::record::DeadEvent;
use maud::{Markup, html};

use super::parts::{
    Level, equivalent_command, event_link, format_duration, local_date, search_link, table, tabs, text,
};
use super::visit::{PageError, PageResult, Visit};
use super::{filter, frame, receptions};
use crate::lock;

/// Number of events per page.
pub const EVENTS: u32 = 25;
/// Maximum number of characters shown of an error.
pub const REASON_SHOWN: usize = 160;

/// Renders one page of an outbox's events, with a tab and a count for each status.
pub async fn show(visit: &Visit<'_>) -> PageResult {
    let outbox = visit.outbox()?;
    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let mut criteria = filter::read_criteria(visit, Some(outbox), "NEW").await?;
    let counts = count_by_status(visit, &store, &criteria).await?;
    let count = |status| counts.iter().find(|(counted, _)| *counted == status).map(|(_, count)| *count);
    let stuck = stuck_events(visit, &outbox.name);
    let matched = |it| count(it).unwrap_or_default().matched;

    // Unless the request names a status, open the first preferred tab that has matches, or else one whose count
    // stopped early. NEW comes before SENT only if events are stuck or more than a page of them waits.
    let needs_attention = !stuck.0.is_empty() || matched("NEW") > EVENTS.into();
    let preferred =
        [if needs_attention { "NEW" } else { "SENT" }, "NEW", "DEAD", "SENT", "SENDING", "DISCARDED"];
    let status = STATUSES
        .into_iter()
        .find(|status| visit.field("status").is_some_and(|it| it.eq_ignore_ascii_case(status)))
        .or_else(|| preferred.into_iter().find(|status| matched(status) > 0))
        .or_else(|| preferred.into_iter().find(|status| count(status).is_some_and(|count| count.is_capped)))
        .unwrap_or("NEW");
    criteria.status = status;

    let newest = visit.field("order").map_or(is_finished(status), |order| order == "newest");
    let order = if newest { "newest" } else { "oldest" };
    let after = filter::read_position(visit)?;
    let page = store.find(&criteria, newest, after.as_ref(), EVENTS).await;
    // A service that does not produce events need not have an outbox table.
    let page = of_half(visit.config.produces(), page.map_err(Into::into))?;
    let times = read_due_times(&store, &page.items, page.next.as_ref()).await;

    let ids: Vec<&str> = page.items.iter().map(|found| &*found.event.event_id).collect();
    let mut turns = HashMap::new();
    if status == "NEW" && !ids.is_empty() {
        turns = find_turns(&store, outbox.source.as_ref(), visit.config.relay.settings.order, &ids).await?;
    }
    // The search shows the outcomes of an aggregate's newest events, and continues here.
    let mut outcomes = None;
    if status == "SENT" && criteria.key.is_some() {
        let places = super::event::open_places(visit).await;
        outcomes = Some(Box::pin(reception::read_all(&places, &outbox.name, &ids)).await?);
    }

    let fields = filter::active_fields(visit);
    let link = |outbox: &str, status: &str, more: &[(&str, &str)]| {
        visit.link("events", &[&[("outbox", outbox), ("status", status)], &*fields, more].concat())
    };
    let labels = STATUSES
        .map(|it| (it, count(it).map_or_else(|| it.into(), |count| filter::label_with_count(it, count))));
    let orders = [
        ("newest", visit.say("Newest first", "最新在前")),
        ("oldest", visit.say("Oldest first", "最早在前")),
    ];
    // Submitting the filter keeps the outbox, and the status only if the user chose it.
    let kept = [("outbox", &*outbox.name), ("status", visit.field("status").map_or("", |_| status))];
    let retry = super::act::retry_matching(visit, outbox, status).await?;

    let content = html! {
        @if visit.config.outboxes.len() > 1 {
            (tabs(visit.config.outboxes.iter().map(|it| (it.name.as_str(), link(&it.name, status, &[]), it.name == outbox.name))))
        }
        @if status == "NEW" && after.is_none() { (stuck) }
        (filter::render_form(visit, "events", &kept, page.items.iter().map(|found| &*found.event.event_type)))
        (tabs(labels.iter().map(|(it, label)| (label.as_str(), link(&outbox.name, it, &[]), *it == status))))
        (tabs(orders.map(|(it, name)| (name, link(&outbox.name, status, &[("order", it)]), it == order))))
        @if count(status).is_some_and(|count| count.is_capped) { p.quiet { (filter::capped(visit)) } }
        @if status == "SENT" {
            p.quiet {
                (visit.say("SENT means that the destination accepted the event. Open an event to see whether \
                     consumers applied it.", "SENT 只表示中间件已接收；消费者是否已处理，请看各事件的页面。"))
            }
        }
        (retry)
        (list(visit, &outbox.name, &page.items, (&times, &turns), outcomes.as_ref()))
        @if let Some(next) = &page.next {
            @let link = link(&outbox.name, status, &[("order", order), ("due", &next.due_at), ("id", &next.event_id)]);
            (filter::next(visit, &link, page.is_cut.then(|| local_date(&times, &*next.due_at))))
        } @else if page.items.is_empty() {
            p.notice {
                @if after.is_some() { (visit.say("No further events match.", "没有更多符合条件的事件。")) }
                @else if fields.is_empty() { (visit.say("No events have this status.", "这里没有事件。")) }
                @else { (visit.say("No events with this status match the filter.", "此状态下没有符合条件的事件。")) }
            }
        }
        (equivalent_command(visit, &["status"]))
    };
    Ok(frame::page(visit, visit.say("Events", "事件"), &content))
}

/// Lists of finished events start with the newest. Of pending events, the oldest are the most relevant.
fn is_finished(status: &str) -> bool {
    !matches!(status, "NEW" | "SENDING")
}

/// Counts the matching events of each status, unless that would scan the table for want of an index.
pub async fn count_by_status(
    visit: &Visit<'_>,
    store: &Outbox,
    criteria: &Criteria,
) -> Result<Vec<(&'static str, Count)>, PageError> {
    let mut counts = Vec::new();
    let mut criteria = criteria.clone();
    if of_half(visit.config.produces(), store.has_pending_index().await.map_err(Into::into))? {
        for status in STATUSES {
            criteria.status = status;
            counts.push((status, store.count(&criteria, is_finished(status)).await?));
        }
    }
    Ok(counts)
}

/// Converts the due times of a list, and that of the position at which it continues.
pub async fn read_due_times(store: &Outbox, events: &[FoundEvent], next: Option<&Position>) -> LocalTimes {
    let mut times: Vec<&str> = events.iter().filter_map(|found| found.due_at.as_deref()).collect();
    times.extend(next.map(|next| &*next.due_at));
    LocalTimes::read(store.database(), times).await
}

/// Renders events as a table, in which types and destinations lead to filters. A list of mixed statuses has
/// `outcomes`, the receptions of its SENT events, and shows these or else the status.
pub fn list(
    visit: &Visit<'_>,
    outbox: &str,
    events: &[FoundEvent],
    (times, turns): (&LocalTimes, &HashMap<String, Turn>),
    outcomes: Option<&HashMap<String, Vec<Reception>>>,
) -> Markup {
    // A search also lists the outboxes of other services, which have no page here.
    let is_own = visit.config.outboxes.iter().any(|own| own.name == outbox);
    let render_outcome = |event: &DeadEvent| {
        html! {
            @match outcomes.map(|all| all.get(&event.event_id)) {
                Some(Some(of_event)) => (receptions::render(visit, of_event)),
                Some(None) => { " " span.step { (text(describe_status(visit, &event.status))) } }
                None => {}
            }
        }
    };
    let rows = events.iter().map(|FoundEvent { event, due_at, age, .. }| {
        let filter_link = |name, value: &str| {
            let fields = [("outbox", outbox), ("status", &*event.status), (name, value)];
            html! { a.filtering href=[is_own.then(|| visit.link("events", &fields))] { (text(value)) } }
        };
        let named = event.destination.as_deref().filter(|name| !name.is_empty());
        let routed = reach::destination(visit.config, &event.event_type, None).ok().filter(|_| is_own);
        let destination = named.or(routed.as_ref().map(DestinationName::as_str));
        [
            html! { (event_link(visit, Some(&event.event_id))) (render_outcome(event)) },
            filter_link("type", &event.event_type),
            destination.map_or_else(|| text(None), |name| filter_link("destination", name)),
            search_link(visit, event.aggregate_id.as_deref()),
            // The relay postpones such an event, so its due time says nothing.
            match turns.get(&event.event_id) {
                Some(Turn::Behind { event_id, .. }) => {
                    html! { (visit.say("after ", "等待 ")) (event_link(visit, Some(event_id))) }
                }
                Some(Turn::Next) => text(visit.say("next", "即将轮到")),
                None => local_date(times, due_at.as_deref()),
            },
            html! { span.date { (text(age.map(|age| format_duration(age.as_secs_f64())).as_deref())) } },
            html! { (event.attempts) },
            text(event.last_error.as_ref().map(|reason| shortened(reason, REASON_SHOWN)).as_deref()),
        ]
    });

    let headings = visit.say(
        ["Event", "Type", "Destination", "Aggregate", "Due", "Age", "Attempts", "Last error"],
        ["事件", "类型", "目的地", "聚合", "可发送时间", "已等待", "尝试次数", "最近的错误"],
    );
    html! { @if !events.is_empty() { div.events { (table(headings, rows)) } } }
}

/// Names the state of an event that has no outcome at a consumer.
fn describe_status<'s>(visit: &Visit<'_>, status: &'s str) -> &'s str {
    match status {
        "NEW" => visit.say("waiting", "等待中"),
        "SENDING" => visit.say("sending", "发送中"),
        "SENT" => visit.say("sent", "已发送"),
        "DEAD" => visit.say("dead letter", "死信"),
        "DISCARDED" => visit.say("discarded", "已丢弃"),
        other => other,
    }
}

/// Renders the groups from the sampler's last poll, if this process samples the outbox.
fn stuck_events(visit: &Visit<'_>, outbox: &str) -> Markup {
    let found = lock(&visit.site.dashboard.stuck).get(outbox).cloned().unwrap_or_default();
    let rows = found.shown().iter().map(|group| {
        [
            if group.cause == consign_operations::stuck::Cause::Paused { Level::Warning } else { Level::Bad }
                .mark(html! { (group.count) @if found.truncated { "+" } }),
            text(group.target.as_deref()),
            text(format_duration(group.age.as_secs_f64()).as_str()),
            event_link(visit, group.example.as_deref()),
            text(group.error.as_str()),
        ]
    });
    let headings = visit.say(
        ["Stuck events", "Destination", "Oldest", "Example", "Last error"],
        ["滞留的事件", "目的地", "最长等待", "示例", "最近的错误"],
    );
    html! {
        @if let Some(failure) = &found.failure { (Level::Bad.notice(text(failure.as_str()))) }
        (table(headings, rows))
    }
}
