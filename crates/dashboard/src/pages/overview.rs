//! Current problems and the metrics of each step, served from memory.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use consign::metrics::catalog::{
    ACCEPTING, BLOCKED_AGGREGATES, DELIVERIES, DELIVERY_DELAY, DISCREPANCIES, EFFECTS_OPEN, EVENTS,
    FAILING_EVENTS, FREE_PARTITIONS, INBOX_OPEN, OLDEST_PENDING, PUBLISH_DURATION, PUBLISHES,
    QUEUE_CONSUMERS, QUEUE_MESSAGES, QUEUE_PARTITIONS, UNROUTED_EVENTS,
};
use hyper::StatusCode;
use maud::{Markup, html};
use serde_json::json;

use super::frame;
use super::parts::{Level, command, duration, grouped};
use super::visit::Visit;
use crate::board::{Figures, POINTS};
use crate::lock;
use crate::reply::Reply;

/// Age in seconds from which an event is late, as in the alert `EventsLate`.
const LATE: f64 = 60.0;
/// Chart height in SVG units.
const HEIGHT: f64 = 40.0;

pub fn show(visit: &Visit<'_>) -> Reply {
    let dashboard = &visit.site.dashboard;
    let figures = dashboard.board.figures();
    let problems = problems(visit, &figures);
    let is_known = figures.sum(EVENTS, &[]).or(figures.sum(INBOX_OPEN, &[])).is_some()
        && lock(&dashboard.outages).is_empty();
    let content = html! {
        @if problems.is_empty() && is_known {
            (Level::Good.notice(visit.live("quiet", visit.say("Nothing needs attention.", "一切正常，没有需要处理的事项。"))))
        }
        @for ((level, name), (page, line)) in problems {
            (level.notice(html! { a href=(visit.link(page, &[])) { (visit.live(name, line)) } }))
        }
        div.handoffs { (intent(visit, &figures)) (broker(visit, &figures)) (effect(visit, &figures)) }
        (command(visit, &["status"]))
    };
    frame::page(visit, visit.say("Overview", "总览"), &content)
}

/// Returns the page's live values as JSON. They are collected by rendering the page, so the two always agree.
pub fn live(visit: &Visit<'_>) -> Reply {
    show(visit);
    Reply::new(StatusCode::OK, "application/json", json!(*lock(&visit.live)).to_string())
}

/// Returns the current problems, most severe first, each with its detail page and its text.
fn problems(visit: &Visit<'_>, figures: &Figures) -> BTreeMap<(Level, String), (&'static str, String)> {
    use Level::{Bad, Warning};
    let late: fn(f64) -> Option<String> = |age| (age > LATE).then(|| duration(age));
    let none = |number: f64| (number < 1.0).then(String::new);
    let any = |number: f64| (number > 0.0).then(|| grouped(number.ceil()));
    #[rustfmt::skip]
    let rules = [
        (Bad, OLDEST_PENDING, &[][..], late, "events", "the oldest event has waited for ", "最早的事件已等待 "),
        (Bad, ACCEPTING, &[], none, "flow", "the destination is not accepting messages", "目的地不接收消息"),
        (Bad, FAILING_EVENTS, &[], any, "events", "failing events: ", "发送失败的事件："),
        (Bad, UNROUTED_EVENTS, &[], any, "events", "events without a route: ", "没有路由的事件："),
        (Bad, QUEUE_CONSUMERS, &[], none, "flow", "no consumer is connected to its queue", "队列没有消费者"),
        (Bad, FREE_PARTITIONS, &[], any, "flow", "partitions without a relay: ", "没有 relay 的分区："),
        (Bad, BLOCKED_AGGREGATES, &[], any, "flow", "aggregates blocked by a dead event: ", "被死信阻塞的聚合："),
        (Warning, PUBLISHES, &["*", "*", "unroutable"], any, "doctor", "unroutable events per second: ", "每秒无法路由的事件："),
        (Warning, EVENTS, &["*", "dead"], any, "dead", "dead events: ", "已放弃的事件："),
        (Warning, INBOX_OPEN, &["*", "dead"], any, "dead", "dead deliveries: ", "已放弃的投递："),
        (Warning, INBOX_OPEN, &["*", "conflict"], any, "conflicts", "conflicts: ", "冲突："),
        (Warning, INBOX_OPEN, &["*", "parked"], any, "doctor", "messages waiting for a retry: ", "等待重试的投递："),
        (Warning, DISCREPANCIES, &[], any, "reconcile", "discrepancies: ", "对账差异："),
        (Bad, EFFECTS_OPEN, &["*", "doubled"], any, "effects", "HTTP calls executed twice: ", "重复执行的 HTTP 调用："),
        (Warning, EFFECTS_OPEN, &["*", "doubtful"], any, "effects", "HTTP calls in doubt: ", "结果存疑的 HTTP 调用："),
        (Bad, QUEUE_PARTITIONS, &["*", "lost"], any, "doctor", "partitions with lost records: ", "丢失记录的分区："),
        (Warning, QUEUE_PARTITIONS, &["*", "late"], any, "flow", "partitions that are stuck or far behind: ", "停滞或严重滞后的分区："),
    ];
    let mut problems = BTreeMap::new();
    for (rule, (level, metric, labels, judge, page, english, chinese)) in rules.into_iter().enumerate() {
        let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
        figures.each(metric, labels).for_each(|(name, number)| *sums.entry(name).or_default() += number);
        for (name, number) in sums.into_iter().filter_map(|(name, sum)| Some((name, judge(sum)?))) {
            problems.insert(
                (level, format!("need {rule:02} {name}")),
                (page, format!("{name} · {}{number}", visit.say(english, chinese))),
            );
        }
    }
    for process in visit.site.dashboard.board.processes().iter().filter(|process| !process.unready.is_empty())
    {
        let name = format!("{} {}", process.command, process.name);
        let line = format!("{name} · {}{}", visit.say("not ready: ", "未就绪："), process.unready.join("; "));
        problems.insert((Bad, format!("unready {name}")), ("flow", line));
    }
    problems
}

fn intent(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let outboxes = visit.config.outboxes.iter().filter(|_| visit.config.produces()).map(|outbox| {
        let name = outbox.name.as_str();
        let events = |status| figures.sum(EVENTS, &[name, status]).map(grouped);
        (name, [events("new"), events("sending"), figures.sum(OLDEST_PENDING, &[name]).map(duration)])
    });
    let words = visit.say(
        ["Outbox", "Events committed by your service.", "waiting", "sending", "oldest"],
        ["发件箱", "事件行已提交。", "等待中", "发送中", "最早"],
    );
    handoff(visit, 0, words, outboxes)
}

fn broker(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let destinations = visit.config.destinations.keys().map(|name| {
        let name = name.as_str();
        let (all, confirmed) =
            (figures.sum(PUBLISHES, &["*", name]), figures.sum(PUBLISHES, &["*", name, "confirmed"]));
        let failed = all.zip(confirmed).map(|(all, confirmed)| (all - confirmed).max(0.0));
        (
            name,
            [
                confirmed.map(rate),
                failed.map(rate),
                all.map(|_| mean(figures.sum(PUBLISH_DURATION, &[name]))),
            ],
        )
    });
    let words = visit.say(
        [
            "Published",
            "Events confirmed by a broker or HTTP provider (SENT).",
            "confirmed/s",
            "failed/s",
            "latency",
        ],
        ["发布", "中间件或 HTTP 服务商已确认（SENT）。", "确认/秒", "失败/秒", "耗时"],
    );
    handoff(visit, 1, words, destinations)
}

fn effect(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let consumers = visit.config.consumers.iter().map(|consumer| {
        let name = consumer.consumer.name();
        let applied = figures.sum(DELIVERIES, &[name, "applied"]);
        let behind = applied.map(|_| mean(figures.sum(DELIVERY_DELAY, &[name])));
        (name, [applied.map(rate), figures.sum(QUEUE_MESSAGES, &[name]).map(grouped), behind])
    });
    let words = visit.say(
        ["Consumed", "Messages applied by your consumers.", "applied/s", "queued", "lag"],
        ["消费", "消费者已处理的消息。", "生效/秒", "排队中", "延迟"],
    );
    handoff(visit, 2, words, consumers)
}

fn rate(per_second: f64) -> String {
    if per_second > 0.0 && per_second < 10.0 {
        format!("{:.1}", per_second.max(0.1))
    } else {
        grouped(per_second)
    }
}

/// Formats a mean duration, or a dash if there was no traffic.
fn mean(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "–".into(), duration)
}

fn handoff<'n>(
    visit: &Visit<'_>,
    number: usize,
    [title, proof, labels @ ..]: [&str; 5],
    parts: impl Iterator<Item = (&'n str, [Option<String>; 3])>,
) -> Markup {
    let periods = visit.say(["last hour", "last day"], ["最近一小时", "最近一天"]);
    html! {
        section.card {
            h2 { span.step { (number + 1) } (title) }
            p.quiet { (proof) }
            div.parts {
                @for (name, numbers) in parts {
                    h3 { (name) }
                    dl.figures {
                        @for (place, figure) in numbers.into_iter().enumerate() {
                            @let figure = figure.unwrap_or_else(|| visit.say("unknown", "未知").into());
                            div { dt { (labels[place]) } dd { (visit.live(format!("figure {number} {name} {place}"), figure)) } }
                        }
                    }
                }
            }
            @for (place, points) in visit.site.dashboard.board.charts(number).iter().enumerate() {
                (chart(visit, &format!("chart {number} {place}"), &format!("{}, {}", labels[0], periods[place]), points))
            }
        }
    }
}

/// Draws a chart with the present at the right edge. Periods without data have no line.
fn chart(visit: &Visit<'_>, name: &str, caption: &str, points: &[Option<f64>]) -> Markup {
    let highest = points.iter().flatten().copied().fold(0.0, f64::max);
    let (mut path, mut pen) = (String::new(), 'M');
    for (x, point) in (1..=POINTS).rev().zip(points.iter().rev()) {
        if let Some(point) = point {
            let _ = write!(path, "{pen}{x} {:.1}h-1", HEIGHT - HEIGHT * point / highest.max(1.0));
        }
        pen = if point.is_some() { 'L' } else { 'M' };
    }
    lock(&visit.live).insert(name.to_owned(), path.clone());
    html! {
        figure {
            svg viewBox={ "0 0 " (POINTS) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" { path data-live=(name) d=(path) {} }
            figcaption.quiet { (caption) span { (visit.say("peak ", "峰值 ")) (visit.live(format!("{name} peak"), grouped(highest))) } }
        }
    }
}
