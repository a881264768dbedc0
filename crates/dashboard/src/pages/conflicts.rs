//! The list of conflicts, and a page that compares both versions of one conflict.
//!
//! A conflict is a message whose business key was already applied with different content. In a [`ConflictRecord`],
//! the `existing` fields describe the applied message, and the others the one that was received later.

use std::collections::{BTreeSet, HashMap};

use consign_core::json::Json;
use consign_operations::conflicts;
use consign_operations::lookup_errors::of_half;
use consign_operations::owner::Owner;
use consign_operations::trace::Contents;
use consign_operations::trace::reception::{Reception, ReceptionState};
use consign_store::operators::local_time::LocalTimes;
use consign_store::record::{ConflictFilter, ConflictRecord, REPROCESSING, SKIPPED};
use hyper::StatusCode;
use maud::{Markup, html};

use super::other_services::{RecordList, render_scope};
use super::parts::{Level, ROWS, actions_with_note, equivalent_command, event_link, local_date, table, text};
use super::visit::{PageError, PageResult, Visit};
use super::{filter, following, frame, payload, question, receptions};

pub async fn list(visit: &Visit<'_>) -> PageResult {
    let before_id = visit.field("before").and_then(|id| id.parse().ok());
    let filter =
        ConflictFilter { before_id, unresolved_only: true, limit: ROWS, ..ConflictFilter::default() };
    let store = visit.store(None).await?;
    let found = store.inbox(visit.config)?.conflicts(&filter).await;
    // A service without consumers need not have the table of conflicts.
    let conflicts = of_half(visit.config.has_inbox(), found.map_err(Into::into))?;
    let earlier = conflicts::applied_earlier(&store.inbox(visit.config)?, &conflicts).await?;
    let times = LocalTimes::read(&store.home, conflicts.iter().map(|it| &*it.last_seen_at)).await;
    let rows = conflicts.iter().map(|conflict| {
        [
            html! { a href=(conflict_link(visit, conflict.id)) { (text(conflict.business_key.as_str())) } },
            text(conflict.consumer.as_str()),
            render_applied(visit, conflict, &earlier),
            render_compared(visit, conflict, &conflict.comparison),
            local_date(&times, conflict.last_seen_at.as_str()),
        ]
    });
    let content = html! {
        (table(visit.say(["Key", "Consumer", "Applied", "Received later", "Last seen"], ["业务键", "消费者", "已生效", "后到", "最近出现"]), rows))
        @if let Some(last) = conflicts.get(ROWS as usize - 1) {
            (filter::next(visit, &visit.link("conflicts", &[("before", &last.id.to_string())]), None))
        }
        (render_scope(visit, RecordList::Conflicts, conflicts.is_empty() && before_id.is_none()))
        (equivalent_command(visit, &["conflicts", "list"]))
    };
    Ok(frame::page(visit, visit.say("Conflicts", "冲突"), &content))
}

pub async fn show(visit: &Visit<'_>) -> PageResult {
    let store = visit.store(None).await?;
    let found = store.inbox(visit.config)?.conflict(visit.parse_subject()?).await;
    let found = of_half(visit.config.has_inbox(), found.map_err(Into::into))?;
    let conflict = found.ok_or_else(|| visit.not_found())?;
    let stored = [&*conflict.last_seen_at, conflict.resolved_at.as_deref().unwrap_or_default()];
    let times = LocalTimes::read(&store.home, stored).await;

    let earlier =
        conflicts::applied_earlier(&store.inbox(visit.config)?, std::slice::from_ref(&conflict)).await?;
    let reprocessed = read_reprocessed(visit, &conflict).await?;
    let is_parked = reprocessed.as_ref().is_some_and(|it| matches!(it.state, ReceptionState::Parked(_)));
    let is_followed =
        following::is_active(visit) && reprocessed.as_ref().is_some_and(|it| it.state.is_pending());

    let facts = [
        [
            text(visit.say("Event", "事件")),
            event_link(visit, conflict.existing_event_id.as_deref()),
            event_link(visit, conflict.event_id.as_deref()),
        ],
        [
            text(visit.say("Compared values", "比较内容")),
            render_applied(visit, &conflict, &earlier),
            render_compared(visit, &conflict, &conflict.comparison),
        ],
    ];
    let buttons = [
        ("keep", visit.say("Keep what was applied", "保留已生效的")),
        ("reprocess", visit.say("Reprocess", "重新处理")),
    ];

    let content = html! {
        p { (text(conflict.consumer.as_str())) " · " (conflict.count) " × · " (local_date(&times, conflict.last_seen_at.as_str())) }
        (table(visit.say(["Field", "Applied", "Received later"], ["项目", "已生效", "后到"]), facts.into_iter().chain(compare_payloads(visit, &conflict))))
        (render_reprocessing(visit, &conflict))
        @if let Some(reception) = &reprocessed { p { (receptions::render(visit, std::slice::from_ref(reception))) } }
        @if is_followed {
            (following::render_notice(visit))
        } @else if conflict.resolved_at.is_some() {
            @let (level, resolution) = match conflict.resolution.as_deref() {
                Some("kept") => (Level::Warning, visit.say("not applied: the earlier message was kept", "未生效：保留了先到的消息")),
                other => (Level::Good, visit.say(other.unwrap_or_default(), "已重新处理并生效")),
            };
            (level.notice(html! { (text(resolution)) " · " (local_date(&times, conflict.resolved_at.as_deref())) }))
        } @else if visit.may_act() && !is_parked {
            form method="post" action=(conflict_link(visit, conflict.id)) { (actions_with_note(visit, &buttons, &["reprocess"])) }
        }
        (equivalent_command(visit, &["conflicts", "show", &conflict.id.to_string()]))
    };
    Ok(following::reload_while(is_followed, frame::page(visit, &conflict.business_key, &content)))
}

/// Returns the state of the conflict's message while it is being reprocessed.
async fn read_reprocessed(
    visit: &Visit<'_>,
    conflict: &ConflictRecord,
) -> Result<Option<Reception>, PageError> {
    if conflict.resolution.as_deref() != Some(REPROCESSING) {
        return Ok(None);
    }
    let inbox = visit.store(None).await?.inbox(visit.config)?;
    let failed = inbox.trace_failed(&conflict.consumer, &conflict.business_key).await?;
    let found = failed.into_iter().find(|(id, _)| *id == conflict.event_id);
    // Without a parked message or a dead letter, a consumer has just applied it.
    let state =
        found.map_or(ReceptionState::Awaited, |(_, found)| ReceptionState::of(found, None, "", false));
    Ok(Some(Reception { consumer: conflict.consumer.clone(), owner: Owner::default(), state }))
}

/// Explains why a conflict is unresolved although an operator has reprocessed it.
fn render_reprocessing(visit: &Visit<'_>, conflict: &ConflictRecord) -> Markup {
    match conflict.resolution.as_deref() {
        Some(REPROCESSING) => Level::Warning.notice(visit.say(
            "The reprocessed message is not applied yet.",
            "重新处理的消息尚未生效。",
        )),
        Some(SKIPPED) => Level::Bad.notice(visit.say(
            "The reprocessed message was not applied, because its aggregate already has a later version or state. \
             Correct the business tables if they lack its change, then keep what was applied.",
            "重新处理的消息没有生效，因为它的聚合已有更新的版本或状态。如果业务表缺少它的变更，请先更正，再保留已生效的。",
        )),
        Some(_) | None => html! {},
    }
}

/// Renders every content that was applied under the conflict's key, the latest one last.
fn render_applied(
    visit: &Visit<'_>,
    conflict: &ConflictRecord,
    earlier: &HashMap<i64, Vec<String>>,
) -> Markup {
    html! {
        @for content in earlier.get(&conflict.id).into_iter().flatten() {
            (render_compared(visit, conflict, content)) br; span.quiet { (visit.say("and then ", "随后 ")) }
        }
        (render_compared(visit, conflict, &conflict.existing))
    }
}

/// Renders one side's compared values. If the config does not tell which fields they come from, `redact` masks them all.
fn render_compared(visit: &Visit<'_>, conflict: &ConflictRecord, stored: &str) -> Markup {
    let values = match visit.contents() {
        Contents::Shown => None,
        Contents::Hidden => conflicts::split_values(visit.config, conflict, stored),
    };
    if let Some(masked) = values.and_then(|values| payload::masked_values(visit, values)) {
        return text(conflicts::join_values(&masked).as_str());
    }
    html! { span.compared { (text(visit.contents().of(stored))) } }
}

/// Lists the values that the consumer compares, and marks the differences.
fn compare_values(visit: &Visit<'_>, conflict: &ConflictRecord) -> Option<Vec<[Markup; 3]>> {
    let received = payload::masked_values(visit, conflicts::received_values(visit.config, conflict)?)?;
    let applied = conflicts::applied_values(visit.config, conflict);
    let applied = applied.and_then(|values| payload::masked_values(visit, values)).unwrap_or_default();

    let rows = received.iter().map(|received| {
        let name = text(received.name);
        let Some(applied) = applied.iter().find(|applied| applied.name == received.name) else {
            return [name, render_unknown(visit), text(&*received.text)];
        };
        let is_equal = applied.text == received.text;
        [name, render_value(Some(&applied.text), is_equal), render_value(Some(&received.text), is_equal)]
    });
    Some(rows.collect())
}

fn render_value(value: Option<&str>, is_equal: bool) -> Markup {
    html! { @if is_equal { (text(value)) } @else { mark { "≠ " (text(value)) } } }
}

fn render_unknown(visit: &Visit<'_>) -> Markup {
    html! { span.quiet { (visit.say("not known", "未知")) } }
}

/// Compares two JSON payloads field by field and marks the differences. Other payloads are shown whole, below the
/// compared values.
fn compare_payloads(visit: &Visit<'_>, conflict: &ConflictRecord) -> Vec<[Markup; 3]> {
    let applied = conflicts::applied_payload(conflict);
    let Some((applied, received)) = applied
        .and_then(|whole| payload::masked_fields(visit, whole))
        .zip(payload::masked_fields(visit, &conflict.payload))
    else {
        let applied = applied.map(|whole| payload::render_body(visit, whole, whole.len() as u64));
        let mut rows = compare_values(visit, conflict).unwrap_or_default();
        rows.push([
            text(visit.say("Payload", "消息体")),
            applied.unwrap_or_else(|| render_unknown(visit)),
            payload::render_body(visit, &conflict.payload, conflict.payload_bytes),
        ]);
        return rows;
    };
    let field_names: BTreeSet<&String> = applied.keys().chain(received.keys()).collect();
    let rows = field_names.into_iter().map(|name| {
        let values = [&applied, &received].map(|members| members.get(name).copied());
        let [one, other] = values.map(|value| value.map(|value| Json::parse(value.as_bytes()).ok()));
        let [applied, received] = values.map(|value| render_value(value, one == other));
        [text(name.as_str()), applied, received]
    });
    rows.collect()
}

pub async fn resolve(visit: &Visit<'_>) -> PageResult {
    let id = visit.parse_subject()?;
    let inbox = visit.store(None).await?.inbox(visit.config)?;
    let subject = html! {
        @if let Some(conflict) = inbox.conflict(id).await? {
            (text(conflict.consumer.as_str())) " · " (text(conflict.business_key.as_str())) " · "
            (render_compared(visit, &conflict, &conflict.comparison))
        }
    };
    let is_resolved = match visit.field("action") {
        Some("keep") => {
            let label = visit.say("Drop 1 message", "放弃 1 条消息");
            let warning = visit.say("The later message is never applied.", "后到的消息将不会生效。");
            if let Some(question) =
                question::ask_once(visit, (label, warning), &subject, &conflict_link(visit, id))
            {
                return Ok(question);
            }
            inbox.keep_conflict(id, &visit.audit()).await?
        }
        Some("reprocess") => {
            let audit = visit.audit_with_note()?;
            let label = visit.say("Reprocess 1 message", "重新处理 1 条消息");
            let warning = visit.say(
                "The later message is applied in addition to the first, whose changes stay.",
                "后到的消息会在第一条之外再生效一次，第一条的效果不会撤销。",
            );
            if let Some(question) =
                question::ask_once(visit, (label, warning), &subject, &conflict_link(visit, id))
            {
                return Ok(question);
            }
            inbox.reprocess_conflict(id, &audit).await?
        }
        _ => {
            return Err(visit.failure(
                StatusCode::BAD_REQUEST,
                "The action must be keep or reprocess.",
                "操作只能是 keep 或 reprocess。",
            ));
        }
    };
    if !is_resolved {
        return Err(visit.failure(
            StatusCode::CONFLICT,
            "Nothing was changed: the conflict is already resolved, is being reprocessed, or does not exist.",
            "未执行任何操作：它已不再等待处理。",
        ));
    }
    Ok(following::redirect(visit, &format!("conflict/{id}"), &[]))
}

fn conflict_link(visit: &Visit<'_>, id: i64) -> String {
    visit.link(&format!("conflict/{id}"), &[])
}
