//! The form that marks a worker's dead task as done. The event's page shows it beside the forms of a dead letter.

use consign_config::OutboxConfig;
use consign_core::event::{Event, EventId};
use consign_operations::effects;
use consign_operations::tasks::Task;
use consign_store::Outbox;
use consign_store::effect::task::RunState;
use hyper::StatusCode;
use maud::{Markup, html};

use super::act::incomplete_form;
use super::parts::{Level, actions_with_note, prose, text};
use super::visit::{PageResult, Visit};
use super::{filter, question};
use crate::reply::HttpReply;

/// Renders the form, if the event has a task whose marker consign can write.
pub async fn render_form(visit: &Visit<'_>, outbox: &OutboxConfig, store: &Outbox, event: &Event) -> Markup {
    let task = match Task::find(visit.config, (outbox, store), event).await {
        Ok(Some(task)) => task,
        Ok(None) => return html! {},
        Err(error) => return Level::Bad.notice(prose(&format!("{error:#}"))),
    };
    if task.runs.state == Some(RunState::Running) {
        return Level::Warning.notice(visit.say(
            "A run of this key is in progress. Reload the page when it has ended.",
            "此业务键有一次运行尚未结束。请在结束后重新加载页面。",
        ));
    }

    let link = visit.link("worker-task", &[("outbox", &outbox.name), ("id", event.id.as_str())]);
    html! {
        form.card method="post" action=(link) {
            h2 { (visit.say("The task's call has succeeded", "任务的调用已成功")) }
            @if let Some(key) = &task.runs.idempotency_key {
                p { (visit.say("Look up this idempotency key at the provider: ", "请在服务商处查询此幂等键：")) code { (text(key.as_str())) } }
            }
            p { (describe_effect(visit)) }
            div.actions {
                label { (visit.say("Provider's reference", "服务商单号")) input name="reference" maxlength="255" autocomplete="off"; }
            }
            (actions_with_note(visit, &[("done", visit.say("Mark as done", "标记为已完成"))], &["done"]))
        }
        p {
            (visit.say(
                "Otherwise requeue the event, which runs the task again with the same idempotency key, or discard it.",
                "否则请将事件重新入队（任务会以相同的幂等键再次运行），或将其丢弃。",
            ))
        }
    }
}

fn describe_effect(visit: &Visit<'_>) -> &'static str {
    visit.say(
        "The task gets its marker, and never runs again. Its finish does not run, and the changes of its callbacks stay, so \
         correct your own tables.",
        "任务会得到去重记录，不再运行。它的 finish 不会执行，回调所做的修改也会保留，因此请自行更正业务表。",
    )
}

/// Handles the form.
pub async fn mark_done(visit: &Visit<'_>) -> PageResult {
    let outbox = visit.outbox()?;
    let id = filter::read_parameter(visit, "id")?.ok_or_else(|| incomplete_form(visit))?;
    let audit = visit.audit_with_note()?;
    let reference = visit.field("reference").map(str::trim).filter(|text| !text.is_empty());
    let reference = reference.map(effects::reference).transpose()?;

    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let event = store.trace(&EventId::stored(id)).await?.and_then(|traced| traced.event.ok());
    let event = event.ok_or_else(|| visit.not_found())?;
    let task = Task::find(visit.config, (outbox, &store), &event).await?.ok_or_else(|| {
        visit.failure(
            StatusCode::CONFLICT,
            "Nothing was changed, because the event has no unfinished task.",
            "未执行任何操作：此事件没有未完成的任务。",
        )
    })?;

    let page = visit.link("event", &[("id", id)]);
    let label = visit.say("Mark 1 task as done", "将 1 个任务标记为已完成");
    let subject =
        html! { (text(id)) " · " (text(event.event_type.as_str())) " · " (text(task.marker.key.as_str())) };
    if let Some(question) = question::ask_once(visit, (label, describe_effect(visit)), &subject, &page) {
        return Ok(question);
    }
    task.mark_done(&store, reference.as_deref(), &audit).await?;
    Ok(HttpReply::see_other(&page))
}
