//! What an answer means: by the config's rules, else by what its status proves.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use consign_core::effect::{Answer, LearntBy, Reply, Verdict};
use consign_core::json::Json;
use consign_core::outcome::{Doubt, Outcome};

use super::connection::Response;
use super::{Options, Url, today};

/// When a provider is asked again that is still at the first copy.
const RUNNING: Duration = Duration::from_secs(2);

/// Where providers name a request for their support.
const REQUEST_IDS: [&str; 5] =
    ["request-id", "x-request-id", "twilio-request-id", "paypal-debug-id", "cko-request-id"];

/// Which answers something is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    pub statuses: Vec<RangeInclusive<u16>>,
    /// At each of these JSON pointers the body has one of these values.
    pub values: Vec<(String, Vec<Json>)>,
}

/// What answers of one kind mean.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerRule {
    pub condition: Condition,
    pub meaning: Meaning,
    /// The type of the follow-up event.
    pub event: Option<String>,
    /// A JSON pointer to the provider's name for the effect.
    pub reference: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The provider's last word.
    Decided(Verdict),
    /// It did nothing, and may do it later.
    Refused,
    /// It did nothing, since the request went to the wrong place.
    Unroutable,
    /// Nobody knows what it did.
    Unknown,
}

/// How a provider is asked whether an effect was done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    pub url: Url,
    pub found: Condition,
    /// A JSON pointer to the effect's name, without which nothing is found.
    pub reference: Option<String>,
    /// The type of the follow-up event.
    pub event: Option<String>,
    pub absent: Condition,
    /// The provider's longest work on a request, and the delay of its reads.
    pub settled: Duration,
}

impl Condition {
    /// `None` when that depends on a body that did not come whole, or is no JSON.
    fn holds(&self, status: u16, body: Option<&Json>) -> Option<bool> {
        if !self.statuses.iter().any(|statuses| statuses.contains(&status)) {
            return Some(false);
        }
        if self.values.is_empty() {
            return Some(true);
        }
        let body = body?;
        Some(
            self.values
                .iter()
                .all(|(pointer, values)| body.pointer(pointer).is_some_and(|value| values.contains(value))),
        )
    }
}

impl Response {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    fn json(&self) -> Option<Json> {
        self.whole.then(|| Json::parse(&self.body).ok())?
    }

    /// Seconds, or a date by the provider's own clock.
    fn retry_after(&self) -> Option<Duration> {
        let date = |name| httpdate::parse_http_date(self.header(name)?).ok();
        let asked = match self.header("retry-after")?.parse() {
            Ok(seconds) => Duration::from_secs(seconds),
            Err(_) => date("retry-after")?.duration_since(date("date").unwrap_or_else(today)).ok()?,
        };
        Some(asked).filter(|asked| !asked.is_zero())
    }

    fn answer(&self, verdict: Verdict, learnt_by: LearntBy, kept: usize) -> Answer {
        Answer {
            status: Some(self.status),
            request_id: REQUEST_IDS.iter().find_map(|name| self.header(name)).map(str::to_owned),
            body: Bytes::copy_from_slice(&self.body[..kept.min(self.body.len())]),
            body_cut: !self.whole || self.body.len() > kept,
            ..Answer::bare(verdict, learnt_by)
        }
    }

    fn refusal(&self, who: &str) -> Outcome {
        Outcome::Refused {
            reason: format!("{who} answered {}", self.status),
            retry_after: self.retry_after(),
        }
    }
}

pub(super) fn reply(options: &Options, response: &Response) -> Reply {
    let (status, body) = (response.status, response.json());
    let answer = |verdict| response.answer(verdict, LearntBy::Answer, options.answer_bytes);
    let mut matching = None;
    for rule in &options.answers {
        match rule.condition.holds(status, body.as_ref()) {
            Some(true) => {
                matching = Some(rule);
                break;
            }
            // A gateway's page is no JSON, and means what its status says unless that is success.
            None if !response.whole || (200..300).contains(&status) && !response.body.is_empty() => {
                let why = format!(
                    "the provider answered {status}, and a rule needs its body, which is cut or no JSON"
                );
                return Reply::Open(Outcome::Unknown(Doubt::Inconclusive(why)));
            }
            Some(false) | None => {}
        }
    }
    let meaning = match (matching, status) {
        (Some(rule), _) => rule.meaning,
        (None, 200..=299) => Meaning::Decided(Verdict::Confirmed),
        (None, 301 | 307 | 308 | 404 | 405 | 410) => Meaning::Unroutable,
        (None, 401 | 403 | 407 | 421 | 425 | 429) => Meaning::Refused,
        (None, 400 | 402 | 411 | 413..=415 | 422 | 431 | 451) => {
            return Reply::Invalid(answer(Verdict::Rejected));
        }
        (None, 500..=599)
            if response.header("idempotent-replayed").is_some_and(|it| it.eq_ignore_ascii_case("true")) =>
        {
            return Reply::Stuck(answer(Verdict::Rejected));
        }
        (None, 409) => {
            let reason = "the provider answered 409: it is still at an earlier copy".into();
            return Reply::Open(Outcome::Doubtful {
                reason,
                again: response.retry_after().or(Some(RUNNING)),
            });
        }
        // Many applications answer a POST that succeeded with 302, and gateways say 503 also when their upstream died afterwards.
        (None, _) => Meaning::Unknown,
    };
    match meaning {
        Meaning::Decided(verdict) => Reply::Decided(Answer {
            reference: matching.and_then(|rule| response.expected_reference(rule.reference.as_deref()?)),
            follow_up: matching.and_then(|rule| rule.event.clone()),
            ..answer(verdict)
        }),
        Meaning::Refused => Reply::Undone(response.refusal("the provider")),
        Meaning::Unroutable => Reply::Undone(Outcome::Unroutable {
            code: status,
            text: "from the provider: correct the url; no redirect is followed".into(),
        }),
        Meaning::Unknown => {
            Reply::Open(Outcome::Unknown(Doubt::Answered { status, retry_after: response.retry_after() }))
        }
    }
}

impl Lookup {
    pub(super) fn read(&self, response: &Response, kept: usize) -> Result<Option<Answer>, Outcome> {
        let body = response.json();
        let holds = |condition: &Condition| condition.holds(response.status, body.as_ref());
        let reference = self.reference.as_deref().and_then(|pointer| response.reference(pointer).ok());
        let named = if self.reference.is_none() || reference.is_some() {
            Some(true)
        } else {
            body.as_ref().map(|_| false)
        };
        let found = holds(&self.found).and_then(|holds| if holds { named } else { Some(false) });
        match (found, holds(&self.absent)) {
            (Some(true), absent) if absent == Some(false) || reference.is_some() => Ok(Some(Answer {
                reference,
                follow_up: self.event.clone(),
                ..response.answer(Verdict::Confirmed, LearntBy::Lookup, kept)
            })),
            (Some(false), Some(true)) => Ok(None),
            _ => {
                let needs_body = found.is_none() || holds(&self.absent).is_none();
                let cause = response.lenient_json().err().filter(|_| needs_body);
                let cause = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
                Err(response.refusal(&format!("neither found nor absent{cause}: the look-up")))
            }
        }
    }
}
