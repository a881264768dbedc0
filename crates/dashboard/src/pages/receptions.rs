//! Shows what the consumers have made of an event, in one line for each.

use consign_operations::output::shortened;
use consign_operations::trace::links::{LinkTarget, RecordLink};
use consign_operations::trace::reception::{Reception, ReceptionState};
use maud::{Markup, html};

use super::event::render_link;
use super::events::REASON_SHOWN;
use super::parts::{Level, text};
use super::visit::Visit;

pub fn render(visit: &Visit<'_>, receptions: &[Reception]) -> Markup {
    html! { @for reception in receptions { span.cause { (render_one(visit, reception)) } } }
}

pub const fn level_of(state: &ReceptionState) -> Level {
    use ReceptionState as State;
    match state {
        State::Applied | State::Stored | State::Skipped => Level::Good,
        State::Discarded
        | State::Kept
        | State::Awaited
        | State::Parked(_)
        | State::NoRecord
        | State::Unknown(_) => Level::Warning,
        State::Dead { .. } | State::Conflict(_) | State::PartlyApplied => Level::Bad,
    }
}

fn render_one(visit: &Visit<'_>, Reception { consumer, owner, state }: &Reception) -> Markup {
    use ReceptionState as State;
    let label = match state {
        State::Applied => visit.say("applied", "已生效"),
        State::Stored => visit.say("stored for a push", "已暂存，等待推送"),
        State::Skipped => visit.say("skipped as a duplicate, or not needed", "重复或无需处理，已跳过"),
        State::Discarded => visit.say("not applied: discarded", "未生效：已丢弃"),
        State::Kept => visit.say("not applied: the earlier message was kept", "未生效：保留了先到的消息"),
        State::Awaited => visit.say("not applied yet", "尚未生效"),
        State::Parked(_) => visit.say("waits for a retry", "等待重试"),
        State::Dead { .. } => visit.say("dead letter", "死信"),
        State::Conflict(_) => visit.say("conflict", "冲突"),
        State::PartlyApplied => visit.say("partly applied", "部分生效"),
        State::NoRecord => visit.say("no record", "没有记录"),
        State::Unknown(_) => visit.say("unknown", "未知"),
    };
    let (reason, target) = match state {
        State::Parked(reason) | State::Unknown(reason) => (Some(reason), None),
        State::Dead { id, reason } => (Some(reason), Some(LinkTarget::DeadDelivery(*id))),
        State::Conflict(id) => (None, id.map(LinkTarget::Conflict)),
        _ => (None, None),
    };

    level_of(state).mark(html! {
        (text(consumer.as_str())) ": " (label)
        @if let Some(reason) = reason { " · " (text(shortened(reason, REASON_SHOWN).as_str())) }
        @if let Some(target) = target { " · " (render_link(visit, &RecordLink { owner: owner.clone(), target })) }
    })
}
