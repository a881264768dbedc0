//! The overview's totals and charts, from the copy of the history in memory. `assets/charts.js` draws the lines.
//!
//! The history is a table of *slots*. A slot holds the numbers of all processes for one *step* of time: 10
//! seconds, 5 minutes or an hour. Each slot becomes one point of a chart.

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
use crate::reply::HttpReply;
use crate::{lock, real};

/// A time range that the user can select: its value in the parameter `range`, its length in seconds, its step
/// in seconds, and its label in English and in Chinese.
type ChartRange = (&'static str, u64, u64, [&'static str; 2]);

/// A longer step gets its point once this many seconds of it have passed, so that a chart of hours does not lag
/// an hour behind. A shorter step gets its point when it is complete.
const PARTIAL_STEP_SECONDS_MIN: u64 = 60;

const RANGES: [ChartRange; 5] = [
    ("5m", 300, 10, ["5 min", "5 分钟"]),
    ("1h", 3_600, 10, ["1 hour", "1 小时"]),
    ("6h", 21_600, 300, ["6 hours", "6 小时"]),
    ("1d", 86_400, 300, ["1 day", "1 天"]),
    ("7d", 604_800, 3_600, ["1 week", "1 周"]),
];

/// How a line's values are computed from the columns of a slot.
#[derive(Clone, Copy)]
enum ChartLine {
    /// A count, divided by the seconds that the slot covers.
    Rate(&'static str),
    /// A value that is shown as stored, such as the highest backlog of the step.
    Level(&'static str),
    /// A mean duration in seconds, from a column that sums milliseconds and a column that counts the durations.
    Mean(&'static str, &'static str),
}

impl ChartLine {
    const fn column(self) -> &'static str {
        match self {
            Self::Rate(column) | Self::Level(column) | Self::Mean(column, _) => column,
        }
    }
}

/// A chart's unit for `charts.js`, its two lines, and its texts. The texts are `[title, first line, second
/// line]`, in English and then in Chinese.
type Chart = (&'static str, [ChartLine; 2], [[&'static str; 3]; 2]);

#[rustfmt::skip]
const CHARTS: [Chart; 4] = [
    ("rate", [ChartLine::Rate("published"), ChartLine::Rate("publish_failed")], [["Published per second", "published", "failed"], ["每秒发布", "已发布", "失败"]]),
    ("rate", [ChartLine::Rate("applied"), ChartLine::Rate("apply_failed")], [["Applied per second", "applied", "failed"], ["每秒处理", "已处理", "失败"]]),
    ("count", [ChartLine::Level("waiting"), ChartLine::Level("queued")], [["Backlog", "in outboxes", "in consumers' queues"], ["积压", "发件箱中", "消费者队列中"]]),
    ("seconds", [ChartLine::Mean("publish_millis", "publish_timed"), ChartLine::Mean("apply_millis", "apply_timed")], [["Mean latency from INSERT", "to publish", "to apply"], ["自写入起的平均延迟", "至发布", "至处理"]]),
];

/// The columns whose sum over the range is shown above the charts, each with its English and Chinese label.
const TOTALS: [(&str, [&str; 2]); 5] = [
    ("published", ["Published", "已发布"]),
    ("publish_failed", ["Failed publishes", "发布失败"]),
    ("applied", ["Applied", "已处理"]),
    ("apply_failed", ["Failed deliveries", "处理失败"]),
    ("dead", ["Dead-lettered", "进入死信"]),
];

/// The columns that relays write, and those that consumers write. Both write `dead`.
const RELAY_COLUMNS: [&str; 4] = ["published", "publish_failed", "waiting", "publish_millis"];
const CONSUMER_COLUMNS: [&str; 4] = ["applied", "apply_failed", "queued", "apply_millis"];

/// The slots of the requested range, which is an hour unless the request names another one.
struct ChartWindow {
    /// The range's value in the parameter `range`.
    name: &'static str,
    /// The length of each slot, in seconds.
    step: u64,
    /// Oldest first. A step in which no process recorded anything has no slot.
    slots: Vec<Slot>,
    /// The database's Unix time when the history was last read, in seconds.
    now: u64,
    /// Whether this service publishes, and whether it consumes. A zero for another service's work would be false.
    has_relays: bool,
    has_consumers: bool,
}

impl ChartWindow {
    fn of(visit: &Visit<'_>) -> Self {
        let requested = RANGES.iter().find(|(name, ..)| visit.field("range") == Some(*name));
        Self::of_range(visit, *requested.unwrap_or(&RANGES[1]))
    }

    fn of_range(visit: &Visit<'_>, (name, length, step, _): ChartRange) -> Self {
        let all = lock(&visit.site.dashboard.history.slots);
        let now = all.first().map_or(0, |slot| slot.read_at.as_secs());
        let times = now.saturating_sub(length) + 1..=now;
        let slots =
            all.iter().filter(|slot| slot.step.as_secs() == step && times.contains(&slot.began.as_secs()));

        // Processes with other configs may write to the same table.
        let is_recorded = |columns: [&str; 4]| {
            all.iter().any(|slot| columns.iter().any(|it| slot.numbers.get(it).is_some_and(|sum| *sum > 0)))
        };
        Self {
            name,
            step,
            slots: slots.cloned().collect(),
            now,
            has_relays: visit.config.publishes() || is_recorded(RELAY_COLUMNS),
            has_consumers: visit.config.consumes()
                || visit.config.needs_markers()
                || is_recorded(CONSUMER_COLUMNS),
        }
    }

    fn shows(&self, column: &str) -> bool {
        (self.has_relays || !RELAY_COLUMNS.contains(&column))
            && (self.has_consumers || !CONSUMER_COLUMNS.contains(&column))
    }

    /// Returns the indexes in [`CHARTS`] of the charts that have a line to show.
    fn charts(&self) -> impl Iterator<Item = usize> {
        (0..CHARTS.len()).filter(|number| self.lines(*number).next().is_some())
    }

    /// Returns the lines to show of a chart, each with its place in [`CHARTS`].
    fn lines(&self, chart: usize) -> impl Iterator<Item = (usize, ChartLine)> {
        CHARTS[chart].1.into_iter().enumerate().filter(|(_, line)| self.shows(line.column()))
    }

    /// Returns the times of the points: the start of each step since the first slot, except for a step that has
    /// only just begun.
    fn step_times(&self) -> impl Iterator<Item = u64> {
        let first = self.slots.first().map(|slot| slot.began.as_secs());
        let times = std::iter::successors(first, |time| Some(time + self.step));
        times.take_while(|time| time + self.step.min(PARTIAL_STEP_SECONDS_MIN) <= self.now)
    }

    /// Returns a line's value at each of the times; `None` where no process has recorded one.
    fn line_values(&self, line: ChartLine) -> Vec<Option<f64>> {
        let value = |time| {
            let at = self.slots.binary_search_by_key(&Duration::from_secs(time), |slot| slot.began).ok()?;
            let numbers: &Numbers = &self.slots[at].numbers;
            let number = |column| numbers.get(column).copied().map(real);
            match line {
                ChartLine::Rate(column) => {
                    // The newest step may be incomplete, so divide by the time that its samples cover so far.
                    let sampled_seconds = (self.now - time).next_multiple_of(STEP.as_secs());
                    Some(number(column)? / real(self.step.min(sampled_seconds)))
                }
                ChartLine::Level(column) => number(column),
                ChartLine::Mean(millis, count) => {
                    Some(number(millis)? / 1000.0 / number(count).filter(|it| *it > 0.0)?)
                }
            }
        };
        self.step_times().map(value).collect()
    }
}

/// The publishes of all processes in the latest step of the history.
#[derive(Clone, Copy)]
pub struct LatestPublishes {
    pub confirmed_per_second: f64,
    pub failed_per_second: f64,
    /// The mean time from INSERT to publish, unless nothing was published.
    pub latency_seconds: Option<f64>,
}

impl LatestPublishes {
    /// Returns `None` if the history cannot be read.
    pub fn of(visit: &Visit<'_>) -> Option<Self> {
        let [read_error, _] = lock(&visit.site.dashboard.history.errors).clone();
        let window = ChartWindow::of_range(visit, RANGES[0]);
        let latest = |line| window.line_values(line).pop().flatten();
        // A process writes no sample for a step without work.
        read_error.is_none().then(|| Self {
            confirmed_per_second: latest(ChartLine::Rate("published")).unwrap_or(0.0),
            failed_per_second: latest(ChartLine::Rate("publish_failed")).unwrap_or(0.0),
            latency_seconds: latest(ChartLine::Mean("publish_millis", "publish_timed")),
        })
    }
}

/// Returns the times and the lines of each chart as JSON. `charts.js` polls this.
pub fn serve_points(visit: &Visit<'_>) -> HttpReply {
    // The background task reads the history table more often while a user watches the charts.
    *lock(&visit.site.dashboard.history.watched) = Some(Instant::now());
    let window = ChartWindow::of(visit);
    let values = |chart| window.lines(chart).map(|(_, line)| window.line_values(line)).collect::<Vec<_>>();
    let charts: Vec<_> = window.charts().map(values).collect();
    let points =
        json!({ "step": window.step, "times": window.step_times().collect::<Vec<_>>(), "charts": charts });
    HttpReply::new(StatusCode::OK, "application/json", points.to_string())
}

/// Renders the overview's history: the range tabs, the totals and the charts, below a warning if the history
/// table cannot be read or written.
pub fn render_section(visit: &Visit<'_>) -> Markup {
    let history = &visit.site.dashboard.history;
    // Opening the overview, whose path is empty, counts as watching the charts. The route `live` also calls
    // this function, only to collect the values, and does not count.
    if visit.page.is_empty() {
        *lock(&history.watched) = Some(Instant::now());
    }

    let window = ChartWindow::of(visit);
    let [read_error, write_error] = lock(&history.errors).clone();
    // After a failed read, keep showing the last copy if it has any data.
    let is_shown = read_error.is_none() || !window.slots.is_empty();
    let problem = match (&read_error, &write_error) {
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
                    @for (column, [english, chinese]) in TOTALS.into_iter().filter(|(column, _)| window.shows(column)) {
                        @let label = match column {
                            "dead" if !window.has_consumers => visit.say("Given up by relays", "relay 已放弃"),
                            _ => visit.say(english, chinese),
                        };
                        @let total = window.slots.iter().filter_map(|slot| slot.numbers.get(column)).fold(0.0, |sum, it| sum + real(*it));
                        div { dt { (label) } dd { (visit.live_value(format!("total {column}"), format_number(total))) } }
                    }
                }
                div.charts { @for number in window.charts() { (render_chart(visit, &window, number)) } }
            }
        }
    }
}

/// Renders the place for `CHARTS[number]`, and a legend that is also its text alternative.
fn render_chart(visit: &Visit<'_>, window: &ChartWindow, number: usize) -> Markup {
    let (unit, _, [english, chinese]) = CHARTS[number];
    let [title, names @ ..] = visit.say(english, chinese);
    let empty = visit.say("No data in this range yet.", "此时间范围内还没有数据。");
    html! {
        figure.card data-unit=(unit) {
            figcaption { (title) }
            div.plot aria-hidden="true" data-empty=(empty) {}
            @for (place, line) in window.lines(number) {
                @let values = window.line_values(line);
                @let shown = |value: Option<f64>| match (line, value) {
                    (ChartLine::Rate(_), Some(value)) => format_rate(value),
                    (ChartLine::Level(_), Some(value)) => format_number(value),
                    (ChartLine::Mean(..), _) | (_, None) => format_mean(value),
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
