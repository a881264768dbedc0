//! What became of an event at a provider. Pure.

use std::fmt::Write;

use crate::output::shortened;
use consign_config::Config;
use consign_core::effect::{LearntBy, Verdict};
use consign_store::effect::EffectRecords;

use super::Contents;
use super::report::{Evidence, Handoff, Lines, Reason};
use crate::effects::Open;
use crate::places::Answer;

/// Of a body, so many characters are shown.
const BODY_SHOWN: usize = 200;

/// `status` is that of the event's row, unless the row was deleted.
pub fn tell(
    lines: &mut Lines<'_>,
    config: &Config,
    (id, destination): (&str, &str),
    status: Option<&str>,
    records: &Answer<EffectRecords>,
    contents: Contents,
) {
    let here = (Handoff::Effect, destination);
    // That is said of brokers. What is not known of a provider follows here.
    lines.withdraw(Reason::Unaskable);
    let records = match records {
        Ok(records) => records,
        Err(silence) => return lines.unknown(here, silence.reason, &silence.text),
    };
    if let Some(result) = records.results.get(id) {
        let answer = &result.answer;
        let (evidence, how) = match (answer.verdict, answer.learnt_by) {
            (Verdict::Rejected, _) => (Evidence::Recorded, "the provider rejected it"),
            (Verdict::Confirmed, LearntBy::Answer) => (Evidence::Proved, "the provider has answered"),
            (Verdict::Confirmed, LearntBy::Lookup) => (Evidence::Proved, "a look-up found it"),
            (Verdict::Confirmed, LearntBy::Person) => {
                (Evidence::Recorded, "somebody found out that it was done")
            }
        };
        let body = (!answer.body.is_empty())
            .then(|| shortened(contents.of(&String::from_utf8_lossy(&answer.body)), BODY_SHOWN));
        let status = answer.status.map(|status| status.to_string());
        let mut text = format!("{how}: key {}", result.key);
        for (name, value) in [
            ("status", &status),
            ("reference", &answer.reference),
            ("request", &answer.request_id),
            ("follow-up", &answer.follow_up),
            ("body", &body),
        ] {
            if let Some(value) = value {
                let _ = write!(text, ", {name} {value}");
            }
        }
        lines.fact(here, evidence, Some(&result.answered_at), text);
        if result.second_reference.is_some() {
            let evidence = if result.doubled { Evidence::Missing } else { Evidence::Recorded };
            lines.fact(here, evidence, None, format!("it {}", Open::doubled(result).text));
        }
    }
    match records.doubt(id).and_then(|_| Open::doubtful(config, &records.doubts[id], status)) {
        Some(open) => {
            let text = if lines.mention(&open.text) { "may have been done: see above" } else { &open.text };
            lines.unknown(here, Reason::Doubtful, &format!("under the key {} it {text}", open.key));
        }
        None if records.results.contains_key(id) => {}
        None => lines.fact(
            here,
            Evidence::Missing,
            None,
            "the call has no result yet, and no request is in doubt",
        ),
    }
}
