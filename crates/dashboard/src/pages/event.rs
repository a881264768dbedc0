//! The page of one event: its trace, as in `consign trace`, its payload, and the actions that its status allows.
//!
//! A trace is a [`Report`] of *facts*. Each [`Fact`] belongs to a step ([`Handoff`]: outbox, publish or processing)
//! and a *place*, such as an outbox or a consumer. Its [`Evidence`] says how certain it is. A *gap* is something
//! that the trace could not determine. `search` renders its traces with this file too.

use std::sync::Arc;

use consign_config::OutboxConfig;
use consign_core::event::EventId;
use consign_operations::changes::crossing::ConsumerChanges;
use consign_operations::horizon;
use consign_operations::places::Places;
use consign_operations::push_replay::PushReplay;
use consign_operations::trace::Tracer;
use consign_operations::trace::links::{LinkTarget, RecordLink};
use consign_operations::trace::readable::make_readable;
use consign_operations::trace::report::{Evidence, Fact, Handoff, Report};
use consign_operations::trace::verdict::TraceVerdict;
use consign_socket::lookup;
use maud::{Markup, html};

use super::other_services::RecordList;
use super::parts::{Level, actions, date, equivalent_command, event_link, prose, table, text};
use super::visit::{PageError, PageResult, Visit};
use super::{following, frame, other_services, payload, search};
use crate::lock;

/// Renders the trace, followed by the payload and the actions of each outbox row that has this id.
pub async fn show(visit: &Visit<'_>) -> PageResult {
    let id = requested_id(visit)?;
    let places = open_places(visit).await;
    let mut report = Tracer { places: &places, contents: visit.contents() }.id_or_key(id).await;
    if !search::has_trace(&report, id) && report.facts.iter().all(|fact| fact.evidence == Evidence::Missing) {
        let content = html! {
            p.notice {
                (visit.say(
                    "No event with this id was found. Another service may have sent it, or it was deleted after it was sent. ",
                    "没有找到此 ID 的事件。它可能由其他服务发送，或在发送后已被删除。",
                ))
                a href=(visit.link("search", &[("q", id)])) { (visit.say("Search for this text", "搜索此文本")) }
            }
        };
        return Ok(frame::page(visit, id, &content));
    }

    make_readable(&places, &mut report).await;
    if following::is_active(visit) && is_in_progress(&report, id) {
        let content = html! { (following::render_notice(visit)) (render_steps(visit, report.facts.iter())) };
        return Ok(following::reload_while(true, frame::page(visit, id, &content)));
    }

    let holders: Vec<&Fact> =
        report.facts.iter().filter(|fact| is_outbox_row(fact) && fact.event == id).collect();
    let mut rows = Vec::new();
    for outbox in &visit.config.outboxes {
        if holders.iter().any(|fact| fact.place == outbox.name) {
            // Several outboxes, also of other services, may have this id. The buttons act on only one of them.
            let name = &outbox.name;
            let heading = visit.say(format!("The event in outbox {name}"), format!("发件箱 {name} 中的事件"));
            let row = render_outbox_row(visit, outbox, id).await?;
            rows.push(html! { @if holders.len() > 1 { h2 { (heading) } } (row) });
        }
    }

    let content = html! {
        @if report.is_partial() { (search::render_partial_notice(visit, id)) }
        (render_facts(visit, &report, id))
        @for row in rows { (row) }
        (equivalent_command(visit, &["trace", "--", id]))
    };
    Ok(frame::page(visit, id, &content))
}

/// Returns whether the event still has a step before it, and has become neither a dead letter nor a conflict.
fn is_in_progress(report: &Report, id: &str) -> bool {
    let links =
        report.facts.iter().filter(|fact| fact.evidence == Evidence::Missing).flat_map(|fact| &fact.links);
    let has_failed = links.into_iter().any(|link| !matches!(link.target, LinkTarget::Event(_)));
    matches!(TraceVerdict::of(report, id), TraceVerdict::Stopped(_)) && !has_failed
}

/// Handles the Replay button of a SENT event.
pub async fn replay(visit: &Visit<'_>) -> PageResult {
    let id = requested_id(visit)?;
    let outbox = visit.outbox()?;
    let config = visit.config;
    let store = visit.store(Some(outbox)).await?;
    let latest = visit.site.dashboard.latest_config();
    let name = &outbox.name;
    // A consumer with `push_to` skips the replayed event as a duplicate, so its push is replayed separately.
    let mut pushes = PushReplay::open(&latest, store, name).await?;
    let outbox = store.outbox(outbox)?;
    // A consumer that has since changed its name or key would not recognise the event, and apply it again.
    let changes = ConsumerChanges::read(&latest, store).await?;
    let refusal = changes.check_replay(&latest, name, &outbox, &[id]).await?;
    if let Some(reason) = refusal {
        return Err(anyhow::anyhow!("{reason}; to replay it anyway, use `consign replay --force`").into());
    }
    for note in &changes.unchecked {
        tracing::warn!("{note}");
    }
    let replayed = horizon::replay(config, config.inbox.replay_horizon, &outbox, id, &visit.audit()).await?;
    // The trace on the next page shows a push that could not be replayed.
    pushes.replay(&outbox, &[replayed], Some(&visit.audit())).await?;
    Ok(following::redirect(visit, "event", &[("id", id)]))
}

fn requested_id<'v>(visit: &'v Visit<'_>) -> Result<&'v str, PageError> {
    visit.subject.as_deref().or(visit.field("id")).ok_or_else(|| visit.not_found())
}

/// Returns the connections to all databases and brokers that a trace reads. Once all are open, they are cached
/// until the next reload.
pub async fn open_places(visit: &Visit<'_>) -> Arc<Places> {
    if let Some(places) = lock(&visit.deployment.places).clone() {
        return places;
    }
    let places = Arc::new(Places::open(&visit.deployment.config, lookup::trace_timeout()).await);
    *lock(&visit.deployment.places) = places.are_open().then(|| Arc::clone(&places));
    places
}

/// Returns whether the fact is that the event has a row in an outbox.
pub fn is_outbox_row(fact: &Fact) -> bool {
    (fact.handoff, fact.evidence) == (Handoff::Intent, Evidence::Recorded)
}

/// Renders the verdict and the facts of each event in the report. The event named `title` gets no heading.
pub fn render_facts(visit: &Visit<'_>, report: &Report, title: &str) -> Markup {
    html! {
        @for facts in report.facts.chunk_by(|one, next| one.event == next.event) {
            @let event = &facts[0].event;
            @if event != title { h2 { (event_link(visit, Some(event))) } }
            @let verdict = TraceVerdict::of(report, event);
            (render_verdict(visit, &verdict))
            @if verdict == TraceVerdict::KeyNotKnown {
                p { a href=(visit.link("events", &[("status", "NEW")])) { (visit.say("Open the waiting events", "查看等待中的事件")) } }
            } @else {
                (render_steps(visit, facts.iter()))
            }
            @for gap in report.unknown.iter().filter(|gap| gap.event == *event) {
                p.quiet {
                    strong { (visit.say("Not known: ", "无法得知：")) }
                    (prose(report.sentence(gap).as_str()))
                }
            }
        }
        @if report.facts.iter().any(|fact| fact.text.contains("marker")) {
            p.quiet {
                (visit.say(
                    "A marker is the record of a processed business key, with which a consumer skips duplicates.",
                    "marker 即去重记录：它记下已处理的业务键，消费者据此跳过重复消息。",
                ))
            }
        }
    }
}

fn render_steps<'f>(visit: &Visit<'_>, facts: impl Iterator<Item = &'f Fact>) -> Markup {
    let headings =
        visit.say(["Step", "Where", "Evidence", "Time", "Details"], ["步骤", "位置", "证据", "时间", "说明"]);
    table(headings, facts.map(|fact| render_fact(visit, fact)))
}

fn render_verdict(visit: &Visit<'_>, verdict: &TraceVerdict<'_>) -> Markup {
    let (level, chinese) = match verdict {
        TraceVerdict::Applied(places) => (
            Some(Level::Good),
            format!("已完成：{} 已处理此事件，或已处理与它重复的事件。", places.join("、")),
        ),
        TraceVerdict::Ended => (None, "没有待处理的步骤，各步骤的结果见下表。".into()),
        TraceVerdict::Stopped(fact) => (
            Some(Level::Bad),
            format!("尚未完成，请查看 {} 的“{}”步骤。", fact.place, step_name(visit, fact.handoff)),
        ),
        TraceVerdict::Unknown => (Some(Level::Warning), "有步骤无法检查，因此结果未知。".into()),
        TraceVerdict::NotFound => (None, "没有找到。".into()),
        TraceVerdict::KeyNotKnown => {
            (Some(Level::Warning), "暂时无法确定：业务键由处理函数计算，而有些事件还在等待处理。".into())
        }
    };
    let mut english = format!("{verdict}.");
    english[..1].make_ascii_uppercase();
    let sentence = text(visit.say(english, chinese).as_str());
    let Some(level) = level else { return html! { p.notice { (sentence) } } };
    level.notice(sentence)
}

fn step_name(visit: &Visit<'_>, handoff: Handoff) -> &'static str {
    match handoff {
        Handoff::Intent => visit.say("outbox", "发件箱"),
        Handoff::Broker => visit.say("publish", "发布"),
        Handoff::Effect => visit.say("processing", "处理"),
    }
}

fn render_fact(visit: &Visit<'_>, fact: &Fact) -> [Markup; 5] {
    let handoff = step_name(visit, fact.handoff);
    let (level, evidence) = match fact.evidence {
        Evidence::Proved => (Some(Level::Good), "已证实"),
        // A record may be that of a failure, such as a DEAD row or a rejected call.
        Evidence::Recorded => (None, "有记录"),
        Evidence::Inferred => (None, "推断"),
        Evidence::Missing => (Some(Level::Bad), "缺失"),
        Evidence::Unknown => (Some(Level::Warning), "未知"),
    };
    let evidence = visit.say(fact.evidence.word(), evidence);
    [
        // `consign trace` prints the second word.
        html! { (handoff) " " span.quiet { "(" (fact.handoff.word()) ")" } },
        text(fact.place.as_str()),
        level.map_or_else(|| text(evidence), |level| level.mark(evidence)),
        date(fact.at.as_deref()),
        html! { (prose(&fact.text)) @for link in &fact.links { span.cause { (render_link(visit, link)) } } },
    ]
}

/// Links to a record. An event's page covers all services, but the other pages read only this service's database.
pub fn render_link(visit: &Visit<'_>, RecordLink { owner, target }: &RecordLink) -> Markup {
    let dead_letter = visit.say("Open the dead letter", "查看死信");
    let conflict = visit.say("Open the conflict", "查看冲突");
    let (list, page, label) = match target {
        LinkTarget::Event(id) => {
            return html! { (visit.say("Event ", "事件 ")) (event_link(visit, Some(id))) };
        }
        LinkTarget::DeadDelivery(number) => {
            (RecordList::DeadLetters, format!("delivery/{number}"), dead_letter)
        }
        // A dead event's own page has its forms, and the trace already links to that page.
        LinkTarget::DeadLetters if owner.other_service().is_none() => return html! {},
        LinkTarget::Calls => {
            let label = visit.say("Open the HTTP calls", "查看 HTTP 调用");
            return html! { @if owner.other_service().is_none() { a href=(visit.link("effects", &[])) { (label) } } };
        }
        LinkTarget::DeadLetters => (RecordList::DeadLetters, "dead".into(), dead_letter),
        LinkTarget::Conflict(number) => (RecordList::Conflicts, format!("conflict/{number}"), conflict),
        LinkTarget::Conflicts => (RecordList::Conflicts, "conflicts".into(), conflict),
    };
    if let Some(service) = owner.other_service() {
        return other_services::render_link(visit, service, list);
    }
    html! { a href=(visit.link(&page, &[])) { (label) } }
}

/// Renders the event's payload and the available actions.
async fn render_outbox_row(visit: &Visit<'_>, outbox: &OutboxConfig, id: &str) -> Result<Markup, PageError> {
    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let Some(traced) = store.trace(&EventId::stored(id)).await? else { return Ok(html! {}) };
    Ok(html! {
        @if let Ok(event) = &traced.event {
            @let body = event.payload.as_deref().unwrap_or_default();
            (payload::render_message(visit, &event.headers, body, body.len() as u64))
        }
        @if traced.status == "NEW" { (super::act::retry_one(visit, outbox, &store, id).await?) }
        @if traced.status != "SENT" {
            (super::effects::render_decisions(visit, (outbox, &store), (id, &traced.status), traced.event.as_ref().ok()).await?)
        }
        @if traced.status == "SENT" {
            form method="post" action=(visit.link("event", &[("outbox", &outbox.name), ("id", id)])) {
                (actions(visit, &[("replay", visit.say("Replay with the same id", "以相同 ID 重放"))]))
            }
        }
    })
}
