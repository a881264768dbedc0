//! Pairs each *old* message, from the poller that consign replaces, with the outbox row that it came from.
//! `consign preview --compare` then shows how consign's *new* message for that row differs.
//!
//! An old message rarely carries the row's id. So the rows are ranked by the unusual words and numbers that they
//! share with it, and the best are compared in full.

use std::collections::{BTreeSet, HashMap};
use std::fmt::Write;

use consign_broker::envelope::WireMessage;
use consign_operations::output::{printable, printable_json, shortened};
use serde_json::{Value, json};

use super::difference::{PartDifference, Rules};
use super::messages::Previewed;
use super::recorded::{Recorded, text};

/// The number of words that are taken from one message.
const WORDS_MAX: usize = 2000;
/// The number of most similar rows that are compared in full.
const COMPARED_MAX: usize = 20;
const SHOWN_CHARACTERS_MAX: usize = 200;

/// The messages that consign would publish, indexed by their words.
pub struct MessageIndex<'p> {
    messages: Vec<(&'p Previewed, &'p WireMessage)>,
    /// For each word, the places in `messages` of those that have it.
    places: HashMap<&'p [u8], Vec<usize>>,
}

pub struct MessagePair<'a> {
    pub old: &'a Recorded,
    pub new: &'a Previewed,
    /// A score for the words that both messages have. A word that occurs in `n` candidates adds `1 / n`.
    pub similarity: f64,
    pub differences: Vec<PartDifference>,
}

fn words<'t>(texts: impl Iterator<Item = &'t String>, body: Option<&'t [u8]>) -> BTreeSet<&'t [u8]> {
    let parts = texts.map(String::as_bytes).chain(body);
    let words = parts.flat_map(|part| part.split(|byte| byte.is_ascii() && !byte.is_ascii_alphanumeric()));
    words.filter(|word| !word.is_empty()).take(WORDS_MAX).collect()
}

impl<'p> MessageIndex<'p> {
    pub fn new(previewed: &'p [Previewed]) -> Self {
        let messages: Vec<_> =
            previewed.iter().filter_map(|it| Some((it, it.message.as_ref().ok()?))).collect();
        let mut places = HashMap::<_, Vec<_>>::new();
        for (place, (event, message)) in messages.iter().enumerate() {
            let address = message.address.iter().map(|(_, name)| name);
            let texts = address.chain([&event.id]).chain(&event.event_type).chain(&message.key);
            for word in words(texts, message.body.as_deref()) {
                places.entry(word).or_default().push(place);
            }
        }
        Self { messages, places }
    }

    /// Returns whether an event of another type has the same body. The old message may then belong to that event, and
    /// two swapped routes would go unnoticed.
    pub fn is_ambiguous(&self, chosen: &Previewed) -> bool {
        let Ok(own) = &chosen.message else { return false };
        self.messages
            .iter()
            .any(|(it, message)| it.event_type != chosen.event_type && message.body == own.body)
    }

    /// Compares `old` with the message of its most likely row. Returns `None` if no row has a message.
    #[expect(clippy::cast_precision_loss, reason = "there are a few thousand rows at most")]
    pub fn compare(&self, old: &'p Recorded, rules: Rules<'_>) -> Option<MessagePair<'p>> {
        let values = old.headers.iter().chain(&old.properties).map(|(_, value)| value).chain(&old.key);
        let texts: Vec<String> = values.filter_map(text).collect();
        let texts = texts.iter().chain(old.address.iter().map(|(_, name)| name));
        let mut ranked: Vec<_> = self.messages.iter().map(|message| (0.0_f64, *message)).collect();
        for places in words(texts, old.body.as_deref()).into_iter().filter_map(|word| self.places.get(word)) {
            for place in places {
                ranked[*place].0 += 1.0 / places.len() as f64;
            }
        }
        ranked.sort_by(|one, other| other.0.total_cmp(&one.0));
        let comparisons =
            ranked.into_iter().take(COMPARED_MAX).map(|(similarity, (new, message))| MessagePair {
                old,
                new,
                similarity,
                differences: Rules {
                    event_type: new.event_type.as_deref().unwrap_or_default(),
                    timing: new.timing,
                    ..rules
                }
                .differences(old, message),
            });
        // Prefer an equal body, and then an equal message. Among equals, the first is the most similar.
        comparisons.min_by_key(|it| {
            (it.differences.iter().any(PartDifference::is_in_body), !it.differences.is_empty())
        })
    }
}

impl MessagePair<'_> {
    pub fn text(&self) -> String {
        let verdict = if self.differences.is_empty() { "matches the old message." } else { "differs:" };
        let mut text = format!("{} {verdict}\n", self.new.title());
        let shown = |value: &Option<String>| {
            printable(&shortened(value.as_deref().unwrap_or("(none)"), SHOWN_CHARACTERS_MAX))
        };
        for PartDifference { part, old, new, fix, setting } in &self.differences {
            let _ = writeln!(
                text,
                "  {}\n    poller   {}\n    consign  {}",
                printable(part),
                shown(old),
                shown(new)
            );
            let _ = writeln!(text, "    fix      {}", printable(fix));
            if let Some(setting) = setting {
                let _ = writeln!(text, "    setting  {}", printable_json(setting));
            }
        }
        text
    }

    pub fn document(&self) -> Value {
        let differences = (self.differences.iter())
            .map(|it| json!({ "part": it.part, "old": it.old, "new": it.new, "fix": it.fix, "setting": it.setting }));
        json!({
            "outbox": self.new.outbox, "id": self.new.id, "type": self.new.event_type,
            "differences": differences.collect::<Vec<_>>(),
        })
    }
}
