//! One line for each consumer, with the result of its continuous verification.
//!
//! That verification checks that sent events have their consumer's markers ([`crate::verification`]). The overview
//! and the Reconcile page show these lines. The English text is `VerificationReport::cell`, as in `consign status`.

use consign_operations::reconcile::continuous::report::{VerificationReport, VerificationResult};
use maud::{Markup, html};

use super::parts::prose;
use super::visit::Visit;

pub fn render(visit: &Visit<'_>, reports: &[VerificationReport]) -> Markup {
    html! {
        @for report in reports {
            @let key = format!("verification {} {:?}", report.consumer, report.result);
            @let notes: Vec<_> = report.reason.iter().chain(&report.advice).collect();
            div.quiet.verification {
                strong { (report.consumer) } ": " (visit.live_value(key, visit.say(report.cell(), in_chinese(report))))
                @if !notes.is_empty() {
                    details {
                        summary { (visit.say("Why", "原因（英文）")) }
                        @for note in notes { span.cause { (prose(note)) } }
                    }
                }
            }
        }
    }
}

fn in_chinese(report: &VerificationReport) -> String {
    let is_verified =
        matches!(report.result, VerificationResult::Verified) && report.failed + report.accepted == 0;
    let counts = [
        (report.missing, "缺失"),
        (report.overdue, "逾期"),
        (report.matched, if is_verified { "已核验" } else { "已匹配" }),
        (report.failed, "失败"),
        (report.waiting, "等待中"),
        (report.unchecked, "未核验"),
        (report.accepted, "已接受"),
    ];
    let parts: Vec<String> = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, word)| format!("{word} {count}"))
        .collect();
    let state = if report.is_idle() { "近期没有事件" } else { "无法核验" };
    if parts.is_empty() { state.into() } else { parts.join("，") }
}
