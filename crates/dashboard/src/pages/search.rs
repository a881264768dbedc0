//! The search box: finds an id, a business key, an aggregate, an event type or the start of an id.
//!
//! Ids and keys are looked up as by `consign trace`. The resulting [`Report`] has `facts` about each event, and
//! lists in `unknown` what could not be determined. One text can have several *readings*, such as the id of one event
//! and the aggregate of others, and the page shows each.

use std::collections::HashMap;

use consign_config::OutboxConfig;
use consign_operations::lookup_errors::of_half;
use consign_operations::places::Places;
use consign_operations::trace::history::HistorySearch;
use consign_operations::trace::readable::make_readable;
use consign_operations::trace::report::{Evidence, Gap, Reason, Report};
use consign_operations::trace::{Tracer, reception, turns};
use consign_store::Outbox;
use consign_store::criteria::Criteria;
use consign_store::trace::Sought;
use futures_util::future::{join_all, join3};
use maud::{Markup, html};

use super::event::{is_outbox_row, open_places, render_facts};
use super::events::{self, EVENTS};
use super::parts::{Level, equivalent_command, event_link, prose, tabs, text};
use super::visit::{PageError, PageResult, Visit};
use super::{filter, frame};
use crate::reply::HttpReply;

/// The results of one kind of search, which may be empty, and whether older events were left out.
type Section = Result<(Markup, bool), PageError>;

/// The results and errors of one kind of search in all outboxes.
#[derive(Default)]
struct Sections {
    shown: Vec<Markup>,
    /// Whether older events were left out.
    is_partial: bool,
}

impl Sections {
    async fn of(searches: Vec<impl Future<Output = Section>>) -> Self {
        let mut all = Self::default();
        for found in join_all(searches).await {
            let (section, is_partial) =
                found.unwrap_or_else(|failure| (Level::Bad.notice(prose(&failure.text)), false));
            all.is_partial |= is_partial;
            all.shown.extend((!section.0.is_empty()).then_some(section));
        }
        all
    }
}

/// Renders the results of every kind of search, or redirects if they show that the text names only one record.
pub async fn show(visit: &Visit<'_>) -> PageResult {
    let Some(sought) = filter::read_parameter(visit, "q")?.map(str::trim).filter(|sought| !sought.is_empty())
    else {
        return Ok(HttpReply::see_other(&visit.link("events", &[])));
    };

    let places = open_places(visit).await;
    let outboxes = &visit.config.outboxes;
    let aggregates: Vec<_> = places
        .outboxes()
        .map(|(name, store)| search_aggregate(visit, &places, name, store, sought))
        .collect();
    let types: Vec<_> = outboxes.iter().map(|outbox| search_type(visit, outbox, sought)).collect();
    let tracing = Box::pin(Tracer { places: &places, contents: visit.contents() }.id_and_key(sought));
    let (mut report, aggregates, types) = join3(tracing, Sections::of(aggregates), Sections::of(types)).await;

    let numbered = link_to_numbered_record(visit, sought);
    let is_partial = report.is_partial() || aggregates.is_partial;
    let is_listed = !aggregates.shown.is_empty() || !types.shown.is_empty();
    if !is_partial
        && !is_listed
        && let Some(link) = link_to_only_record(visit, &report, sought, numbered.as_deref())
    {
        return Ok(HttpReply::see_other(&link));
    }

    make_readable(&places, &mut report).await;
    // The places that lack the text as an id or a key would only distract from another reading.
    let is_traced = if is_listed { has_record(&report, sought) } else { has_trace(&report, sought) };
    if !is_traced {
        keep_failed_lookups(&mut report);
    }
    let is_id = report.facts.iter().any(|fact| is_outbox_row(fact) && fact.event == sought);

    let prefixes: Vec<_> = outboxes.iter().map(|outbox| search_prefix(visit, outbox, sought)).collect();
    let prefixes = Sections::of(prefixes).await;
    let is_empty = report.facts.is_empty() && !is_listed && prefixes.shown.is_empty();
    let sections = [aggregates.shown, types.shown, prefixes.shown].concat();

    let content = html! {
        @if is_partial {
            (render_partial_notice(visit, sought))
        } @else if is_empty && !types.is_partial {
            p.notice { (visit.say("Nothing was found.", "没有找到任何结果。")) }
        }
        @if types.is_partial { (render_type_limit(visit, sought, is_empty && !is_partial)) }
        @if is_id { h2 { (visit.say("The event with this id", "此 ID 的事件")) " · " (event_link(visit, Some(sought))) } }
        (render_facts(visit, &report, sought))
        @if is_traced { (equivalent_command(visit, &["trace", "--", sought])) }
        @if let Some(link) = numbered {
            p { a href=(link) { (visit.say("Open the dead letter or conflict with this number", "查看此编号的死信或冲突")) } }
        }
        @for section in sections { (section) }
    };
    Ok(frame::page(visit, sought, &content))
}

/// Returns the page that a text such as `delivery:3` names. That text may also be a business key.
fn link_to_numbered_record(visit: &Visit<'_>, sought: &str) -> Option<String> {
    let (page, number) =
        sought.split_once(':').filter(|(page, _)| ["delivery", "conflict"].contains(page))?;
    Some(visit.link(&format!("{page}/{}", number.parse::<u64>().ok()?), &[]))
}

/// Returns the page of the one event or numbered record that the text names. A failed lookup may hide another one.
fn link_to_only_record(
    visit: &Visit<'_>,
    report: &Report,
    sought: &str,
    numbered: Option<&str>,
) -> Option<String> {
    if report.unknown.iter().any(|gap| gap.event == sought && gap.is_failed_lookup()) {
        return None;
    }
    if let Some(link) = numbered {
        return (!has_record(report, sought)).then(|| link.to_owned());
    }
    let first = report.facts.first().filter(|first| is_outbox_row(first))?;
    report
        .facts
        .iter()
        .all(|fact| fact.event == first.event)
        .then(|| visit.link("event", &[("id", &first.event)]))
}

/// Reduces a report to the places that could not be searched.
fn keep_failed_lookups(Report { facts, unknown }: &mut Report) {
    unknown.retain(Gap::is_failed_lookup);
    facts.retain(|fact| unknown.iter().any(|gap| gap.why == fact.text));
}

/// Lists the newest events of an aggregate, each with its outcome.
async fn search_aggregate(
    visit: &Visit<'_>,
    places: &Places,
    name: &str,
    store: &Outbox,
    sought: &str,
) -> Section {
    let search = HistorySearch { store, sought: Sought::Aggregate(sought), limit: EVENTS };
    // A missing outbox table counts as no result.
    let mut searched = of_half(false, search.read_newest().await.map_err(Into::into))?;
    let failure = search.complete(&mut searched).await.err();

    let found =
        if searched.events.is_empty() { Vec::new() } else { store.find_by_ids(&searched.events).await? };
    let times = events::read_due_times(store, &found, None).await;
    let ids: Vec<&str> = searched.events.iter().map(String::as_str).collect();
    let outcomes = Box::pin(reception::read_all(places, name, &ids)).await;
    let turns = Box::pin(turns::read_all(places, name, &ids)).await;
    let section = html! {
        @for failure in failure.iter().chain(outcomes.as_ref().err()).chain(turns.as_ref().err()) { (Level::Bad.notice(prose(&failure.text))) }
        @if !searched.events.is_empty() {
            h2 { (visit.say("Events of this aggregate", "此聚合的事件")) " · " (name) }
            (events::list(visit, name, &found, (&times, turns.as_ref().unwrap_or(&HashMap::new())), Some(outcomes.as_ref().unwrap_or(&HashMap::new()))))
            (equivalent_command(visit, &["trace", "--aggregate", sought]))
        }
    };
    Ok((section, searched.more || searched.back_to.is_some()))
}

/// Returns whether a report has more to say than that `sought` is missing or could not be looked up.
pub fn has_trace(report: &Report, sought: &str) -> bool {
    report.unknown.iter().any(|gap| matches!(gap.reason, Reason::RowGone | Reason::KeyNotKnown))
        || has_record(report, sought)
}

/// Returns whether any table has a record of `sought`, or of an event with that key.
fn has_record(report: &Report, sought: &str) -> bool {
    report
        .facts
        .iter()
        .any(|fact| fact.event != sought || !matches!(fact.evidence, Evidence::Missing | Evidence::Unknown))
}

/// Counts the newest events whose type is `sought`.
async fn search_type(visit: &Visit<'_>, outbox: &OutboxConfig, sought: &str) -> Section {
    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let mut criteria = Criteria::new("NEW");
    criteria.event_type = Some(sought.into());
    let mut types = Vec::new();
    let mut is_capped = false;
    for (status, count) in events::count_by_status(visit, &store, &criteria).await? {
        let link = visit.link("events", &[("outbox", &outbox.name), ("status", status), ("type", sought)]);
        is_capped |= count.is_capped && count.matched == 0;
        types.extend((count.matched > 0).then(|| (filter::label_with_count(status, count), link)));
    }

    let section = html! {
        @if !types.is_empty() {
            h2 { (visit.say("Events of this type", "此类型的事件")) (render_outbox_name(visit, outbox)) }
            (tabs(types.iter().map(|(label, link)| (label.as_str(), link.clone(), false))))
        }
    };
    Ok((section, is_capped))
}

/// Lists the events whose id starts with `sought`. The list itself says whether it is partial.
async fn search_prefix(visit: &Visit<'_>, outbox: &OutboxConfig, sought: &str) -> Section {
    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let after =
        filter::read_parameter(visit, "after")?.filter(|_| visit.field("outbox") == Some(&outbox.name));
    let page = store.find_by_prefix(sought, after, EVENTS).await;
    // A service that does not produce events need not have an outbox table.
    let mut page = of_half(visit.config.produces(), page.map_err(Into::into))?;
    page.items.retain(|found| found.event.event_id != sought);
    let times = events::read_due_times(&store, &page.items, None).await;

    let section = html! {
        @if !page.items.is_empty() {
            h2 { (visit.say("Ids that start with this text", "以此开头的事件 ID")) (render_outbox_name(visit, outbox)) }
        }
        (events::list(visit, &outbox.name, &page.items, (&times, &HashMap::new()), Some(&HashMap::new())))
        @match &page.next {
            Some(next) if page.is_cut => {
                @let link = visit.link("search", &[("q", sought), ("outbox", &outbox.name), ("after", next)]);
                (filter::next(visit, &link, Some(text(&**next))))
            }
            Some(_) => p.quiet { (visit.say("More ids match. Type more characters.", "还有更多 ID 符合，请多输入几个字符。")) },
            None => {}
        }
    };
    Ok((section, false))
}

fn render_outbox_name(visit: &Visit<'_>, outbox: &OutboxConfig) -> Markup {
    html! { @if visit.config.outboxes.len() > 1 { " · " (outbox.name) } }
}

/// Says that older events of a key or an aggregate were left out.
pub fn render_partial_notice(visit: &Visit<'_>, sought: &str) -> Markup {
    Level::Warning.notice(html! {
        (visit.say(
            "This search is partial: older events were left out, so more may match.",
            "搜索结果不完整：未包含更早的事件，可能还有其他结果。",
        ))
        (render_filter_links(visit, "key", sought))
    })
}

/// Says that only the newest events were searched for the type. `is_only_result` if nothing else has matched.
fn render_type_limit(visit: &Visit<'_>, sought: &str, is_only_result: bool) -> Markup {
    html! {
        p.notice[is_only_result].quiet[!is_only_result] {
            @if is_only_result {
                (visit.say("No id, key or aggregate matches. ", "没有匹配的 ID、业务键或聚合。"))
            }
            (visit.say("The search by type covered only the newest events.", "按类型只搜索了最新的事件。"))
            (render_filter_links(visit, "type", sought))
        }
    }
}

/// Links to the filter of each outbox, which can go through the older events.
fn render_filter_links(visit: &Visit<'_>, field: &str, sought: &str) -> Markup {
    html! {
        @for outbox in &visit.config.outboxes {
            " " a href=(visit.link("events", &[("outbox", &outbox.name), ("status", "SENT"), (field, sought)])) {
                (visit.say("Continue searching", "继续搜索")) (render_outbox_name(visit, outbox))
            }
        }
    }
}
