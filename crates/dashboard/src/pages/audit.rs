//! The Audit page: operators' actions from `consign_audit`, newest first. Each database stores the entries about
//! its own rows, and has its own tab.

use consign_store::operators::local_time::LocalTimes;
use maud::html;

use super::parts::{ROWS, event_link, local_date, search_link, table, tabs, text};
use super::visit::{PageResult, Visit};
use super::{filter, frame};
use crate::HOME;

/// Renders one page of the log of `[store]`, or of the database of the outbox that the request names.
pub async fn show(visit: &Visit<'_>) -> PageResult {
    let outbox = visit.field("outbox").map(|_| visit.outbox()).transpose()?;
    let store = visit.store(outbox).await?;
    let database = match outbox {
        Some(outbox) => store.outbox(outbox)?.database().clone(),
        None => store.home.clone(),
    };

    let before = visit.field("before").and_then(|before| before.parse().ok()).unwrap_or(i64::MAX);
    let sought = filter::read_parameter(visit, "text")?.map(str::trim);
    // The log writes `delivery:3` as `delivery 3:`, and a conflict likewise.
    let numbered = sought
        .and_then(|text| text.split_once(':'))
        .filter(|(kind, number)| ["delivery", "conflict"].contains(kind) && number.parse::<u64>().is_ok());
    let stored = numbered.map(|(kind, number)| format!("{kind} {number}:"));
    let lines = database.audit(before, stored.as_deref().or(sought), ROWS).await?;
    let times = LocalTimes::read(&database, lines.iter().map(|line| &*line.at)).await;

    let rows = lines.iter().map(|line| {
        let subject = line.subject.as_str();
        [
            local_date(&times, line.at.as_str()),
            text(line.by.actor.as_str()),
            text(line.action.as_str()),
            // Link the subject to its page. The first word of the action, as in `dead_delivery_try`, gives the
            // kind of subject, and the first number in the subject is the id of a dead delivery or conflict.
            match (
                line.action.split('_').next(),
                subject.split([':', ' ']).find_map(|word| word.parse::<i64>().ok()),
            ) {
                (Some("event"), _) => event_link(visit, Some(subject)),
                (Some(kind @ ("dead" | "conflict")), Some(number)) => {
                    let page = if kind == "dead" { "delivery" } else { kind };
                    html! { a href=(visit.link(&format!("{page}/{number}"), &[])) { (text(subject)) } }
                }
                (Some("task"), _) => search_link(visit, Some(subject)),
                _ => text(subject),
            },
            text(line.by.detail.as_deref()),
        ]
    });

    let here = visit.field("outbox").unwrap_or_default();
    // One tab per database, as its label and its value of the parameter `outbox`.
    let elsewhere = visit.config.outboxes.iter().filter(|outbox| outbox.database.is_some());
    let databases: Vec<_> =
        std::iter::once((HOME, "")).chain(elsewhere.map(|outbox| (&*outbox.name, &*outbox.name))).collect();

    let content = html! {
        @if databases.len() > 1 {
            (tabs(databases.into_iter().map(|(name, outbox)| (name, visit.link("audit", &[("outbox", outbox)]), outbox == here))))
        }
        form.filter action=(visit.link("audit", &[])) {
            input type="hidden" name="outbox" value=(here);
            label {
                span.quiet { (visit.say("User, action, subject or note contains", "操作人、操作、对象或备注包含")) }
                input name="text" value=[sought] maxlength=(filter::LENGTH_MAX) autocomplete="off";
            }
            div { button { (visit.say("Filter", "筛选")) } }
        }
        (table(visit.say(["Time", "User", "Action", "Subject", "Note"], ["时间", "操作人", "操作", "对象", "备注"]), rows))
        @if lines.is_empty() && sought.is_some() { p.notice { (visit.say("No actions match the filter.", "没有符合条件的操作记录。")) } }
        @else if lines.is_empty() { p.notice { (visit.say("No actions have been recorded.", "这里没有操作记录。")) } }
        @if let Some(last) = lines.get(ROWS as usize - 1) {
            p {
                a rel="next" href=(visit.link("audit", &[("outbox", here), ("text", sought.unwrap_or_default()), ("before", &last.id.to_string())])) { (visit.say("Next page", "下一页")) }
            }
        }
    };
    Ok(frame::page(visit, visit.say("Audit", "审计"), &content))
}
