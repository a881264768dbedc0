//! The overview's totals and charts, from the copy of the history in memory. `assets/charts.js` draws the lines.

use std::time::Duration;

use consign_store::history::{Numbers, Slot};
use hyper::StatusCode;
use maud::{Markup, html};
use serde_json::json;
use tokio::time::Instant;

use super::overview::{format_mean, format_rate};
use super::parts::{Level, format_number, prose, tabs};
use super::visit::Visit;
use crate::history::STEP;
use crate::reply::Reply;
use crate::{lock, real};

/// A value of the parameter `range`, its length and step in seconds, and its name in English and in Chinese.
type Range = (&'static str, u64, u64, [&'static str; 2]);

const RANGES: [Range; 5] = [
    ("5m", 300, 10, ["5 min", "5 分钟"]),
    ("1h", 3_600, 10, ["1 hour", "1 小时"]),
    ("6h", 21_600, 300, ["6 hours", "6 小时"]),
    ("1d", 86_400, 300, ["1 day", "1 天"]),
    ("7d", 604_800, 3_600, ["1 week", "1 周"]),
];

/// How a line's values are computed from the columns of a slot.
#[derive(Clone, Copy)]
enum Line {
    Rate(&'static str),
    Level(&'static str),
    /// A sum of milliseconds, and the number of durations in it.
    Mean(&'static str, &'static str),
}

/// Each chart has a unit, two lines, and a title and the names of the lines in English and in Chinese.
type Chart = (&'static str, [Line; 2], [[&'static str; 3]; 2]);

#[rustfmt::skip]
const CHARTS: [Chart; 4] = [
    ("rate", [Line::Rate("published"), Line::Rate("publish_failed")], [["Published per second", "published", "failed"], ["每秒发布", "已发布", "失败"]]),
    ("rate", [Line::Rate("applied"), Line::Rate("apply_failed")], [["Applied per second", "applied", "failed"], ["每秒处理", "已处理", "失败"]]),
    ("count", [Line::Level("waiting"), Line::Level("queued")], [["Backlog", "in outboxes", "in consumers' queues"], ["积压", "发件箱中", "消费者队列中"]]),
    ("seconds", [Line::Mean("publish_millis", "publish_timed"), Line::Mean("apply_millis", "apply_timed")], [["Mean latency from INSERT", "to publish", "to apply"], ["自写入起的平均延迟", "至发布", "至处理"]]),
];

const TOTALS: [(&str, [&str; 2]); 5] = [
    ("published", ["Published", "已发布"]),
    ("publish_failed", ["Failed publishes", "发布失败"]),
    ("applied", ["Applied", "已处理"]),
    ("apply_failed", ["Failed deliveries", "处理失败"]),
    ("dead", ["Dead-lettered", "进入死信"]),
];

/// The slots of the requested range, which is an hour unless the request names another one.
struct Window {
    name: &'static str,
    step: u64,
    slots: Vec<Slot>,
    now: u64,
}

impl Window {
    fn of(visit: &Visit<'_>) -> Self {
        let (name, length, step, _) =
            *RANGES.iter().find(|it| visit.field("range") == Some(it.0)).unwrap_or(&RANGES[1]);
        let all = lock(&visit.site.dashboard.history.slots);
        let now = all.first().map_or(0, |slot| slot.read_at.as_secs());
        let times = now.saturating_sub(length) + 1..=now;
        let slots =
            all.iter().filter(|slot| slot.step.as_secs() == step && times.contains(&slot.began.as_secs()));
        Self { name, step, slots: slots.cloned().collect(), now }
    }

    /// Returns the start of each step since the first slot, without a step that has only just begun.
    fn step_times(&self) -> impl Iterator<Item = u64> {
        let first = self.slots.first().map(|slot| slot.began.as_secs());
        let times = std::iter::successors(first, |time| Some(time + self.step));
        times.take_while(|time| time + self.step.min(60) <= self.now)
    }

    /// Returns a line's value at each of the times; `None` where no process has recorded one.
    fn line_values(&self, line: Line) -> Vec<Option<f64>> {
        let value = |time| {
            let at = self.slots.binary_search_by_key(&Duration::from_secs(time), |slot| slot.began).ok()?;
            let numbers: &Numbers = &self.slots[at].numbers;
            let number = |column| numbers.get(column).copied().map(real);
            match line {
                Line::Rate(column) => {
                    let sampled = (self.now - time).next_multiple_of(STEP.as_secs());
                    Some(number(column)? / real(self.step.min(sampled)))
                }
                Line::Level(column) => number(column),
                Line::Mean(millis, count) => {
                    Some(number(millis)? / 1000.0 / number(count).filter(|it| *it > 0.0)?)
                }
            }
        };
        self.step_times().map(value).collect()
    }
}

/// Returns the times and the two lines of each chart as JSON.
pub fn serve_points(visit: &Visit<'_>) -> Reply {
    *lock(&visit.site.dashboard.history.watched) = Some(Instant::now());
    let window = Window::of(visit);
    let charts = CHARTS.map(|(_, lines, _)| lines.map(|line| window.line_values(line)));
    let points =
        json!({ "step": window.step, "times": window.step_times().collect::<Vec<_>>(), "charts": charts });
    Reply::new(StatusCode::OK, "application/json", points.to_string())
}

pub fn render_section(visit: &Visit<'_>) -> Markup {
    let history = &visit.site.dashboard.history;
    if visit.page.is_empty() {
        *lock(&history.watched) = Some(Instant::now());
    }
    let window = Window::of(visit);
    let [unread, unwritten] = lock(&history.errors).clone();
    let is_shown = unread.is_none() || !window.slots.is_empty();
    let problem = match (&unread, &unwritten) {
        (Some(error), _) => {
            Some((visit.say("The charts need the history table: ", "图表需要历史表："), error))
        }
        (None, Some(error)) => {
            Some((visit.say("This process cannot record history: ", "本进程无法写入历史："), error))
        }
        (None, None) => None,
    };
    let ranges = RANGES.map(|(name, .., [english, chinese])| {
        (visit.say(english, chinese), visit.link("", &[("range", name)]), name == window.name)
    });
    html! {
        @if let Some((words, error)) = problem {
            (Level::Warning.notice(html! { (visit.live_value("history error", words)) (prose(error)) }))
        }
        @if is_shown {
            section #history data-history-from=(visit.link("history", &[("range", window.name)])) {
                link rel="stylesheet" href=(visit.link("uplot.css", &[]));
                @for script in ["uplot.js", "charts.js"] { script defer src=(visit.link(script, &[])) {} }
                div.heading { h2 { (visit.say("History", "历史")) } (tabs(ranges)) }
                dl.card.figures.totals {
                    @for (column, [english, chinese]) in TOTALS {
                        @let total = window.slots.iter().filter_map(|slot| slot.numbers.get(column)).fold(0.0, |sum, it| sum + real(*it));
                        div { dt { (visit.say(english, chinese)) } dd { (visit.live_value(format!("total {column}"), format_number(total))) } }
                    }
                }
                div.charts { @for number in 0..CHARTS.len() { (render_chart(visit, &window, number)) } }
            }
        }
    }
}

/// Renders the place for a chart, and a legend that is also its text alternative.
fn render_chart(visit: &Visit<'_>, window: &Window, number: usize) -> Markup {
    let (unit, lines, [english, chinese]) = CHARTS[number];
    let [title, names @ ..] = visit.say(english, chinese);
    let empty = visit.say("No data in this range yet.", "此时间范围内还没有数据。");
    html! {
        figure.card data-unit=(unit) {
            figcaption { (title) }
            div.plot aria-hidden="true" data-empty=(empty) {}
            @for (place, line) in lines.into_iter().enumerate() {
                @let values = window.line_values(line);
                @let shown = |value: Option<f64>| match (line, value) {
                    (Line::Rate(_), Some(value)) => format_rate(value),
                    (Line::Level(_), Some(value)) => format_number(value),
                    (Line::Mean(..), _) | (_, None) => format_mean(value),
                };
                @let (latest, peak) = (values.last().copied().flatten(), values.iter().flatten().copied().reduce(f64::max));
                p.legend.quiet {
                    b { (names[place]) }
                    (visit.say(" latest ", " 最新 ")) (visit.live_value(format!("latest {number} {place}"), shown(latest)))
                    (visit.say(", peak ", "，峰值 ")) (visit.live_value(format!("peak {number} {place}"), shown(peak)))
                }
            }
        }
    }
}
