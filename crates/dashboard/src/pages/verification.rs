//! The overview's line for each consumer, with the result of its continuous verification.

use consign_operations::internal::{VerificationReport, VerificationResult};
use maud::{Markup, html};

use super::parts::{Level, prose};
use super::visit::Visit;
use crate::lock;

/// Returns a notice for each consumer with missing or overdue events, and a line for each of the others.
pub fn render(visit: &Visit<'_>) -> (Vec<Markup>, Vec<Markup>) {
    let mut notices = Vec::new();
    let mut lines = Vec::new();
    for report in lock(&visit.site.dashboard.verification).clone() {
        let key = format!("verification {} {:?}", report.consumer, report.result);
        let content = html! {
            strong { (report.consumer) } ": " (visit.live_value(key, headline(visit, &report)))
            @for text in report.reason.iter().chain(&report.advice) { "; " (prose(text)) }
        };
        match report.result {
            VerificationResult::Missing | VerificationResult::Overdue => notices
                .push(Level::Bad.notice(html! {
                (content) (visit.say("; run ", "；请运行 ")) code { (VerificationReport::repair_command()) }
            })),
            VerificationResult::NotVerified
            | VerificationResult::Unmatched
            | VerificationResult::Verified => {
                lines.push(html! { p.quiet { (content) } });
            }
        }
    }
    (notices, lines)
}

fn headline(visit: &Visit<'_>, report: &VerificationReport) -> String {
    let time = report
        .missing_since
        .or(report.verified_until)
        .map(|time| report.format_time(time))
        .unwrap_or_default();
    let lost = report.missing + report.overdue;
    let unmatched = report.unmatched;
    match report.result {
        VerificationResult::Missing => {
            visit.say(format!("{lost} missing since {time}"), format!("自 {time} 起缺失 {lost} 个事件"))
        }
        VerificationResult::Overdue => visit
            .say(format!("{lost} overdue since {time}"), format!("自 {time} 起有 {lost} 个事件逾期未处理")),
        VerificationResult::NotVerified => visit.say("not verified", "未核对").into(),
        VerificationResult::Unmatched => visit.say(
            format!("{unmatched} unmatched, otherwise verified up to {time}"),
            format!("{unmatched} 个事件无法匹配，其余已核对至 {time}"),
        ),
        VerificationResult::Verified => {
            visit.say(format!("verified up to {time}"), format!("已核对至 {time}"))
        }
    }
}
