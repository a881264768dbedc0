//! The findings of `consign doctor`. Checks query every server, so they run in the background, at most
//! once a minute, unless the problems of the overview have changed.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::findings::OutboxFinding;
use consign_core::finding::Severity;
use consign_operations::doctor::by_outbox::{Shown, findings_by_outbox, select_findings};
use hyper::header::REFRESH;
use maud::{Markup, html};
use tokio::time::Instant;

use super::frame;
use super::parts::{Level, equivalent_command, format_duration, prose, table, text};
use super::visit::Visit;
use crate::lock;
use crate::reply::HttpReply;

const STALE_AFTER: Duration = Duration::from_mins(1);

/// The state of the background run of all checks, which all requests share.
#[derive(Clone, Default)]
pub struct Inspection {
    is_running: bool,
    /// The codes of the overview's problems when the last inspection began.
    codes: Vec<&'static str>,
    /// The end time and result of the last inspection.
    last: Option<(Instant, Result<Vec<OutboxFinding>, String>)>,
}

pub fn show(visit: &Visit<'_>) -> HttpReply {
    let Inspection { is_running, last, .. } = refresh_inspection(visit, &visit.site.inspection);
    let content = html! {
        @if is_running { p.notice { (visit.say("Checking the servers…", "正在检查各服务器。")) } }
        @if let Some((ended, found)) = last {
            @let age = format_duration(ended.elapsed().as_secs_f64());
            p.quiet { (visit.say(format!("Checked {age} ago."), format!("{age} 前的结果。"))) }
            @match found {
                Ok(found) => (list(visit, &found)),
                Err(why) => (Level::Bad.notice(prose(why.as_str()))),
            }
        }
        (equivalent_command(visit, &["doctor"]))
    };
    let page = frame::page(visit, visit.say("Doctor", "诊断"), &content);
    if is_running { page.with_header(REFRESH, "1") } else { page }
}

/// Starts a new inspection if the last one is stale, and returns the current state.
fn refresh_inspection(visit: &Visit<'_>, shared: &Arc<Mutex<Inspection>>) -> Inspection {
    let sample = lock(&visit.site.problems).current();
    let codes: Vec<_> = sample.iter().flat_map(|it| &it.problems).map(|problem| problem.code).collect();
    let mut inspection = lock(shared);
    let is_stale = inspection.codes != codes
        || inspection.last.as_ref().is_none_or(|(ended, _)| ended.elapsed() >= STALE_AFTER);
    if is_stale && !inspection.is_running {
        inspection.is_running = true;
        let deployment = visit.site.dashboard.deployment();
        let shared = Arc::clone(shared);
        tokio::spawn(async move {
            // With outboxes in several databases, reuse the process's connections to stay within its limit for each
            // server. Otherwise the checks open their own.
            let store = if has_shards(&deployment.config) { deployment.store().await.ok() } else { None };
            let found =
                findings_by_outbox(&deployment.config, store).await.map_err(|error| format!("{error:#}"));
            *lock(&shared) = Inspection { is_running: false, codes, last: Some((Instant::now(), found)) };
        });
    }
    inspection.clone()
}

fn list(visit: &Visit<'_>, all: &[OutboxFinding]) -> Markup {
    let Shown { findings: mut found, total } = select_findings(all);
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    let rows = found.iter().map(|finding| {
        let severity = match finding.severity {
            Severity::Error => Level::Bad.mark(visit.say("error", "错误")),
            Severity::Warning => Level::Warning.mark(visit.say("warning", "警告")),
            Severity::Fine => Level::Good.mark(visit.say("fine", "正常")),
        };
        let what = html! { (prose(finding.text.as_str())) " " code.quiet { (finding.code) } };
        [severity, text(finding.subject.as_str()), what, prose(finding.fix.as_str())]
    });
    let headings =
        visit.say(["Severity", "Subject", "Finding", "Fix"], ["级别", "对象", "检查结果", "修复方法"]);
    html! { @if let Some(total) = total { p { (total) } } (table(headings, rows)) }
}
