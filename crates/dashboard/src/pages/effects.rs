//! The page "HTTP calls", and the forms with which an operator decides about a call. The code calls such a call an
//! *effect*.
//!
//! A call is *open* if it is in doubt (the provider may or may not have executed it) or *doubled* (executed twice).
//! A DEAD event is *withheld* if a requeue could execute its call again. The pages `dead` and `event` then show
//! this file's forms instead of their Requeue button. A *follow-up* is the event that consign publishes with a
//! call's result.

use consign_config::OutboxConfig;
use consign_core::effect::{Answer, LearntBy, Verdict};
use consign_core::event::{Event, EventId};
use consign_operations::dead::{Letter, LetterId, Verb};
use consign_operations::effects::{self, CallDecision};
use consign_store::Outbox;
use consign_store::operators::local_time::LocalTimes;
use maud::{Markup, html};

use super::act::incomplete_form;
use super::parts::{
    Level, ROWS, actions, actions_with_note, equivalent_command, event_link, local_date, prose, table, tabs,
    text,
};
use super::visit::{PageError, PageResult, Visit};
use super::{dead, filter, frame, question, task, worker_task};
use crate::reply::HttpReply;

/// The last position at which a page of the open calls can begin.
const FROM_MAX: u32 = 100_000;

pub async fn show(visit: &Visit<'_>) -> PageResult {
    let config = visit.config;
    let chosen = visit.outbox()?;
    let outbox = visit.store(Some(chosen)).await?.outbox(chosen)?;
    let from = visit.field("from").and_then(|from| from.parse::<u32>().ok()).unwrap_or(0).min(FROM_MAX);
    let (open, total) = effects::open(config, &outbox, from + ROWS).await?;
    let next = visit.link("effects", &[("outbox", &chosen.name), ("from", &(from + ROWS).to_string())]);
    let results = if config.has_effects() { outbox.latest_results(ROWS).await? } else { Vec::new() };
    let times = LocalTimes::read(outbox.database(), results.iter().map(|it| &*it.answered_at)).await;

    let open_rows = open.iter().skip(from as usize).take(ROWS as usize).map(|open| {
        let (level, state) = if open.kind == "doubled" {
            (Level::Bad, visit.say("executed twice", "重复"))
        } else {
            (Level::Warning, visit.say("in doubt", "存疑"))
        };
        [
            event_link(visit, Some(&open.event_id)),
            text(&*open.destination),
            level.mark(state),
            text(&*open.key),
            html! {
                (prose(&open.text))
                @if open.kind == "doubtful" && visit.may_act() {
                    " " a href=(visit.link("event", &[("id", &open.event_id)])) { (visit.say("Resolve the call", "处理此调用")) }
                }
                @if open.kind == "doubled" && visit.may_act() {
                    form method="post" action=(visit.link("effects", &[("outbox", &chosen.name), ("id", &open.event_id)])) {
                        (actions(visit, &[("undone", visit.say("Mark as handled", "标记为已处理"))]))
                    }
                }
            },
        ]
    });

    let result_rows = results.iter().map(|result| {
        let answer = &result.answer;
        [
            event_link(visit, Some(&result.event_id)),
            text(&*result.destination),
            local_date(&times, &*result.answered_at),
            text(describe_outcome(visit, answer).as_str()),
            text(answer.reference.as_deref()),
            text(answer.follow_up.as_deref()),
        ]
    });

    let outboxes = config
        .outboxes
        .iter()
        .map(|outbox| (&*outbox.name, visit.link("effects", &[("outbox", &outbox.name)]), outbox == chosen));
    let open_headings = visit
        .say(["Event", "Provider", "State", "Key", "Details"], ["事件", "服务商", "状态", "幂等键", "说明"]);
    let result_headings = visit.say(
        ["Event", "Provider", "Time", "Outcome", "Reference", "Follow-up"],
        ["事件", "服务商", "时间", "结果", "服务商单号", "后续事件"],
    );

    let content = html! {
        @if config.outboxes.len() > 1 { (tabs(outboxes)) }
        @if open.is_empty() {
            (Level::Good.notice(visit.say("No HTTP call is in doubt or was executed twice.", "没有结果存疑或重复执行的 HTTP 调用。")))
        }
        @if total > u64::from(ROWS) { p.quiet { (visit.say("Calls in all: ", "调用总数：")) (total) } }
        (table(open_headings, open_rows))
        @if total > u64::from(from + ROWS) { (filter::next(visit, &next, None)) }
        @if !results.is_empty() { h2 { (visit.say("Latest results", "最近的答复")) } }
        (table(result_headings, result_rows))
        @if results.len() == ROWS as usize {
            p.quiet { (visit.say("To find an earlier result, search for its event, key or reference.", "要查找更早的结果，请搜索其事件、幂等键或服务商单号。")) }
        }
        (equivalent_command(visit, &["calls", "list"]))
    };
    Ok(frame::page(visit, visit.say("HTTP calls", "HTTP 调用"), &content))
}

/// Names a call's result, and its source.
fn describe_outcome(visit: &Visit<'_>, answer: &Answer) -> String {
    let outcome = match answer.verdict {
        _ if effects::is_declined(answer) => visit.say("declined", "已拒绝"),
        Verdict::Confirmed => visit.say("confirmed", "已确认"),
        Verdict::Rejected => visit.say("rejected", "被拒绝"),
    };
    let source = match answer.learnt_by {
        LearntBy::Answer => visit.say("response", "响应"),
        LearntBy::Lookup => visit.say("lookup", "查询"),
        LearntBy::Person => visit.say("recorded by an operator", "由操作员记录"),
    };
    let status = answer.status.map(|status| format!(" {status}")).unwrap_or_default();
    format!("{outcome} · {source}{status}")
}

/// Counts the dead letters whose call is in doubt.
pub async fn count_in_doubt(visit: &Visit<'_>, letters: &[LetterId]) -> Result<usize, PageError> {
    let mut count = 0;
    for chosen in &visit.config.outboxes {
        let own = letters.iter().filter_map(|letter| match letter {
            LetterId::Event { outbox, event_id }
                if outbox.as_ref().is_none_or(|name| *name == chosen.name) =>
            {
                Some(EventId::stored(event_id.as_str()))
            }
            LetterId::Event { .. } | LetterId::Delivery(_) => None,
        });
        let ids: Vec<EventId> = own.collect();
        if !ids.is_empty() {
            let outbox = visit.store(Some(chosen)).await?.outbox(chosen)?;
            count += effects::keys_in_doubt(visit.config, &outbox, &ids).await?.len();
        }
    }
    Ok(count)
}

/// Returns the dead letters that a requeue would refuse, because their call may have been executed.
pub async fn find_withheld(
    visit: &Visit<'_>,
    letters: &[(Letter, Option<String>)],
) -> Result<Vec<LetterId>, PageError> {
    let config = visit.config;
    let mut found = Vec::new();
    for chosen in config.outboxes.iter().filter(|_| visit.may_act()) {
        let own = letters.iter().filter_map(|(letter, _)| match letter {
            Letter::Event { outbox, event, .. } if *outbox == chosen.name => {
                Some(EventId::stored(&*event.event_id))
            }
            Letter::Event { .. } | Letter::Delivery(_) => None,
        });
        let ids: Vec<EventId> = own.collect();
        if !ids.is_empty() {
            let why =
                effects::withheld(config, &visit.store(Some(chosen)).await?.outbox(chosen)?, &ids).await?;
            found.extend(why.keys().map(|id| LetterId::of_event(config, chosen, id.as_str())));
        }
    }
    Ok(found)
}

/// Explains why no dead letter of a group can be requeued.
pub fn render_withheld_notice(visit: &Visit<'_>) -> Markup {
    html! {
        p {
            (visit.say(
                "These HTTP calls may have been executed, so they cannot be requeued. Open each event to resolve it.",
                "这些 HTTP 调用可能已执行，因此不能重新入队。请逐个打开事件进行处理。",
            ))
        }
    }
}

/// Renders the decisions on an unsent event: those of its call or its task, and otherwise those of a dead letter.
pub async fn render_decisions(
    visit: &Visit<'_>,
    (outbox, store): (&OutboxConfig, &Outbox),
    (id, status): (&str, &str),
    event: Option<&Event>,
) -> Result<Markup, PageError> {
    let config = visit.config;
    let is_dead = status == "DEAD";
    let ordinary =
        html! { @if is_dead { (dead::render_form(visit, &LetterId::of_event(config, outbox, id))) } };
    if !visit.may_act() || !config.has_effects() {
        return Ok(ordinary);
    }
    if let Some(event) = event
        && effects::is_plain_push(config, store, event).await?
    {
        return Ok(
            html! { @if is_dead { (worker_task::render_form(visit, outbox, store, event).await) } (ordinary) },
        );
    }

    let ids = [EventId::stored(id)];
    let records = store.effects(&ids).await?;
    let in_doubt = records.doubts.get(id).filter(|record| record.doubt.is_some());
    let is_withheld = is_dead && !effects::withheld(config, store, &ids).await?.is_empty();
    if in_doubt.is_none() && !is_withheld {
        return Ok(ordinary);
    }
    if !is_dead && status != "DISCARDED" {
        return Ok(Level::Warning.notice(visit.say(
            "The relay is still trying to find out the call's outcome. You can record it here if the event becomes a dead letter.",
            "relay 仍在确认此调用的结果。如果事件成为死信，可以在此记录结果。",
        )));
    }

    let link = visit.link("effects", &[("outbox", &outbox.name), ("id", id)]);
    // Requeue comes first, so that it can be left out if the relay would refuse to send the call again.
    let buttons = [
        ("requeue", visit.say("Requeue", "重新入队")),
        ("renew", visit.say("Send as a new call", "作为新调用发送")),
        ("discard", visit.say("Discard", "丢弃")),
    ];

    Ok(html! {
        @if let Some(record) = in_doubt {
            form.card method="post" action=(link) {
                h2 { (visit.say("The provider executed the call", "服务商已执行该调用")) }
                p { (visit.say("Look up this idempotency key at the provider: ", "请在服务商处查询此幂等键：")) code { (text(&*record.key())) } }
                div.actions {
                    label { (visit.say("Provider's reference", "服务商单号")) input name="reference" required pattern=".*\\S.*" maxlength="255" autocomplete="off"; }
                    (render_follow_up_choice(visit, &effects::follow_ups(config, &record.destination)))
                }
                (actions(visit, &[("done", visit.say("Mark as done", "标记为已完成"))]))
            }
            form.card method="post" action=(link) {
                h2 { (visit.say("The provider declined the call", "服务商已拒绝该调用")) }
                @let follow_ups = effects::declined_follow_ups(config, &record.destination);
                p {
                    (visit.say("The call is not sent again. ", "该调用不会再次发送。"))
                    @match follow_ups.as_slice() {
                        [] => { (visit.say("No follow-up event is configured for this.", "没有为此配置后续事件。")) }
                        [event] => { (visit.say("Follow-up event: ", "后续事件：")) code { (event) } }
                        _ => {}
                    }
                }
                div.actions { (render_follow_up_choice(visit, &follow_ups)) }
                (actions_with_note(visit, &[("declined", visit.say("Mark as declined", "标记为已拒绝"))], &["declined"]))
            }
        }
        @if is_dead {
            form.card method="post" action=(link) {
                h2 { (visit.say("The provider did not execute the call", "服务商未执行该调用")) }
                p {
                    (visit.say(
                        "A new call has a new idempotency key, so the provider executes it even if it executed the first.",
                        "新调用使用新的幂等键：即使第一次调用已执行，服务商也会再次执行。",
                    ))
                }
                (actions_with_note(visit, &buttons[usize::from(is_withheld)..], &["requeue", "renew", "discard"]))
            }
        }
    })
}

/// Lets the operator choose a follow-up event, if there are several.
fn render_follow_up_choice(visit: &Visit<'_>, follow_ups: &[&String]) -> Markup {
    html! {
        @if follow_ups.len() > 1 {
            label {
                (visit.say("Follow-up event", "后续事件"))
                select name="event" required { option {} @for event in follow_ups { option { (event) } } }
            }
        }
    }
}

/// Handles an operator's decision. `done` and `declined` record the outcome of an in-doubt call, and `undone` that a
/// duplicate call was dealt with. `renew` requeues with a new idempotency key.
pub async fn act(visit: &Visit<'_>) -> PageResult {
    let config = visit.config;
    let chosen = visit.outbox()?;
    let id = filter::read_parameter(visit, "id")?.ok_or_else(|| incomplete_form(visit))?;
    let outbox = visit.store(Some(chosen)).await?.outbox(chosen)?;
    if let Some(question) = ask(visit, &outbox, id).await? {
        return Ok(question);
    }

    let verb = match visit.field("action") {
        Some("done") => {
            let reference = read_reference(visit)?;
            let answer =
                (CallDecision::Done { reference: &reference }, visit.field("event").map(str::to_owned));
            effects::resolve(config, (chosen, &outbox), &EventId::stored(id), answer, &visit.audit()).await?;
            return Ok(HttpReply::see_other(&visit.link("event", &[("id", id)])));
        }
        Some("declined") => {
            let answer = (CallDecision::Declined, visit.field("event").map(str::to_owned));
            effects::resolve(
                config,
                (chosen, &outbox),
                &EventId::stored(id),
                answer,
                &visit.audit_with_note()?,
            )
            .await?;
            return Ok(HttpReply::see_other(&visit.link("event", &[("id", id)])));
        }
        Some("undone") if outbox.resolve_double(&EventId::stored(id), &visit.audit()).await? => {
            return Ok(HttpReply::see_other(&visit.link("effects", &[("outbox", &chosen.name)])));
        }
        Some("undone") => return Err(visit.not_found()),
        Some("requeue") => Verb::Requeue,
        Some("renew") => Verb::Renew,
        Some("discard") => Verb::Discard,
        _ => return Err(incomplete_form(visit)),
    };
    task::start(visit, verb, vec![LetterId::of_event(config, chosen, id)], visit.audit_with_note()?).await
}

fn read_reference(visit: &Visit<'_>) -> Result<String, PageError> {
    Ok(effects::reference(visit.field("reference").unwrap_or_default().trim())?)
}

/// Returns the question before a decision that cannot be undone. `task` asks before a discard.
async fn ask(visit: &Visit<'_>, outbox: &Outbox, id: &str) -> Result<Option<HttpReply>, PageError> {
    let action = visit.field("action");
    let ends = visit.say(
        "The call is not sent again, and its follow-up event is published if it has one.",
        "该调用不会再次发送；如有后续事件，将会发布。",
    );
    let (label, warning) = match action {
        Some("done") => (visit.say("Mark 1 call as done", "将 1 个调用标记为已完成"), ends),
        Some("declined") => (visit.say("Mark 1 call as declined", "将 1 个调用标记为已拒绝"), ends),
        Some("renew") => (
            visit.say("Send 1 new call", "发送 1 个新调用"),
            visit.say(
                "The provider executes it even if it executed the first.",
                "即使第一次调用已执行，服务商也会再次执行。",
            ),
        ),
        _ => return Ok(None),
    };
    if action == Some("done") {
        read_reference(visit)?;
    } else {
        visit.audit_with_note()?;
    }

    let event_id = EventId::stored(id);
    let event = outbox.trace(&event_id).await?.and_then(|traced| traced.event.ok());
    let key = outbox.effects(std::slice::from_ref(&event_id)).await?.key(&event_id);
    let subject = html! {
        (text(id)) " · " (text(event.as_ref().map(|event| event.event_type.as_str())))
        " · " (visit.say("idempotency key ", "幂等键 ")) (text(key.as_str()))
    };
    Ok(question::ask_once(visit, (label, warning), &subject, &visit.link("event", &[("id", id)])))
}
