//! The start page: current problems, charts, and one card for each step of an event's path (outboxes, destinations
//! and consumers). It is served from memory, and omits the steps that belong to other services.
//!
//! The cards show [`Figures`], the combined metrics of all processes. There, a counter is a rate per second, and a
//! histogram is a recent mean. `figures.sum` selects by label values in their order, and `*` matches any. For
//! example, the labels of `PUBLISHES` are the outbox, the destination and the outcome.
//!
//! `assets/script.js` polls [`serve_live_values`] to update the numbers without a reload. A new value, such as a new
//! problem, reloads the page. While the user types, the script replaces only the elements with `data-notices`.

use std::collections::BTreeMap;

use consign::metrics::catalog::{
    DELIVERIES, DELIVERY_DELAY, EVENT_DELAY, EVENTS, OLDEST_PENDING, PUBLISH_DURATION, PUBLISHES,
    QUEUE_MESSAGES,
};
use consign_config::MANY_OUTBOXES;
use consign_operations::relayed_tables::sole_inbox;
use hyper::StatusCode;
use maud::{Markup, html};
use serde_json::json;

use super::charts::LatestPublishes;
use super::parts::{equivalent_command, format_duration, format_number};
use super::visit::Visit;
use super::{charts, flow, frame, problems, verification};
use crate::board::Figures;
use crate::lock;
use crate::reply::HttpReply;

/// With many outboxes, the overview shows their total, and this many of those with the oldest pending events.
const WORST_SHOWN: usize = 5;
/// An outbox whose oldest pending event is younger than this is not among the worst.
const WORTH_SHOWING_SECONDS: f64 = 5.0;

pub fn show(visit: &Visit<'_>) -> HttpReply {
    let dashboard = &visit.site.dashboard;
    let figures = dashboard.board.figures();
    let reports = lock(&dashboard.verification).clone();
    let content = html! {
        div #problems data-notices {
            (problems::render_all(visit))
            (verification::render(visit, &reports))
        }
        (charts::render_section(visit))
        h2 { (visit.say("Now", "当前")) }
        div.steps {
            @if visit.config.produces() { (render_outboxes(visit, &figures)) (render_destinations(visit, &figures)) }
            @if visit.config.consumes() || visit.config.needs_markers() { (render_consumers(visit, &figures)) }
        }
        (flow::render_other_queues(visit, &figures))
        (equivalent_command(visit, &["status"]))
    };
    frame::page(visit, visit.say("Overview", "总览"), &content)
}

/// Returns the page's live values as JSON. They are collected by rendering the page, so the two always agree.
pub fn serve_live_values(visit: &Visit<'_>) -> HttpReply {
    show(visit);
    HttpReply::new(StatusCode::OK, "application/json", json!(*lock(&visit.live)).to_string())
}

fn render_outboxes(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let row = |name: &str, oldest: Option<f64>| {
        let events = |status| figures.sum(EVENTS, &[name, status]).map(format_number);
        [events("new"), events("sending"), oldest.map(format_duration)]
    };
    let names = visit.config.outboxes.iter().map(|it| it.name.as_str());
    let ages: BTreeMap<&str, f64> = figures.list_series(OLDEST_PENDING, &[]).collect();
    let mut shown: Vec<(&str, Option<f64>)> = names.map(|name| (name, ages.get(name).copied())).collect();
    let count = shown.len();
    let total = visit.say(format!("All {count} outboxes"), format!("全部 {count} 个发件箱"));
    let mut outboxes = Vec::new();
    if count > MANY_OUTBOXES {
        outboxes.push((total.as_str(), row("*", ages.values().copied().reduce(f64::max))));
        // An outbox that cannot be read comes first. Waits below a few seconds would only make the list flicker.
        shown.retain(|(_, age)| age.is_none_or(|age| age >= WORTH_SHOWING_SECONDS));
        shown.sort_by(|(_, one), (_, other)| other.unwrap_or(f64::MAX).total_cmp(&one.unwrap_or(f64::MAX)));
        shown.truncate(WORST_SHOWN);
    }
    outboxes.extend(shown.into_iter().map(|(name, age)| (name, row(name, age))));
    let words = visit.say(
        ["Outboxes", "Events committed by your service.", "waiting", "sending", "oldest"],
        ["发件箱", "事件行已提交。", "等待中", "发送中", "最长等待"],
    );
    render_card(visit, 0, words, outboxes.into_iter())
}

/// Returns the pushes of a worker, which writes the history, but no report. The history names no destination, so this
/// needs a config with only one.
fn find_worker_pushes(visit: &Visit<'_>, figures: &Figures) -> Option<LatestPublishes> {
    let is_worker = sole_inbox(visit.config).is_some() && visit.config.destinations.len() == 1;
    if is_worker && figures.sum(PUBLISHES, &[]).is_none() { LatestPublishes::of(visit) } else { None }
}

fn render_destinations(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let of_worker = find_worker_pushes(visit, figures);
    let destinations = visit.config.destinations.keys().map(|name| {
        let name = name.as_str();
        if let Some(pushes) = of_worker {
            let row = [
                format_rate(pushes.confirmed_per_second),
                format_rate(pushes.failed_per_second),
                format_mean(None),
            ];
            return (name, row.map(Some));
        }

        let all = figures.sum(PUBLISHES, &["*", name]);
        let confirmed = figures.sum(PUBLISHES, &["*", name, "confirmed"]);
        let failed = all.zip(confirmed).map(|(all, confirmed)| (all - confirmed).max(0.0));
        (
            name,
            [
                confirmed.map(format_rate),
                failed.map(format_rate),
                all.map(|_| format_mean(figures.sum(PUBLISH_DURATION, &[name]))),
            ],
        )
    });
    let words = visit.say(
        [
            "Destinations",
            "Events sent to brokers and HTTP endpoints.",
            "published/s",
            "failed/s",
            "response time",
        ],
        ["目的地", "发往消息中间件和 HTTP 接口的事件。", "发布/秒", "失败/秒", "耗时"],
    );
    render_card(visit, 1, words, destinations)
}

fn render_consumers(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let consumers = visit.config.consumers.iter().map(|consumer| {
        let name = consumer.consumer.name();
        let applied = match consumer.push_to() {
            // A push is applied when the handler confirms it. Confirmations are counted by destination, so the rate
            // is unknown if the consumer shares its destination.
            Some(_) => visit
                .config
                .own_destination(name)
                .and_then(|to| figures.sum(PUBLISHES, &["*", to.as_str(), "confirmed"])),
            None => figures.sum(DELIVERIES, &[name, "applied"]),
        };
        let latency = applied.map(|_| format_mean(figures.sum(DELIVERY_DELAY, &[name])));
        (name, [applied.map(format_rate), figures.sum(QUEUE_MESSAGES, &[name]).map(format_number), latency])
    });

    let of_worker = find_worker_pushes(visit, figures);
    let direct = visit.config.direct_consumers().map(|(name, destination)| {
        let reported = figures.sum(PUBLISHES, &["*", destination.as_str(), "confirmed"]);
        let applied = reported.or(of_worker.map(|pushes| pushes.confirmed_per_second));
        let labels = ["*", destination.as_str()];
        let slowest_outbox = figures.list_series(EVENT_DELAY, &labels).map(|(_, mean)| mean).reduce(f64::max);
        let latency = applied.map(|_| format_mean(slowest_outbox.or_else(|| of_worker?.latency_seconds)));
        (name, [applied.map(format_rate), flow::format_direct_backlog(visit, figures), latency])
    });

    let words = visit.say(
        ["Consumers", "Messages applied by your consumers.", "applied/s", "queued", "latency"],
        ["消费者", "消费者已处理的消息。", "处理/秒", "排队中", "延迟"],
    );
    render_card(visit, 2, words, consumers.chain(direct))
}

/// Formats a rate, with one decimal below 10. A positive rate is never rounded to zero.
pub fn format_rate(per_second: f64) -> String {
    if per_second > 0.0 && per_second < 10.0 {
        format!("{:.1}", per_second.max(0.1))
    } else {
        format_number(per_second)
    }
}

/// Formats a mean duration, or a dash if there was no traffic.
pub fn format_mean(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "–".into(), format_duration)
}

/// Renders the card of one step on an event's path, with three labelled figures for each outbox, destination or
/// consumer in `parts`. `number` counts the cards from 0.
fn render_card<'n>(
    visit: &Visit<'_>,
    number: usize,
    [title, subtitle, labels @ ..]: [&str; 5],
    parts: impl Iterator<Item = (&'n str, [Option<String>; 3])>,
) -> Markup {
    html! {
        section.card {
            h2 { @if visit.config.produces() { span.step { (number + 1) } } (title) }
            p.quiet { (subtitle) }
            div.parts {
                @for (name, numbers) in parts {
                    h3 { (name) }
                    dl.figures {
                        @for (place, figure) in numbers.into_iter().enumerate() {
                            @let figure = figure.unwrap_or_else(|| visit.say("unknown", "未知").into());
                            div { dt { (labels[place]) } dd { (visit.live_value(format!("figure {number} {name} {place}"), figure)) } }
                        }
                    }
                }
            }
        }
    }
}
