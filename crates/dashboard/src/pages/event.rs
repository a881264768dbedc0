//! The trace of one event, and the search page.

use std::sync::Arc;

use consign_config::OutboxConfig;
use consign_core::event::EventId;
use consign_operations::dead::LetterId;
use consign_operations::horizon;
use consign_operations::places::{Places, TIMEOUT};
use consign_operations::trace::Tracer;
use consign_operations::trace::report::{Evidence, Fact, Handoff, Report};
use maud::{Markup, html};

use super::parts::{Level, actions, command, date, event_link, prose, table, text};
use super::visit::{Answer, Failure, Visit};
use super::{dead, frame, payload};
use crate::lock;
use crate::reply::Reply;

/// Rows searched per status. Lower than for `consign trace`, because a page runs two searches.
const DEPTH: u32 = 4000;

pub async fn show(visit: &Visit<'_>) -> Answer {
    let (id, places) = (id(visit)?, places(visit).await);
    let report = Tracer { places: &places, contents: visit.contents(), depth: DEPTH }.id_or_key(id).await;
    let mut rows = Vec::new();
    for outbox in &visit.config.outboxes {
        if report.facts.iter().any(|fact| is_row(fact) && fact.event == id && fact.place == outbox.name) {
            rows.push(row(visit, outbox, id).await?);
        }
    }
    let content = html! { (lines(visit, &report, id)) @for row in rows { (row) } (command(visit, &["trace", "--", id])) };
    Ok(frame::page(visit, id, &content))
}

/// Searches for an exact dead letter id, conflict id, event id, business key or aggregate id.
pub async fn search(visit: &Visit<'_>) -> Answer {
    let sought = visit.field("q").map(str::trim).ok_or_else(|| visit.not_found())?;
    if let Some((page @ ("delivery" | "conflict"), number)) = sought.split_once(':')
        && let Ok(number) = number.parse::<u64>()
    {
        return Ok(Reply::see_other(&visit.link(&format!("{page}/{number}"), &[])));
    }
    let places = places(visit).await;
    let tracer = Tracer { places: &places, contents: visit.contents(), depth: DEPTH };
    let (mut report, mut flag) = (tracer.id_or_key(sought).await, "--");
    if report.facts.iter().all(|fact| matches!(fact.evidence, Evidence::Missing | Evidence::Unknown)) {
        let of_aggregate = tracer.aggregate(sought).await;
        if of_aggregate.facts.iter().any(is_row) {
            (report, flag) = (of_aggregate, "--aggregate");
        } else {
            report.add(of_aggregate);
        }
    } else if let Some(first) = report.facts.first().filter(|first| is_row(first))
        && report.facts.iter().all(|fact| fact.event == first.event)
    {
        return Ok(Reply::see_other(&visit.link("event", &[("id", &first.event)])));
    }
    Ok(frame::page(
        visit,
        sought,
        &html! { (lines(visit, &report, sought)) (command(visit, &["trace", flag, sought])) },
    ))
}

pub async fn replay(visit: &Visit<'_>) -> Answer {
    let (id, outbox, config) = (id(visit)?, visit.outbox()?, visit.config);
    let outbox = visit.store(Some(outbox)).await?.outbox(outbox)?;
    horizon::replay(config, config.inbox.replay_horizon, &outbox, id, &visit.audit()).await?;
    Ok(Reply::see_other(&visit.link("event", &[("id", id)])))
}

fn id<'v>(visit: &'v Visit<'_>) -> Result<&'v str, Failure> {
    visit.subject.as_deref().or(visit.field("id")).ok_or_else(|| visit.not_found())
}

async fn places(visit: &Visit<'_>) -> Arc<Places> {
    if let Some(places) = lock(&visit.site.places).clone() {
        return places;
    }
    let places = Arc::new(Places::open(&visit.site.dashboard.config, TIMEOUT).await);
    *lock(&visit.site.places) = places.are_open().then(|| Arc::clone(&places));
    places
}

fn is_row(fact: &Fact) -> bool {
    (fact.handoff, fact.evidence) == (Handoff::Intent, Evidence::Recorded)
}

fn lines(visit: &Visit<'_>, report: &Report, title: &str) -> Markup {
    let headings =
        visit.say(["Step", "Place", "Evidence", "Time", "Details"], ["步骤", "位置", "证据", "时间", "说明"]);
    html! {
        @for facts in report.facts.chunk_by(|one, next| one.event == next.event) {
            @let event = &facts[0].event;
            @if event != title { h2 { (event_link(visit, Some(event))) } }
            (table(headings, facts.iter().map(|fact| line(visit, fact))))
            @for gap in report.unknown.iter().filter(|gap| gap.event == *event) {
                p.quiet {
                    strong { (visit.say("Not known: ", "无法得知：")) }
                    (prose(report.sentence(gap).as_str()))
                }
            }
        }
    }
}

fn line(visit: &Visit<'_>, fact: &Fact) -> [Markup; 5] {
    let handoff = match fact.handoff {
        Handoff::Intent => visit.say("outbox", "发件箱"),
        Handoff::Broker => visit.say("publish", "发布"),
        Handoff::Effect => visit.say("processing", "处理"),
    };
    let (level, evidence) = match fact.evidence {
        Evidence::Proved => (Level::Good, "已证实"),
        Evidence::Recorded => (Level::Good, "有记录"),
        Evidence::Inferred => (Level::Warning, "推断"),
        Evidence::Missing => (Level::Bad, "缺失"),
        Evidence::Unknown => (Level::Warning, "未知"),
    };
    [
        text(handoff),
        text(fact.place.as_str()),
        level.mark(visit.say(fact.evidence.word(), evidence)),
        date(fact.at.as_deref()),
        prose(fact.text.as_str()),
    ]
}

/// Renders the event's payload and the available actions.
async fn row(visit: &Visit<'_>, outbox: &OutboxConfig, id: &str) -> Result<Markup, Failure> {
    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let Some(traced) = store.trace(&EventId::stored(id)).await? else { return Ok(html! {}) };
    Ok(html! {
        @if let Ok(event) = &traced.event {
            @let body = event.payload.as_deref().unwrap_or_default();
            (payload::message(visit, &event.headers, body, body.len() as u64))
        }
        @if traced.status == "DEAD" { (dead::form(visit, &LetterId::of_event(visit.config, outbox, id))) }
        @if traced.status == "SENT" {
            form method="post" action=(visit.link("event", &[("outbox", &outbox.name), ("id", id)])) {
                (actions(visit, &[("replay", visit.say("Replay with the same id", "以相同 ID 重放"))]))
            }
        }
    })
}
