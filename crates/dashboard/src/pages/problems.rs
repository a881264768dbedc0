//! Renders the problems of `consign status` for the overview, each with a sentence in the reader's language and a link
//! to the affected records.
//!
//! Finding them takes many queries, so pages show a cached result, the [`ProblemSample`]. A request calls [`refresh`],
//! which takes a new sample in the background if one is due. Without requests, no query runs.

use std::sync::Arc;
use std::time::Duration;

use consign_core::finding::Severity;
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::printable;
use consign_operations::problems::causes::{ProblemGroup, group_by_cause};
use consign_operations::problems::{Assessment, HealthVerdict, PROBLEMS_SHOWN, RuntimeProblem, Subject};
use consign_operations::reconcile::repair::is_repaired_since_last_run;
use consign_store::Database;
use maud::{Markup, html};
use tokio::time::{Instant, timeout};

use super::parts::{Level, format_number, prose, text};
use super::visit::Visit;
use crate::{lock, real};

mod summaries;

use summaries::{HelpPage, summary_of};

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
    /// The checks whose discrepancies were counted before a repair.
    repaired: Vec<String>,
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
        let mut repaired = Vec::new();
        let assessment = match deployment.store().await {
            Ok(store) => {
                let assessment = Assessment::read(&deployment.config, store).await;
                repaired = find_repaired(&store.home, &assessment).await;
                assessment
            }
            Err(error) => Assessment::failed(&error),
        };
        let due = Instant::now() + (started.elapsed() * DELAY_FACTOR).clamp(DELAY_MIN, DELAY_MAX);
        *lock(&shared) =
            ProblemSample { is_running: false, last: Some((due, Arc::new(assessment))), repaired };
    });
    if lock(&visit.site.problems).current().is_none() {
        let _ = timeout(WAIT_MAX, sampling).await;
    }
}

/// Returns the check whose discrepancies the problem counts.
fn counted_check(problem: &RuntimeProblem) -> Option<&String> {
    let Subject::Check(check) = &problem.subject else { return None };
    (problem.code == "check-discrepancies").then_some(check)
}

/// If the audit log cannot be read, a check keeps its count.
async fn find_repaired(home: &Database, assessment: &Assessment) -> Vec<String> {
    let mut repaired = Vec::new();
    for problem in &assessment.problems {
        if let Some(check) = counted_check(problem)
            && is_repaired_since_last_run(home, check).await == Ok(true)
        {
            repaired.push(check.clone());
        }
    }
    repaired
}

/// Renders the verdict or the problems of the current sample.
pub fn render_all(visit: &Visit<'_>) -> Markup {
    let Some(assessment) = lock(&visit.site.problems).current() else {
        return html! { p.notice { (visit.live_value("checking", visit.say("Checking for problems…", "正在检查问题。"))) } };
    };
    // The sample may be older than an outage, which the frame of the page shows.
    let has_outage = !lock(&visit.site.dashboard.outages).is_empty();
    let groups = group_by_cause(&assessment.problems);
    let hidden = groups.len().saturating_sub(PROBLEMS_SHOWN);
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
        @for (place, group) in groups.iter().take(PROBLEMS_SHOWN).enumerate() {
            (render(visit, group, Some(place)))
        }
        @if hidden > 0 {
            @let line = visit.say(format!("and {hidden} more"), format!("另有 {hidden} 项"));
            (Level::Warning.notice(html! { a href=(visit.link("doctor", &[])) { (visit.live_value("more problems", line)) } }))
        }
    }
}

/// Renders one problem: a sentence, a link and the server's error. The text and the advice of `consign status`, and the
/// problems that follow from this one, are folded below them. If the problem has a `place` in the overview's list, the page's script keeps its texts up to date.
pub fn render(visit: &Visit<'_>, group: &ProblemGroup<'_>, place: Option<usize>) -> Markup {
    let problem = group.cause;
    let name = problem.subject.name();
    let value = |part: &str, value: &str| match place {
        Some(place) => {
            visit.live_value(format!("problem {place} {} {name} {part}", problem.code), printable(value))
        }
        None => text(value),
    };
    let (page, english, chinese) =
        summary_of(problem.code).unwrap_or((HelpPage::Doctor, &problem.text, &problem.text));
    // The page of events has no parked messages.
    let is_of_consumer = matches!(problem.subject, Subject::Consumer(_));
    let page = if page == HelpPage::Events && is_of_consumer { HelpPage::Doctor } else { page };
    let level = if group.severity() == Severity::Error { Level::Bad } else { Level::Warning };
    let is_repaired =
        counted_check(problem).is_some_and(|check| lock(&visit.site.problems).repaired.contains(check));
    // This cause is no server's error, but says in English what the sentence says.
    let is_cause_folded = problem.code == "events-without-route" && visit.say(false, true);
    let cause = html! { @if let Some(error) = problem.reported_error() { span.cause.quiet { (value("cause", error)) } } };

    html! {
        div.notice.problem {
            (level.mark(html! {
                strong { (text(name)) } " "
                @if is_repaired {
                    (value("repaired", visit.say(
                        "A repair has run since the last check. Run the check again to see what remains.",
                        "上次对账之后执行过修复，请重新对账以查看剩余的差异。",
                    )))
                } @else {
                    @if let Some(count) = problem.count { span.step { (value("count", &format_number(real(count)))) } }
                    (text(visit.say(english, chinese)))
                }
                " " (render_link(visit, page, problem))
            }))
            @if !is_cause_folded { (cause) }
            details.quiet {
                summary { (visit.say("Details and commands", "详情与命令（英文）")) }
                span.cause { (value("text", &with_config_flag(&format!("{name} · {}", problem.text)))) }
                @if is_cause_folded { (cause) }
                @if let Some(fix) = &problem.fix { span.cause { (prose(fix)) } }
                @if let Some(command) = &problem.command { span.cause { code { (value("command", &with_config_flag(command))) } } }
                @for (number, symptom) in group.symptoms.iter().enumerate() {
                    @let line = [symptom.subject.name(), &symptom.text].into_iter().chain(symptom.cause.as_deref()).collect::<Vec<_>>();
                    span.cause { (value(&format!("symptom {number}"), &with_config_flag(&line.join(" · ")))) }
                }
            }
        }
    }
}

fn render_link(visit: &Visit<'_>, page: HelpPage, problem: &RuntimeProblem) -> Markup {
    let mut fields = Vec::new();
    if page == HelpPage::Events {
        fields.push(("status", "NEW"));
        let outbox = problem.outbox.as_deref().filter(|_| visit.config.outboxes.len() > 1);
        fields.extend(outbox.map(|outbox| ("outbox", outbox)));
    }
    match (page, &problem.subject) {
        (HelpPage::Events, Subject::Destination(name)) => fields.push(("destination", name.as_str())),
        (HelpPage::Reconcile, Subject::Check(name)) => fields.push(("check", name.as_str())),
        (HelpPage::Reconcile, Subject::Consumer(name)) => {
            fields.push(("check", name.trim_end_matches(":pushed")));
        }
        _ => {}
    }
    let (path, english, chinese) = page.path_and_labels();
    html! { a href=(visit.link(path, &fields)) { (visit.say(english, chinese)) } }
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
