//! The dead letters that an operator has selected in a form, and the question before an action on them.
//!
//! The field `id` has one dead letter, and `all` has those of a whole group or page. Both name each dead letter, so that an
//! action never includes one that arrived after the page was rendered.

use std::collections::HashSet;

use consign_operations::dead::{LetterId, Verb};
use maud::{Markup, html};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::parts::{Level, letter_link, text};
use super::submissions::render_form_id;
use super::visit::{PageError, Visit};
use super::{filter, frame};
use crate::reply::HttpReply;

/// Characters to percent-encode. Browsers rewrite line breaks in form values, and a space separates two ids.
const IN_FORM: &AsciiSet = &CONTROLS.add(b'%').add(b' ');
/// Number of dead letters that the question lists.
const LISTED_MAX: usize = 10;

/// Returns the selected dead letters, each once, in the order of the form.
pub fn read(visit: &Visit<'_>) -> Result<Vec<LetterId>, PageError> {
    let values = visit.fields("all").flat_map(|all| all.split(' ')).chain(visit.fields("id"));
    let mut ids: Vec<LetterId> = values
        .map(|id| LetterId::parse_for(visit.config, &percent_decode_str(id).decode_utf8_lossy()))
        .collect::<Result<_, _>>()?;
    let mut seen = HashSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    Ok(ids)
}

pub fn form_value(id: &LetterId) -> String {
    utf8_percent_encode(&id.to_string(), IN_FORM).to_string()
}

/// Returns the address to which a form posts. It keeps the filter, and the page of the dead deliveries.
pub fn form_link(visit: &Visit<'_>) -> String {
    let mut fields = filter::active_fields(visit);
    fields.extend(visit.field("after").map(|after| ("after", after)));
    visit.link("dead", &fields)
}

/// Renders the checkbox that selects all of `letters`, also without JavaScript.
pub fn render_select_all(label: &str, letters: &[LetterId], selected: &[LetterId]) -> Markup {
    let values: Vec<String> = letters.iter().map(form_value).collect();
    html! {
        label {
            input type="checkbox" name="all" value=(values.join(" ")) checked[letters.iter().all(|id| selected.contains(id))];
            (label)
        }
    }
}

/// Renders the page that names the number of dead letters, and asks whether to discard or requeue them. `in_doubt`
/// of them have a call that may have been executed.
pub fn ask(visit: &Visit<'_>, verb: Verb, letters: &[LetterId], in_doubt: usize) -> HttpReply {
    let count = letters.len();
    let noun = if count == 1 { "dead letter" } else { "dead letters" };
    let (action, label, warning) = match verb {
        Verb::Discard => (
            "discard",
            visit.say(format!("Discard {count} {noun}"), format!("丢弃 {count} 条死信")),
            visit.say(
                "A discarded dead letter can never be requeued. This cannot be undone.",
                "死信丢弃后不能再重新入队。此操作无法撤销。",
            ),
        ),
        Verb::Requeue | Verb::Renew => (
            "requeue",
            visit.say(format!("Requeue {count} {noun}"), format!("将 {count} 条死信重新入队")),
            visit.say(
                "You can stop the requeue between its steps, but that does not undo the earlier steps.",
                "可以在两批之间停止，但已重新入队的死信无法撤回。",
            ),
        ),
    };
    let unlisted = count.saturating_sub(LISTED_MAX);

    let content = html! {
        (Level::Warning.notice(warning))
        @if in_doubt > 0 {
            (Level::Warning.notice(visit.say(
                format!("Calls that may have been executed: {in_doubt}. A discard undoes none, and their pages keep their keys."),
                format!("其中 {in_doubt} 个调用可能已执行。丢弃不会撤销它们，事件页面仍保留其幂等键。"),
            )))
        }
        ul {
            @for id in letters.iter().take(LISTED_MAX) { li { (letter_link(visit, id)) } }
            @if unlisted > 0 { li { (visit.say(format!("and {unlisted} more"), format!("另有 {unlisted} 条"))) } }
        }
        p { (visit.say("Note: ", "备注：")) (text(visit.field("note"))) }
        form.actions method="post" action=(form_link(visit)) {
            (render_form_id())
            @for id in letters { input type="hidden" name="id" value=(form_value(id)); }
            input type="hidden" name="note" value=[visit.field("note")];
            input type="hidden" name="count" value=(count);
            button name="action" value="cancel" { (visit.say("Cancel", "取消")) }
            button name="action" value=(action) { (label) }
        }
    };
    frame::page(visit, &format!("{label}{}", visit.say("?", "？")), &content)
}
