//! The Reconcile page: the latest result of each check, or with `?check=NAME` one check's discrepancies and
//! history.
//!
//! A *check* is one comparison of `consign reconcile`, such as a consumer's sent events (left) with its markers
//! (right). A *run* is one recorded execution of it. The page only reads those records, and [`crate::schedule`]
//! runs the checks. It also shows continuous verification, which compares only new events.

use std::collections::HashSet;

use consign_core::printed::shell_option;
use consign_operations::problems::causes::ProblemGroup;
use consign_operations::problems::consumers::verification_problems;
use consign_operations::reconcile::continuous::losses::check_reported;
use consign_operations::reconcile::continuous::report::VerificationReport;
use consign_operations::reconcile::outcome::Unverified;
use consign_operations::reconcile::{Discrepancy, Options, Reconciler, checks};
use consign_store::Database;
use consign_store::reconcile::{DiscrepancyRecord, NAMED_MAX, Run};
use hyper::header::REFRESH;
use maud::{Markup, html};

use super::parts::{
    Level, ROWS, actions, date, equivalent_command, event_link, format_number, prose, render_command,
    search_link, table, text,
};
use super::visit::{PageError, PageResult, Visit};
use super::{filter, frame, problems, verification};
use crate::real;
use crate::reply::HttpReply;
use crate::schedule::RunState;

/// Number of runs shown in a check's history.
const RUNS: u32 = 20;

/// One row of the table of runs.
struct ShownRun {
    check: String,
    /// `None` if the check has never run.
    run: Option<Run>,
    /// The run's first row in `consign_discrepancy`, which says if something was not verified.
    first_row: Option<DiscrepancyRecord>,
    /// Whether the run can be shown as "consistent". Only the latest run keeps the rows that say what it has left
    /// unverified, and continuous verification may have found a loss since.
    is_current: bool,
}

pub async fn show(visit: &Visit<'_>) -> PageResult {
    if let Some(check) = visit.field("check") {
        return show_check(visit, check).await;
    }

    // Read the state first, so that the history is at least as recent.
    let state = visit.site.dashboard.schedule.state();
    let database = &visit.store(None).await?.home;
    let (reports, _) = VerificationReport::read_all(visit.config, database).await;
    let mut last_runs = Vec::new();
    for check in checks(visit.config) {
        let run = database.runs(&check, 1).await?.pop();
        let first_row = database.discrepancies(&check, 0, 1).await?.pop();
        let mut own = reports.iter().filter(|report| report.consumer.trim_end_matches(":pushed") == check);
        let is_current = own.all(|report| reported_events(report) == 0);
        last_runs.push(ShownRun { check, run, first_row, is_current });
    }
    let is_running = matches!(state, RunState::Running(_));

    let content = html! {
        (render_verification(visit, &reports))
        p.quiet {
            (visit.say(
                "Each check compares a consumer's sent events (left) with its deduplication records \
                 (right). [[reconcile.check]] adds checks of business rows and balances.",
                "每个消费者都会与它应收到的已发送事件对账；[[reconcile.check]] 可再加入业务行和余额。",
            ))
        }
        @match &state {
            RunState::Idle => {},
            RunState::Running(line) => (Level::Warning.notice(html! { (visit.say("Reconciliation is running. ", "正在对账。")) (line) })),
            RunState::Failed(why) => (Level::Bad.notice(prose(why.as_str()))),
        }
        (render_runs(visit, &last_runs))
        @if !is_running && !last_runs.is_empty() {
            form method="post" action=(visit.link("reconcile", &[])) { (actions(visit, &[("run", visit.say("Run now", "立即对账"))])) }
        }
        (equivalent_command(visit, &["reconcile"]))
    };
    let page = frame::page(visit, visit.say("Reconcile", "对账"), &content);
    Ok(if is_running { page.with_header(REFRESH, "2") } else { page })
}

/// Handles the button "Run now".
pub async fn run(visit: &Visit<'_>) -> PageResult {
    visit.store(None).await?.home.note(&visit.audit(), "reconcile_run", "all checks").await?;
    visit.site.dashboard.schedule.request_run();
    Ok(HttpReply::see_other(&visit.link("reconcile", &[])))
}

async fn show_check(visit: &Visit<'_>, check: &str) -> PageResult {
    let database = &visit.store(None).await?.home;
    let from: u32 = visit.field("from").and_then(|from| from.parse().ok()).unwrap_or(0);
    let stored = database.discrepancies(check, 0, NAMED_MAX).await?;
    let (mut reports, _) = VerificationReport::read_all(visit.config, database).await;
    // The report on a consumer's push handler is named `CONSUMER:pushed`.
    reports.retain(|report| report.consumer.trim_end_matches(":pushed") == check);
    let reported: u64 = reports.iter().map(reported_events).sum();

    let mut history = Vec::new();
    for run in database.runs(check, RUNS).await? {
        let first_row = stored.first().filter(|_| history.is_empty()).cloned();
        let is_current = history.is_empty() && reported == 0;
        history.push(ShownRun { check: check.to_owned(), run: Some(run), first_row, is_current });
    }
    let latest = history.first().and_then(|shown| shown.run.as_ref()?.outcome.as_ref().ok());
    let is_cut =
        stored.len() == NAMED_MAX as usize && latest.is_some_and(|it| it.discrepancies() >= NAMED_MAX.into());

    let mut all =
        if reported > 0 { Box::pin(list_losses(visit, database, check)).await? } else { Vec::new() };
    let stored_events: HashSet<_> = stored.iter().map(|found| &found.event_id).collect();
    all.retain(|lost| !stored_events.contains(&lost.event_id));
    all.extend(stored);

    let rows = all.iter().skip(from as usize).take(ROWS as usize).map(|found| {
        // These details quote business values, which the user may not be allowed to see.
        let shows_values = found.kind == "different" && found.place.is_none();
        [
            text(found.kind.as_str()),
            search_link(visit, Some(found.key.as_str()).filter(|key| !key.is_empty())),
            event_link(visit, found.event_id.as_deref()),
            text(found.place.as_deref()),
            prose(if shows_values { visit.contents().of(&found.detail) } else { &found.detail }),
            date(found.first_seen_at.as_deref()),
        ]
    });
    let headings = visit.say(
        ["Kind", "Key", "Event", "Place", "Details", "First seen, UTC"],
        ["类别", "键", "事件", "位置", "说明", "首次发现（UTC）"],
    );
    let next = visit.link("reconcile", &[("check", check), ("from", &from.saturating_add(ROWS).to_string())]);

    let content = html! {
        (render_verification(visit, &reports))
        (table(headings, rows))
        @if all.is_empty() && reported == 0 { p.notice { (visit.say("No discrepancies are recorded.", "这里没有差异记录。")) } }
        @if all.len() > from as usize + ROWS as usize {
            (filter::next(visit, &next, None))
        } @else if is_cut {
            (Level::Warning.notice(visit.say(
                format!("A run stores only its first {NAMED_MAX} discrepancies. Repair them, and run the check again."),
                format!("每次对账只保存前 {NAMED_MAX} 条差异。请先修复它们，再重新对账。"),
            )))
        }
        h2 { (visit.say("History", "历史")) }
        (render_runs(visit, &history))
        // A full check skips recent events, and refuses a large repair.
        (render_command(visit, &format!("consign reconcile {} {}--repair", shell_option("--check", check), if reported > 0 { "--reported " } else { "" })))
    };
    Ok(frame::page(visit, check, &content))
}

/// Returns the number of events that continuous verification warns of.
fn reported_events(report: &VerificationReport) -> u64 {
    report.missing + report.overdue + report.gone_events()
}

/// Returns the events that continuous verification reports as lost. No run need have stored them yet.
async fn list_losses(
    visit: &Visit<'_>,
    home: &Database,
    check: &str,
) -> Result<Vec<DiscrepancyRecord>, PageError> {
    let config = visit.site.dashboard.latest_config();
    let options = Options { checks: vec![check.to_owned()], ..Options::of(&config) };
    let reconciler = Reconciler::open(&config, options, &|_| {}).await;
    let Some(checked) = check_reported(&reconciler, home).await.pop() else { return Ok(Vec::new()) };
    let outcome = checked.outcome.map_err(anyhow::Error::msg)?;
    Ok(outcome.named.iter().map(Discrepancy::record).collect())
}

/// Shows what the continuous verification has found, which may be newer than any run. A report that could not be read
/// says so itself.
fn render_verification(visit: &Visit<'_>, reports: &[VerificationReport]) -> Markup {
    html! {
        @if !reports.is_empty() {
            h2 { (visit.say("Continuous verification", "持续核验")) }
            @for problem in reports.iter().flat_map(verification_problems) { (problems::render(visit, &ProblemGroup { cause: &problem, symptoms: Vec::new() }, None)) }
            (verification::render(visit, reports))
            h2 { (visit.say("Full checks", "全量对账")) }
        }
    }
}

fn render_runs(visit: &Visit<'_>, runs: &[ShownRun]) -> Markup {
    let rows = runs.iter().map(|ShownRun { check, run, first_row, is_current }| {
        let check = check.as_str();
        let run = run.as_ref();
        let warning = |label: &str, row: &DiscrepancyRecord| {
            Level::Warning.mark(html! { (label) (prose(row.detail.as_str())) })
        };
        let outcome = run.map(|run| run.outcome.as_ref());
        let result = match outcome {
            None => Level::Warning.mark(visit.say("never run", "从未运行")),
            Some(Err(why)) => Level::Bad.mark(prose(why.as_str())),
            Some(Ok(counts)) if counts.discrepancies() > 0 => {
                Level::Bad.mark(visit.say("discrepancies", "有差异"))
            }
            Some(Ok(counts)) => match first_row {
                Some(row) if row.kind == Unverified::NOT_VERIFIED => {
                    warning(visit.say("not verified: ", "未验证："), row)
                }
                Some(row) if row.kind == Unverified::UNMATCHED => {
                    warning(visit.say("unmatched: ", "未匹配："), row)
                }
                _ if counts.unjudged > 0 => Level::Warning.mark(visit.say(
                    "not known yet: some keys were skipped, usually because they are too recent",
                    "尚无结论：部分键未判定，通常是因为它们太新",
                )),
                _ if *is_current => Level::Good.mark(visit.say("consistent", "一致")),
                _ => text(visit.say("no discrepancy found", "未发现差异")),
            },
        };

        let counts = outcome.and_then(Result::ok);
        let is_declared = visit.config.reconcile.checks.iter().any(|declared| declared.name == check);
        let excused = counts.filter(|_| !is_declared).map_or(0, |it| it.left.saturating_sub(it.right + it.missing + it.unjudged));
        let explanation = visit.say(
            format!("Expected keys that need no record: {excused}. They were discarded, superseded or duplicates, or their loss was accepted."),
            format!("应有的键中有 {excused} 个无需记录：已被丢弃、被取代、属于重复，或其丢失已被接受。"),
        );
        let result = html! { (result) @if excused > 0 { span.cause.quiet { (explanation) } } };
        let count_cell = |count: Option<u64>| text(count.map(|count| format_number(real(count))).as_deref());
        let name = html! { a href=(visit.link("reconcile", &[("check", check)])) { (text(check)) } };
        [
            name,
            result,
            count_cell(counts.map(|counts| counts.left)),
            count_cell(counts.map(|counts| counts.right)),
            count_cell(counts.map(|counts| counts.missing)),
            count_cell(counts.map(|counts| counts.extra)),
            count_cell(counts.map(|counts| counts.different)),
            count_cell(counts.map(|counts| counts.unjudged)),
            date(run.map(|run| run.finished_at.as_str())),
        ]
    });

    let headings = visit.say(
        ["Check", "Result", "Expected", "Found", "Missing", "Extra", "Different", "Skipped", "Finished, UTC"],
        ["检查", "结果", "应有", "实有", "缺失", "多余", "不同", "未判定", "完成时间（UTC）"],
    );
    table(headings, rows)
}
