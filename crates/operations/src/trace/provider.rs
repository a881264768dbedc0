//! Adds the lines of `consign trace` about an event that is an HTTP call, to a provider or to a push handler: first
//! its recorded result, and then any request that is in doubt. This module does no I/O.

use std::fmt::Write;

use crate::output::shortened;
use consign_core::declared::push_id;
use consign_core::effect::{LearntBy, Verdict};
use consign_store::effect::{EffectRecords, ResultRecord};

use super::Contents;
use super::links::LinkTarget;
use super::report::{Evidence, Handoff, Reason, TraceLines};
use crate::effects::{Open, is_declined};
use crate::places::{self, Answer, Sender};
use crate::push;

/// Maximum number of characters shown of a response body.
const BODY_SHOWN: usize = 200;

/// Adds the lines about the call. `status` is the event's status, or `None` if its row was deleted.
pub fn report(
    lines: &mut TraceLines<'_>,
    sender: &Sender,
    (id, destination): (&str, &str),
    status: Option<&str>,
    records: &Answer<EffectRecords>,
    contents: Contents,
) {
    let config = &sender.config;
    let here = (Handoff::Effect, destination);
    // The report of the attempts has noted that a broker cannot be queried for one message. That does not apply to
    // an HTTP call, whose records follow.
    lines.withdraw(Reason::NotQueryable);
    let records = match records {
        Ok(records) => records,
        Err(failure) => return lines.unknown(here, failure.reason, &failure.text),
    };

    if let Some(result) = records.results.get(id) {
        report_result(lines, sender, result, status, contents);
    }

    // A push to a handler that deduplicates is simply retried, so an unknown outcome is not reported as a
    // doubt.
    let retries_safely = push::retries_safely(config, destination);
    let key = records.reference(id).filter(|_| retries_safely);
    let of_key = key.map(|key| format!(" with the business key {key}")).unwrap_or_default();
    match records
        .doubt(id)
        .filter(|_| !retries_safely)
        .and_then(|_| Open::doubtful(config, &records.doubts[id], status))
    {
        // The call is in doubt. Do not repeat the explanation if an earlier line contains it.
        Some(open) => {
            let text =
                if lines.mention(&open.text) { "may have been executed: see above" } else { &open.text };
            lines.unknown(here, Reason::InDoubt, &format!("the call with the key {} {text}", open.key));
        }
        None if records.results.contains_key(id) => {}
        None if status == Some("DISCARDED") => {
            let text = format!("no result is recorded{of_key}, and no further request is made");
            lines.fact(here, Evidence::Recorded, None, text);
        }
        None if retries_safely => {
            lines.fact(
                here,
                Evidence::Missing,
                None,
                format!("the handler has not accepted the push{of_key}"),
            );
        }
        None => lines.fact(
            here,
            Evidence::Missing,
            None,
            "the call has no result yet, and no request is in doubt",
        ),
    }
}

fn report_result(
    lines: &mut TraceLines<'_>,
    sender: &Sender,
    result: &ResultRecord,
    event_status: Option<&str>,
    contents: Contents,
) {
    let config = &sender.config;
    // The routes may have changed since the call.
    let called = result.destination.as_str();
    // The destination is a push handler if it belongs to a consumer without a queue (a *direct* consumer), or
    // if consumers push to it and no route leads there.
    let consumer = config.direct_consumer(called).map(|it| places::name(sender.neighbour.as_ref(), it));
    let is_direct = consumer.is_some();
    // The verdict takes the last fact of each place, so this one must share its place with the handler's record.
    let here = (Handoff::Effect, consumer.as_deref().unwrap_or(called));
    let is_handler = is_direct || !config.sole_pushers(called).is_empty();

    let answer = &result.answer;
    let (evidence, how) = match (answer.verdict, answer.learnt_by) {
        _ if answer.is_declined_by_operator() => {
            (Evidence::Recorded, "an operator recorded that the provider declined the call")
        }
        _ if is_declined(answer) => (Evidence::Recorded, "the provider declined the call"),
        (Verdict::Confirmed, LearntBy::Person) if answer.receipt.is_some() => {
            (Evidence::Recorded, "an operator marked the task as done, which wrote only its marker")
        }
        (Verdict::Rejected, _) if is_direct && event_status == Some("DISCARDED") => {
            (Evidence::Recorded, "not applied: the handler rejected the push, and the event was discarded")
        }
        (Verdict::Rejected, _) if is_direct => (Evidence::Missing, "the handler rejected the push"),
        // A proxy can answer with 2xx too, so only the handler's marker proves that a push was applied.
        (Verdict::Confirmed, LearntBy::Answer) if is_handler => {
            (Evidence::Recorded, "the handler accepted the push")
        }
        (Verdict::Rejected, _) => (Evidence::Recorded, "the provider rejected the call"),
        (Verdict::Confirmed, LearntBy::Answer) => (Evidence::Proved, "the provider confirmed the call"),
        (Verdict::Confirmed, LearntBy::Lookup) => (Evidence::Proved, "a lookup confirmed the call"),
        (Verdict::Confirmed, LearntBy::Person) => (Evidence::Recorded, "an operator confirmed the call"),
    };

    let body = (!answer.body.is_empty())
        .then(|| shortened(contents.of(&String::from_utf8_lossy(&answer.body)), BODY_SHOWN));
    let status = answer.status.map(|status| status.to_string());
    let key = if is_direct { push_id(&sender.outbox.name, &result.key) } else { result.key.clone() };
    // No provider sees the id of a push.
    let mut text = format!("{how}: {} {key}", if is_handler { "webhook-id" } else { "key" });
    for (name, value) in [
        ("status", &status),
        (if is_handler { "business key" } else { "reference" }, &answer.reference),
        (if answer.learnt_by == LearntBy::Person { "reference" } else { "request" }, &answer.request_id),
        ("follow-up", &answer.follow_up),
        ("body", &body),
    ] {
        if let Some(value) = value {
            let _ = write!(text, ", {name} {value}");
        }
    }
    lines.fact(here, evidence, Some(&result.answered_at), text);

    // A second reference shows that the provider executed the call twice. `doubled` stays set until an operator
    // resolves that.
    if result.second_reference.is_some() {
        let evidence = if result.doubled { Evidence::Missing } else { Evidence::Recorded };
        lines.fact(here, evidence, None, format!("the call {}", Open::doubled(result).text));
        lines.link(LinkTarget::Calls);
    }
}
