//! The question before an action on one record that cannot be undone. `selection` asks about lists of dead letters.

use maud::{Markup, html};

use super::frame;
use super::parts::{Level, text};
use super::submissions::render_form_id;
use super::visit::Visit;
use crate::reply::HttpReply;

/// Returns the question, unless the request is its answer. `label` names the action and its count, `subject` identifies
/// the record, and `record` is the page to which Cancel leads.
pub fn ask_once(
    visit: &Visit<'_>,
    (label, warning): (&str, &str),
    subject: &Markup,
    record: &str,
) -> Option<HttpReply> {
    if visit.field("count") == Some("1") {
        return None;
    }

    let typed = [
        ("reference", visit.say("Provider's reference: ", "服务商单号：")),
        ("event", visit.say("Follow-up event: ", "后续事件：")),
        ("note", visit.say("Note: ", "备注：")),
    ];
    let typed = typed.map(|(name, label)| visit.field(name).map(|value| (name, label, value)));
    let content = html! {
        (Level::Warning.notice(html! { (warning) (visit.say(" This cannot be undone.", "此操作无法撤销。")) }))
        p { strong { (subject) } }
        @for (_, label, value) in typed.iter().flatten() { p { (label) (text(*value)) } }
        form.actions method="post" action=(visit.link_to_self(None)) {
            (render_form_id())
            @for (name, _, value) in typed.iter().flatten() { input type="hidden" name=(name) value=(value); }
            input type="hidden" name="count" value="1";
            a href=(record) { (visit.say("Cancel", "取消")) }
            button name="action" value=[visit.field("action")] { (label) }
        }
    };
    Some(frame::page(visit, &format!("{label}{}", visit.say("?", "？")), &content))
}
