//! HTTP calls that are in doubt or were executed twice, and the latest results.

use consign_operations::effects;
use maud::html;

use super::frame;
use super::parts::{Level, ROWS, command, date, event_link, prose, table, tabs, text};
use super::visit::{Answer, Visit};

pub async fn show(visit: &Visit<'_>) -> Answer {
    let (config, chosen) = (visit.config, visit.outbox()?);
    let outbox = visit.store(Some(chosen)).await?.outbox(chosen)?;
    let open = effects::open(config, &outbox, ROWS).await?;
    let results = if config.has_effects() { outbox.latest_results(ROWS).await? } else { Vec::new() };
    let open_rows = open.iter().map(|open| {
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
            prose(&open.text),
        ]
    });
    let result_rows = results.iter().map(|result| {
        let answer = &result.answer;
        let source = answer.status.map_or_else(
            || answer.learnt_by.word().into(),
            |status| format!("{} {status}", answer.learnt_by.word()),
        );
        [
            event_link(visit, Some(&result.event_id)),
            text(&*result.destination),
            date(&*result.answered_at),
            text(&*format!("{}, {source}", answer.verdict.word())),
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
        (table(open_headings, open_rows))
        @if !results.is_empty() { h2 { (visit.say("Latest results", "最近的答复")) } }
        (table(result_headings, result_rows))
        (command(visit, &["effects", "list"]))
    };
    Ok(frame::page(visit, visit.say("HTTP calls", "HTTP 调用"), &content))
}
