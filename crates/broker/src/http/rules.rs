//! What an answer means: by the config's rules, else by what its status proves.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use consign_core::effect::{Answer, LearntBy, Reply, Verdict};
use consign_core::json::{Json, unmarked};
use consign_core::outcome::{Outcome, UnknownReason, answer_reason};

use super::connection::Response;
use super::{Options, Url, today};

/// When a provider is asked again that is still at the first copy.
const RUNNING: Duration = Duration::from_secs(2);

/// Points to the result of a POST that was processed (RFC 9110, section 15.4.4).
const SEE_OTHER: u16 = 303;

/// Where providers name a request for their support.
const REQUEST_IDS: [&str; 5] =
    ["request-id", "x-request-id", "twilio-request-id", "paypal-debug-id", "cko-request-id"];

/// Which answers something is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    pub statuses: Vec<RangeInclusive<u16>>,
    /// At each of these JSON pointers the body has one of these values. In an answer rule, the empty pointer also
    /// matches a plain-text body, without the white space around it.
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
    fn is_about_whole_body(&self) -> bool {
        matches!(&self.values[..], [(pointer, _)] if pointer.is_empty())
    }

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

    fn text(&self) -> Option<Json> {
        self.whole.then(|| Json::Text(String::from_utf8_lossy(unmarked(&self.body)).trim().into()))
    }

    /// The part of the body that a reason may quote: nothing if the body repeats a configured credential.
    fn shown_body(&self, options: &Options) -> &[u8] {
        let body = &self.body[..options.answer_bytes.min(self.body.len())];
        let values = options.credentials.headers.values();
        let mut secrets = values.filter_map(|value| value.as_bytes().rsplit(u8::is_ascii_whitespace).next());
        let repeats =
            |secret: &[u8]| secret.len() > 3 && body.windows(secret.len()).any(|part| part == secret);
        if secrets.any(repeats) { &[] } else { body }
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

/// The first rule that matches the answer.
///
/// # Errors
/// The rules cannot decide the answer and the default for its status must not; with a remark for the reason.
fn matching<'o>(
    options: &'o Options,
    response: &Response,
    json: Option<&Json>,
) -> Result<Option<&'o AnswerRule>, &'static str> {
    let status = response.status;
    let mut undecided = false;
    for rule in &options.answers {
        let condition = &rule.condition;
        let by_text =
            condition.is_about_whole_body().then(|| condition.holds(status, response.text().as_ref()));
        match (by_text.flatten(), condition.holds(status, json)) {
            (Some(true), _) => return Ok(Some(rule)),
            (_, Some(true)) if !undecided => return Ok(Some(rule)),
            // A gateway's error page is not JSON, and means what its status says unless that is success.
            (None, None) => undecided |= !response.whole || is_success(status) && !response.body.is_empty(),
            (Some(false), _) | (None, Some(_)) => {}
        }
    }
    // Whoever writes a condition for success does not want the default to confirm the answers that fail it.
    let demands_more = |rule: &AnswerRule| {
        let covers = |statuses: &RangeInclusive<u16>| {
            statuses.contains(&status) || status == SEE_OTHER && *statuses.start() < 300
        };
        rule.meaning == Meaning::Decided(Verdict::Confirmed)
            && !rule.condition.values.is_empty()
            && rule.condition.statuses.iter().any(covers)
    };
    if undecided {
        Err(", and an `answer` rule needs a complete JSON body")
    } else if is_success(status) && options.answers.iter().any(demands_more) {
        Err(", which does not meet the `when` condition for success")
    } else {
        Ok(None)
    }
}

fn is_success(status: u16) -> bool {
    matches!(status, 200..=299 | SEE_OTHER)
}

/// What the answer to the first copy of a request means.
pub(super) fn reply(options: &Options, response: &Response) -> Reply {
    read(options, response, false)
}

/// What the answer means when an earlier copy of the request may have arrived.
pub(super) fn reply_to_repeat(options: &Options, response: &Response) -> Reply {
    read(options, response, true)
}

fn read(options: &Options, response: &Response, after_earlier_copy: bool) -> Reply {
    let (status, body, retry_after) = (response.status, response.json(), response.retry_after());
    let answer = |verdict| {
        // The reason of a declined event quotes the recorded body, so that body must not repeat a credential.
        let kept = match verdict {
            Verdict::Confirmed => options.answer_bytes,
            Verdict::Rejected => response.shown_body(options).len(),
        };
        response.answer(verdict, LearntBy::Answer, kept)
    };
    let reason = |remark| answer_reason(status, remark, response.shown_body(options));
    let rule = match matching(options, response, body.as_ref()) {
        Ok(rule) => rule,
        Err(remark) => return Reply::Open(Outcome::Unknown(UnknownReason::Inconclusive(reason(remark)))),
    };
    let meaning = match (rule, status) {
        (Some(rule), _) => rule.meaning,
        (None, _) if is_success(status) => Meaning::Decided(Verdict::Confirmed),
        (None, 409) if after_earlier_copy => {
            let reason = reason(", so it may still be working on an earlier copy");
            return Reply::Open(Outcome::Doubtful { reason, again: retry_after.or(Some(RUNNING)) });
        }
        // Idempotent APIs, including consign's own, answer 410 to a repeat whose result they no longer store.
        (None, 410) if after_earlier_copy => {
            let remark = " to a repeated request, so an earlier copy may have had its effect; ask the provider, then run \
                          `consign dead resolve` or `consign dead requeue --new-effect`";
            return Reply::Open(Outcome::Doubtful { reason: reason(remark), again: None });
        }
        (None, 301 | 307 | 308 | 404 | 405 | 410) => Meaning::Unroutable,
        (None, 401 | 403 | 407 | 421 | 425 | 429) => Meaning::Refused,
        (None, 400 | 402 | 409 | 411 | 413..=415 | 422 | 431 | 451) => {
            return Reply::Invalid(answer(Verdict::Rejected));
        }
        (None, 500..=599)
            if response.header("idempotent-replayed").is_some_and(|it| it.eq_ignore_ascii_case("true")) =>
        {
            return Reply::Stuck(answer(Verdict::Rejected));
        }
        // Many applications answer a successful POST with 302, and a gateway also answers 503 or 408 when the upstream
        // server failed after it had done the work.
        (None, _) => Meaning::Unknown,
    };
    match meaning {
        Meaning::Decided(verdict) => Reply::Decided(Answer {
            reference: rule.and_then(|rule| response.expected_reference(rule.reference.as_deref()?)),
            follow_up: rule.and_then(|rule| rule.event.clone()),
            ..answer(verdict)
        }),
        Meaning::Refused => Reply::Undone(Outcome::Refused { reason: reason(""), retry_after }),
        Meaning::Unroutable => {
            let text = reason(" (check `url`; redirects are not followed)");
            Reply::Undone(Outcome::Unroutable { code: status, text })
        }
        Meaning::Unknown if retry_after.is_some() => {
            Reply::Open(Outcome::Unknown(UnknownReason::Answered { status, retry_after }))
        }
        Meaning::Unknown => Reply::Open(Outcome::Unknown(UnknownReason::Inconclusive(reason("")))),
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
