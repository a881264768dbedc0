//! The latest result of each check, and a page with one check's discrepancies and history.

use consign_operations::reconcile::checks;
use consign_store::reconcile::Run;
use hyper::header::REFRESH;
use maud::{Markup, html};

use super::frame;
use super::parts::{
    Level, ROWS, actions, date, equivalent_command, event_link, format_number, prose_with_links, search_link,
    table, text,
};
use super::visit::{Answer, Visit};
use crate::real;
use crate::reply::Reply;
use crate::schedule::RunState;

/// Number of runs shown in a check's history.
const RUNS: u32 = 20;

pub async fn show(visit: &Visit<'_>) -> Answer {
    if let Some(check) = visit.field("check") {
        return show_check(visit, check).await;
    }
    // Read the state first, so that the history is at least as recent.
    let state = visit.site.dashboard.schedule.state();
    let database = &visit.store(None).await?.home;
    let mut last_runs = Vec::new();
    for check in checks(visit.config) {
        last_runs.push((database.runs(&check, 1).await?.pop(), check));
    }
    let is_running = matches!(state, RunState::Running(_));
    let content = html! {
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
            RunState::Failed(why) => (Level::Bad.notice(prose_with_links(visit, why.as_str()))),
        }
        (render_runs(visit, last_runs.iter().map(|(run, check)| (check.as_str(), run.as_ref()))))
        @if !is_running && !last_runs.is_empty() {
            form method="post" action=(visit.link("reconcile", &[])) { (actions(visit, &[("run", visit.say("Run now", "立即对账"))])) }
        }
        (equivalent_command(visit, &["reconcile"]))
    };
    let page = frame::page(visit, visit.say("Reconcile", "对账"), &content);
    Ok(if is_running { page.with_header(REFRESH, "2") } else { page })
}

pub async fn run(visit: &Visit<'_>) -> Answer {
    visit.store(None).await?.home.note(&visit.audit(), "reconcile_run", "all checks").await?;
    visit.site.dashboard.schedule.request_run();
    Ok(Reply::see_other(&visit.link("reconcile", &[])))
}

async fn show_check(visit: &Visit<'_>, check: &str) -> Answer {
    let database = &visit.store(None).await?.home;
    let from: u32 = visit.field("from").and_then(|from| from.parse().ok()).unwrap_or(0);
    let found = database.discrepancies(check, from, ROWS).await?;
    let history = database.runs(check, RUNS).await?;
    let rows = found.iter().map(|found| {
        // These details quote business values, which the user may not be allowed to see.
        let shows_values = found.kind == "different" && found.place.is_none();
        [
            text(found.kind.as_str()),
            search_link(visit, Some(&found.key)),
            event_link(visit, found.event_id.as_deref()),
            text(found.place.as_deref()),
            prose_with_links(
                visit,
                if shows_values { visit.contents().of(&found.detail) } else { &found.detail },
            ),
            date(found.first_seen_at.as_deref()),
        ]
    });
    let headings = visit.say(
        ["Kind", "Key", "Event", "Place", "Details", "First seen, UTC"],
        ["类别", "键", "事件", "位置", "说明", "首次发现（UTC）"],
    );
    let next = visit.link("reconcile", &[("check", check), ("from", &from.saturating_add(ROWS).to_string())]);
    let content = html! {
        (table(headings, rows))
        @if found.is_empty() { p.notice { (visit.say("No discrepancies are recorded.", "这里没有差异记录。")) } }
        @if found.len() == ROWS as usize { p { a rel="next" href=(next) { (visit.say("Next page", "下一页")) } } }
        h2 { (visit.say("History", "历史")) }
        (render_runs(visit, history.iter().map(|run| (check, Some(run)))))
        (equivalent_command(visit, &["reconcile", "--check", check, "--repair"]))
    };
    Ok(frame::page(visit, check, &content))
}

fn render_runs<'r>(visit: &Visit<'_>, runs: impl Iterator<Item = (&'r str, Option<&'r Run>)>) -> Markup {
    let rows = runs.map(|(check, run)| {
        let outcome = run.map(|run| run.outcome.as_ref());
        let result = match outcome {
            None => Level::Warning.mark(visit.say("never run", "从未运行")),
            Some(Err(why)) => Level::Bad.mark(prose_with_links(visit, why.as_str())),
            Some(Ok(counts)) if counts.discrepancies() > 0 => {
                Level::Bad.mark(visit.say("discrepancies", "有差异"))
            }
            Some(Ok(_)) => Level::Good.mark(visit.say("consistent", "一致")),
        };
        let counts = outcome.and_then(Result::ok);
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
        ["Check", "Result", "Left", "Right", "Missing", "Extra", "Different", "Skipped", "Finished, UTC"],
        ["检查", "结果", "左侧", "右侧", "缺失", "多余", "不同", "未判定", "完成时间（UTC）"],
    );
    table(headings, rows)
}
