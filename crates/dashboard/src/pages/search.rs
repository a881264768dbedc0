//! The search box: finds an id, a business key, an aggregate, an event type or the start of an id.
//!
//! Ids and keys are looked up as by `consign trace`. The resulting [`Report`] has `facts` about each event, and
//! lists in `unknown` what could not be determined. Searches without an index read only the newest rows, and the
//! page then links to the filters that can continue them.

use consign_config::OutboxConfig;
use consign_operations::lookup_errors::of_half;
use consign_operations::trace::Tracer;
use consign_operations::trace::readable::make_readable;
use consign_operations::trace::report::{Evidence, Reason, Report};
use consign_store::Outbox;
use consign_store::criteria::Criteria;
use consign_store::trace::Sought;
use futures_util::future::{join, join_all};
use maud::{Markup, html};

use super::event::{DEPTH, is_outbox_row, open_places, render_facts};
use super::events::{self, EVENTS};
use super::parts::{Level, equivalent_command, prose, tabs, text};
use super::visit::{PageError, PageResult, Visit};
use super::{filter, frame};
use crate::reply::HttpReply;

/// The results of one kind of search, which may be empty, and whether older events were left out.
type Section = Result<(Markup, bool), PageError>;

/// Redirects if the text identifies one record. Otherwise renders the results of every kind of search.
pub async fn show(visit: &Visit<'_>) -> PageResult {
    let Some(sought) = filter::read_parameter(visit, "q")?.map(str::trim).filter(|sought| !sought.is_empty())
    else {
        return Ok(HttpReply::see_other(&visit.link("events", &[])));
    };
    if let Some((page @ ("delivery" | "conflict"), number)) = sought.split_once(':')
        && let Ok(number) = number.parse::<u64>()
    {
        return Ok(HttpReply::see_other(&visit.link(&format!("{page}/{number}"), &[])));
    }

    // Trace the text as an event id or a business key. A single event gets its own page.
    let places = open_places(visit).await;
    let tracer = Tracer { places: &places, contents: visit.contents(), depth: DEPTH };
    let mut report = tracer.id_or_key(sought).await;
    if let Some(first) = report.facts.first().filter(|first| is_outbox_row(first))
        && report.facts.iter().all(|fact| fact.event == first.event)
    {
        return Ok(HttpReply::see_other(&visit.link("event", &[("id", &first.event)])));
    }

    make_readable(&places, &mut report).await;
    let is_traced = has_trace(&report, sought);
    let mut is_partial = report.unknown.iter().any(|gap| gap.reason == Reason::NotSearched);
    if !is_traced {
        // Keep only the places that could not be searched.
        report.facts.retain(|fact| fact.evidence == Evidence::Unknown);
        report.unknown.retain(|gap| gap.reason != Reason::NotSearched);
    }

    // Also search for the text as an aggregate id, an event type and the start of an id.
    let aggregates = places.outboxes().map(|(name, store)| search_aggregate(visit, name, store, sought));
    let others = visit.config.outboxes.iter().map(|outbox| search_type_or_prefix(visit, outbox, sought));
    let (aggregates, others) = join(join_all(aggregates), join_all(others)).await;
    let mut sections = Vec::new();
    for found in aggregates.into_iter().chain(others) {
        let (section, is_cut) =
            found.unwrap_or_else(|failure| (Level::Bad.notice(prose(&failure.text)), false));
        is_partial |= is_cut;
        sections.extend((!section.0.is_empty()).then_some(section));
    }

    let content = html! {
        @if report.facts.is_empty() && sections.is_empty() {
            p.notice { (visit.say("Nothing was found.", "没有找到任何结果。")) }
        }
        (render_facts(visit, &report, sought))
        @if is_traced { (equivalent_command(visit, &["trace", "--", sought])) }
        @for section in sections { (section) }
        @if is_partial { (render_search_limit(visit, sought)) }
    };
    Ok(frame::page(visit, sought, &content))
}

/// Lists the newest events of an aggregate. Tracing each of them would take too long.
async fn search_aggregate(visit: &Visit<'_>, name: &str, store: &Outbox, sought: &str) -> Section {
    let searched = store.search(Sought::Aggregate(sought), DEPTH, EVENTS).await;
    // A missing outbox table counts as no result.
    let searched = of_half(false, searched.map_err(Into::into))?;
    let found =
        if searched.events.is_empty() { Vec::new() } else { store.find_by_ids(&searched.events).await? };
    let times = events::read_due_times(store, &found, None).await;
    let section = html! {
        @if !searched.events.is_empty() {
            h2 { (visit.say("Events of this aggregate", "此聚合的事件")) " · " (name) }
            (events::list(visit, name, &found, &times, true))
            (equivalent_command(visit, &["trace", "--aggregate", sought]))
        }
    };
    Ok((section, searched.more || searched.back_to.is_some()))
}

/// Returns whether a report has more to say than that `sought` is missing or could not be looked up.
pub fn has_trace(report: &Report, sought: &str) -> bool {
    report.unknown.iter().any(|gap| gap.reason == Reason::RowGone)
        || report.facts.iter().any(|fact| {
            fact.event != sought || !matches!(fact.evidence, Evidence::Missing | Evidence::Unknown)
        })
}

/// Renders the events whose type is `sought` or whose id starts with it.
async fn search_type_or_prefix(visit: &Visit<'_>, outbox: &OutboxConfig, sought: &str) -> Section {
    let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
    let mut criteria = Criteria::new("NEW");
    criteria.event_type = Some(sought.into());
    let mut types = Vec::new();
    let mut is_partial = false;
    for (status, count) in events::count_by_status(visit, &store, &criteria).await? {
        let link = visit.link("events", &[("outbox", &outbox.name), ("status", status), ("type", sought)]);
        is_partial |= count.is_capped && count.matched == 0;
        types.extend((count.matched > 0).then(|| (filter::label_with_count(status, count), link)));
    }

    let after =
        filter::read_parameter(visit, "after")?.filter(|_| visit.field("outbox") == Some(&outbox.name));
    let page = store.find_by_prefix(sought, after, EVENTS).await;
    // A service that does not produce events need not have an outbox table.
    let page = of_half(visit.config.produces(), page.map_err(Into::into))?;
    let times = events::read_due_times(&store, &page.items, None).await;

    let name = html! { @if visit.config.outboxes.len() > 1 { " · " (outbox.name) } };
    let section = html! {
        @if !types.is_empty() {
            h2 { (visit.say("Events of this type", "此类型的事件")) (name) }
            (tabs(types.iter().map(|(label, link)| (label.as_str(), link.clone(), false))))
        }
        @if !page.items.is_empty() { h2 { (visit.say("Ids that start with this text", "以此开头的事件 ID")) (name) } }
        (events::list(visit, &outbox.name, &page.items, &times, true))
        @match &page.next {
            Some(next) if page.is_cut => {
                @let link = visit.link("search", &[("q", sought), ("outbox", &outbox.name), ("after", next)]);
                (filter::next(visit, &link, Some(text(&**next))))
            }
            Some(_) => p.quiet { (visit.say("More ids match. Type more characters.", "还有更多 ID 符合，请多输入几个字符。")) },
            None => {}
        }
    };
    Ok((section, is_partial))
}

/// Says that older rows were not searched, and links to the filters that can search them.
fn render_search_limit(visit: &Visit<'_>, sought: &str) -> Markup {
    let kinds = [
        ("key", visit.say("as a key or aggregate", "按业务键或聚合")),
        ("type", visit.say("as a type", "按类型")),
    ];
    html! {
        p.quiet {
            (visit.say(
                "Only the newest events were searched. Continue with older ones",
                "只搜索了最新的事件。继续搜索更早的事件",
            ))
            @for outbox in &visit.config.outboxes {
                @for (field, label) in kinds {
                    " · " a href=(visit.link("events", &[("outbox", &outbox.name), ("status", "SENT"), (field, sought)])) {
                        (label) @if visit.config.outboxes.len() > 1 { " (" (outbox.name) ")" }
                    }
                }
            }
        }
    }
}
