//! The forms that pause, resume and retry, and their actions. A form appears only where its action can succeed.
//!
//! The Flow page shows the pause forms, and the pages of events show the retry forms. As with `consign retry`, a
//! retry ends the backoff of a NEW event that has failed. `pages` checks the permission before it calls a handler.

use std::time::Duration;

use consign::pause::CHECK_EVERY;
use consign_config::OutboxConfig;
use consign_core::event::EventId;
use consign_operations::pause::{self, Pausable, Pause};
use consign_operations::retry;
use consign_store::{Outbox, Scan};
use hyper::StatusCode;
use maud::{Markup, html};

use super::parts::{Level, actions, date, format_duration, format_number, prose, table, text};
use super::visit::{PageError, PageResult, Visit};
use super::{filter, following, frame};
use crate::real;
use crate::reply::HttpReply;

/// The time in which every running process reads a new pause, and stops. It allows for one slow check.
const PAUSE_DELAY: Duration = CHECK_EVERY.saturating_mul(3);

/// The stored pauses, or `None` if their table is missing.
pub type Pauses = Result<Option<Vec<Pause>>, PageError>;

pub async fn read_pauses(visit: &Visit<'_>) -> Pauses {
    Ok(pause::list(visit.config, visit.store(None).await?).await?)
}

/// Returns the pauses that some process may not obey yet.
pub fn new_pauses(pauses: &Pauses) -> impl Iterator<Item = &Pause> {
    pauses.iter().flatten().flatten().filter(|pause| pause.age < PAUSE_DELAY)
}

pub fn render_pausing(visit: &Visit<'_>) -> Markup {
    Level::Warning
        .mark(visit.say("pausing: the processes stop within seconds", "正在暂停：各进程将在几秒内停止"))
}

/// Lists every destination and consumer with its pause, and the button that changes it.
pub fn render_pauses(visit: &Visit<'_>, pauses: &Pauses) -> Markup {
    let content = match pauses {
        Ok(Some(pauses)) => pause_table(visit, pauses),
        Ok(None) => Level::Warning.notice(prose(visit.say(
            "To pause destinations and consumers, run `consign migrate`.",
            "要暂停目的地和消费者，请先运行 `consign migrate`。",
        ))),
        Err(failure) => Level::Bad.notice(prose(&failure.text)),
    };
    html! { section #pauses { h2 { (visit.say("Pause and resume", "暂停与恢复")) } (content) } }
}

/// Renders one row per destination and consumer: its name, its state and its button.
fn pause_table(visit: &Visit<'_>, pauses: &[Pause]) -> Markup {
    let mut rows = Vec::new();
    for &kind in Pausable::ALL {
        let mut names = pause::names(visit.config, kind);
        let paused = || pauses.iter().filter(|pause| pause.kind == kind);
        // A paused name that has left the config is listed too, so that it can be resumed.
        let unknown: Vec<&str> =
            paused().map(|pause| &*pause.name).filter(|name| !names.contains(name)).collect();
        names.extend(unknown);

        for name in names {
            let own_pause = paused().find(|pause| pause.name == name);
            let mut on_same_queue = pause::together(visit.config, kind, name);
            on_same_queue.retain(|other| *other != name);
            let state = match (own_pause, paused().find(|pause| on_same_queue.contains(&&*pause.name))) {
                (Some(Pause { by, since, age, .. }), _) => html! {
                    @if *age < PAUSE_DELAY {
                        (render_pausing(visit))
                    } @else {
                        (Level::Warning.mark(html! { (visit.say("paused for ", "已暂停 ")) (format_duration(age.as_secs_f64())) }))
                    }
                    p.quiet { (text(&*by.actor)) ", " (date(&**since)) @if let Some(note) = &by.detail { ": " (text(&**note)) } }
                },
                (None, Some(other)) if other.age < PAUSE_DELAY => render_pausing(visit),
                (None, Some(other)) => Level::Warning.mark(
                    html! { (visit.say("paused together with ", "随此消费者暂停：")) (text(&*other.name)) },
                ),
                (None, None) => text(visit.say("not paused", "未暂停")),
            };

            let button = match own_pause {
                Some(_) => ("resume", visit.say("Resume", "恢复")),
                None => ("pause", visit.say("Pause", "暂停")),
            };
            let word = visit.say(kind.word(), if kind == Pausable::Consumer { "消费者" } else { "目的地" });
            let subject = html! {
                span.quiet { (word) " " } (text(name))
                @if let Some(warning) = super::problems::external_pause(visit, name).filter(|_| kind == Pausable::Consumer) {
                    p { (Level::Warning.mark(warning)) }
                }
                @if !on_same_queue.is_empty() { p.quiet { (visit.say("shares its queue with ", "共用队列：")) (text(&*on_same_queue.join(", "))) } }
            };
            let form = html! {
                @if visit.may_act() {
                    form method="post" action=(visit.link("flow", &[(kind.word(), name)])) { (actions(visit, &[button])) }
                }
            };
            rows.push([subject, state, form]);
        }
    }

    let [name, state, action] = visit.say(["Name", "State", "Action"], ["名称", "状态", "操作"]);
    if visit.may_act() {
        table([name, state, action], rows)
    } else {
        table([name, state], rows.into_iter().map(|[name, state, _]| [name, state]))
    }
}

/// Handles the form of a Pause or Resume button.
pub async fn set_paused(visit: &Visit<'_>) -> PageResult {
    let subject = Pausable::ALL.iter().find_map(|kind| Some((*kind, visit.field(kind.word())?)));
    let (Some((kind, name)), Some(action @ ("pause" | "resume"))) = (subject, visit.field("action")) else {
        return Err(incomplete_form(visit));
    };
    let store = visit.store(None).await?;
    let (is_changed, _) =
        pause::set((visit.config, store), kind, name, action == "pause", &visit.audit()).await?;
    let link = format!("{}#pauses", visit.link("flow", &[]));
    if is_changed {
        return Ok(HttpReply::see_other(&link));
    }

    let state = if action == "pause" {
        visit.say(" was already paused, so nothing was changed.", " 已处于暂停状态，未作改动。")
    } else {
        visit.say(" is not paused, so nothing was changed.", " 未被暂停，未作改动。")
    };
    let content = html! {
        (Level::Warning.notice(html! { (text(name)) (state) }))
        @if visit.audit().detail.is_some() { p { (visit.say("The audit log has your note.", "你的备注已写入审计记录。")) } }
        p { a href=(link) { (visit.say("Back to the pauses", "返回暂停列表")) } }
    };
    Ok(frame::page(visit, visit.say("Pause and resume", "暂停与恢复"), &content))
}

/// Renders "Retry now" if the event waits for a retry.
pub async fn retry_one(
    visit: &Visit<'_>,
    outbox: &OutboxConfig,
    store: &Outbox,
    id: &str,
) -> Result<Markup, PageError> {
    let is_offered = visit.may_act() && store.can_retry(&EventId::stored(id)).await?;
    Ok(html! {
        @if is_offered {
            form method="post" action=(visit.link("events", &[("outbox", &outbox.name), ("event", id)])) {
                (actions(visit, &[("retry", visit.say("Retry now", "立即重试"))]))
            }
        }
    })
}

/// Renders the button that retries the events of the current filter. Only the 1,000 events that are due next
/// are read to decide whether any of them can be retried.
pub async fn retry_matching(
    visit: &Visit<'_>,
    outbox: &OutboxConfig,
    status: &str,
) -> Result<Markup, PageError> {
    if status != "NEW" || !visit.may_act() || !visit.config.produces() {
        return Ok(html! {});
    }
    let criteria = filter::read_criteria(visit, Some(outbox), "NEW").await?;
    let mut scan = Scan::default();
    let found = visit.store(Some(outbox)).await?.outbox(outbox)?.retriable(&criteria, &mut scan).await?.len();
    let number = format!("{}{}", format_number(real(found as u64)), if scan.has_ended() { "" } else { "+" });
    let label = visit.say(format!("Retry {number} now"), format!("立即重试 {number} 个事件"));
    let fields = [&[("outbox", &*outbox.name)], &filter::active_fields(visit)[..]].concat();
    Ok(html! {
        @if found > 0 {
            form method="post" action=(visit.link("events", &fields)) { (actions(visit, &[("retry_all", &label)])) }
        }
    })
}

/// Handles the forms of `retry_one` and `retry_matching`.
pub async fn retry(visit: &Visit<'_>) -> PageResult {
    let chosen = visit.outbox()?;
    let audit = visit.audit();
    let outbox = visit.store(Some(chosen)).await?.outbox(chosen)?;

    match (visit.field("action"), filter::read_parameter(visit, "event")?) {
        (Some("retry"), Some(id)) => {
            let ids = [EventId::stored(id)];
            retry::check(&outbox, &ids[0]).await?;
            retry::now(visit.config, &outbox, &ids, &audit).await?;
            Ok(following::redirect(visit, "event", &[("id", id)]))
        }
        (Some("retry_all"), None) => {
            let criteria = filter::read_criteria(visit, Some(chosen), "NEW").await?;
            let (ids, more) = retry::matching(&outbox, &criteria, retry::EVENTS_MAX).await?;
            let number =
                format_number(real(retry::now(visit.config, &outbox, &ids, &audit).await?.len() as u64));

            let fields =
                [&[("outbox", &*chosen.name), ("status", "NEW")], &filter::active_fields(visit)[..]].concat();
            let content = html! {
                (Level::Good.notice(html! { (visit.say("Events that are due now: ", "已到期的事件：")) (number) }))
                @if more { (Level::Warning.notice(visit.say("More events match. Retry again for the next ones.", "还有更多匹配的事件，请再次重试。"))) }
                p { a href=(visit.link("events", &fields)) { (visit.say("Back to the list", "返回列表")) } }
            };
            Ok(frame::page(visit, visit.say("Retry", "重试"), &content))
        }
        _ => Err(incomplete_form(visit)),
    }
}

pub fn incomplete_form(visit: &Visit<'_>) -> PageError {
    visit.failure(
        StatusCode::BAD_REQUEST,
        "Nothing was changed, because the form lacks its action or its subject. Reload the page.",
        "未执行任何操作：表单缺少操作或对象。请重新加载页面。",
    )
}
