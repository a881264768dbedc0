//! Renders the problems of `consign status` for the overview, each with a link to the affected records.
//!
//! Finding them takes many queries, so pages show a cached result, the [`ProblemSample`]. A request calls [`refresh`],
//! which takes a new sample in the background if one is due. Without requests, no query runs.

use std::sync::Arc;
use std::time::Duration;

use consign_core::finding::Severity;
use consign_operations::internal::{
    Assessment, HealthVerdict, PROBLEMS_SHOWN, RuntimeProblem, Subject, with_config_flag,
};
use consign_operations::output::printable;
use maud::{Markup, html};
use tokio::time::{Instant, timeout};

use super::parts::{Level, format_number, prose, text};
use super::visit::Visit;
use crate::{lock, real};

/// The delay between two samples is this multiple of the time that one took, within these bounds.
const DELAY_FACTOR: u32 = 10;
const DELAY_MIN: Duration = Duration::from_secs(5);
const DELAY_MAX: Duration = Duration::from_secs(30);
/// A sample is no longer shown once its successor is this late.
const OVERDUE_MAX: Duration = Duration::from_secs(30);
/// How long a page waits if there is no sample to show.
const WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct ProblemSample {
    is_running: bool,
    /// The time at which the next sample is due, and the last one.
    last: Option<(Instant, Arc<Assessment>)>,
}

impl ProblemSample {
    /// Returns the last sample, unless it is too old to show.
    pub fn current(&self) -> Option<Arc<Assessment>> {
        let (due, assessment) = self.last.as_ref()?;
        (due.elapsed() < OVERDUE_MAX).then(|| Arc::clone(assessment))
    }

    /// Returns whether the caller must take the next sample.
    fn begin_if_due(&mut self) -> bool {
        let is_due = !self.is_running && self.last.as_ref().is_none_or(|(due, _)| *due <= Instant::now());
        self.is_running |= is_due;
        is_due
    }
}

/// Takes a new sample in the background, if one is due.
pub async fn refresh(visit: &Visit<'_>) {
    if !lock(&visit.site.problems).begin_if_due() {
        return;
    }
    let deployment = visit.site.dashboard.deployment();
    let shared = Arc::clone(&visit.site.problems);
    let sampling = tokio::spawn(async move {
        let started = Instant::now();
        let assessment = match deployment.store().await {
            Ok(store) => Assessment::read(&deployment.config, store).await,
            Err(error) => Assessment::failed(&error),
        };
        let due = Instant::now() + (started.elapsed() * DELAY_FACTOR).clamp(DELAY_MIN, DELAY_MAX);
        *lock(&shared) = ProblemSample { is_running: false, last: Some((due, Arc::new(assessment))) };
    });
    if lock(&visit.site.problems).current().is_none() {
        let _ = timeout(WAIT_MAX, sampling).await;
    }
}

/// Renders the verdict or the problems of the current sample.
pub fn render_all(visit: &Visit<'_>) -> Markup {
    let Some(assessment) = lock(&visit.site.problems).current() else {
        return html! { p.notice { (visit.live_value("checking", visit.say("Checking for problems…", "正在检查问题。"))) } };
    };
    // The sample may be older than an outage, which the frame of the page shows.
    let has_outage = !lock(&visit.site.dashboard.outages).is_empty();
    let hidden = assessment.problems.len().saturating_sub(PROBLEMS_SHOWN);
    html! {
        @if assessment.verdict == HealthVerdict::Ok && !has_outage {
            (Level::Good.notice(visit.live_value("quiet", visit.say("Nothing needs attention.", "一切正常，没有需要处理的事项。"))))
        }
        @if assessment.verdict == HealthVerdict::Waiting {
            (Level::Warning.notice(visit.live_value("unattended", visit.say(
                "Work waits. If it stays, check that the relays and consumers are running.",
                "有消息在等待。如果一直如此，请检查 relay 和消费者是否在运行。",
            ))))
        }
        @for (place, problem) in assessment.problems.iter().take(PROBLEMS_SHOWN).enumerate() {
            (render(visit, problem, Some(place)))
        }
        @if hidden > 0 {
            @let line = visit.say(format!("and {hidden} more"), format!("另有 {hidden} 项"));
            (Level::Warning.notice(html! { a href=(visit.link("doctor", &[])) { (visit.live_value("more problems", line)) } }))
        }
    }
}

/// Renders one problem. If it has a `place` in the overview's list, the page's script keeps its texts up to date.
pub fn render(visit: &Visit<'_>, problem: &RuntimeProblem, place: Option<usize>) -> Markup {
    let name = problem.subject.name();
    let value = |part: &str, value: &str| match place {
        Some(place) => {
            visit.live_value(format!("problem {place} {} {name} {part}", problem.code), printable(value))
        }
        None => text(value),
    };
    let (page, chinese) = page_and_chinese_headline(problem.code);
    let detail = problem.count.map_or_else(|| problem.text.clone(), |count| format_number(real(count)));
    let headline = visit
        .say(None, chinese)
        .map_or_else(|| problem.text.clone(), |chinese| format!("{chinese}：{detail}"));
    let level = if problem.severity == Severity::Error { Level::Bad } else { Level::Warning };
    level.notice(html! {
        a href=(link(visit, page, problem)) { (value("text", &format!("{name} · {headline}"))) }
        @if let Some(cause) = &problem.cause { span.cause.quiet { (value("cause", cause)) } }
        @if let Some(fix) = &problem.fix { span.cause.quiet { (prose(fix)) } }
        @if let Some(command) = &problem.command { span.cause { code { (value("command", &with_config_flag(command))) } } }
    })
}

fn link(visit: &Visit<'_>, page: &str, problem: &RuntimeProblem) -> String {
    let mut fields = Vec::new();
    if page == "events" {
        fields.push(("status", "NEW"));
        let outbox = problem.outbox.as_deref().filter(|_| visit.config.outboxes.len() > 1);
        fields.extend(outbox.map(|outbox| ("outbox", outbox)));
    }
    match (page, &problem.subject) {
        ("events", Subject::Destination(name)) => fields.push(("destination", name.as_str())),
        ("reconcile", Subject::Check(name)) => fields.push(("check", name.as_str())),
        _ => {}
    }
    visit.link(page, &fields)
}

/// Returns the page to which a problem links, and its Chinese headline. A code that is not listed keeps its English
/// text, and links to the Doctor page.
fn page_and_chinese_headline(code: &str) -> (&'static str, Option<&'static str>) {
    let (page, headline) = match code {
        "events-waiting" | "order-scheduled" => ("events", "等待中的事件"),
        "events-failing" | "way-paused" => ("events", "发送失败的事件"),
        "push-marker-locked" => ("events", "去重记录被锁住的推送"),
        "events-without-route" => ("events", "没有路由的事件"),
        "destination-unavailable" => ("events", "目的地不接收消息"),
        "events-dead" => ("dead", "已放弃的事件"),
        "messages-dead" => ("dead", "死信"),
        "queue-has-dead-letters" => ("dead", "死信队列中的消息"),
        "other-service-failures" => ("dead", "在其他服务中处理失败的事件"),
        "conflicts-open" => ("conflicts", "冲突"),
        "effect-doubled" => ("effects", "重复执行的 HTTP 调用"),
        "calls-in-doubt" => ("effects", "结果存疑的 HTTP 调用"),
        "events-not-applied" => ("reconcile", "丢失或逾期的事件"),
        "events-unverified" => ("reconcile", "未核验的事件"),
        "check-discrepancies" => ("reconcile", "对账差异"),
        "check-failed" => ("reconcile", "对账失败"),
        "relay-not-running" => ("flow", "没有 relay 在发布事件"),
        "consumer-not-running" => ("flow", "没有消费者读取的消息"),
        "queue-backlog" | "group-lagging" => ("flow", "消费积压"),
        "dead-letters-routed" => ("flow", "中间件里的死信"),
        "order-blocked" => ("flow", "被死信阻塞的聚合"),
        "paused" => ("flow", "已暂停"),
        "process-unready" => ("flow", "未就绪"),
        "messages-parked" | "delivery-held" | "deliveries-held" => ("doctor", "等待重试的消息"),
        "group-records-lost" => ("doctor", "分区丢失了记录"),
        "queue-missing" => ("doctor", "队列不存在"),
        "outbox-unread" => ("doctor", "没有 relay 读取的 outbox 表"),
        "server-read-only" => ("doctor", "数据库只读"),
        "lookup-failed" => ("doctor", "部分数据无法读取"),
        _ => return ("doctor", None),
    };
    (page, Some(headline))
}

/// Returns a warning if a pause may have no effect on this consumer.
pub fn external_pause(visit: &Visit<'_>, consumer: &str) -> Option<&'static str> {
    visit.config.consumers.iter().any(|it| it.is_external() && it.consumer.name() == consumer).then(|| {
        visit.say(
            "It has external = true, so a pause stops it only if your service uses consign's Rust library.",
            "它设置了 external = true，因此只有当你的服务使用 consign 的 Rust 库时，暂停才会生效。",
        )
    })
}
