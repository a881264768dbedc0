//! Interprets a provider's response by the configured rules or, if none matches, by its status code.
//!
//! The result is a `Reply`, which tells the relay what the call did:
//!
//! - `Decided`: the provider gave a final answer.
//! - `Invalid`: the provider rejected the request as invalid, and did nothing.
//! - `Rejected`: a client package rejected the message for good.
//! - `Undone`: the call certainly had no effect.
//! - `Open`: the call may have had an effect.
//! - `Stuck`: the provider stored a failure under the idempotency key, and will replay it to every retry.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use consign_core::effect::{Answer, LearntBy, Reply, Verdict};
use consign_core::event::Event;
use consign_core::failure::reason::RETRY_LATER_REMARK;
use consign_core::json::{Json, unmarked};
use consign_core::outcome::{Answerer, FailedAnswer, FailureKind, Outcome, answer_detail, answer_reason};

use super::connection::HttpResponse;
use super::package::{KEY_HEADER, PackageAnswer, RESULT_HEADER};
use super::{Credentials, Options, Url, wall_clock};

/// Default retry delay when the provider is still processing an earlier attempt.
const IN_PROGRESS_RETRY_DELAY: Duration = Duration::from_secs(2);
/// A maintenance page may ask for an hour, but all pushes would then wait long after the maintenance has ended.
const PUSH_PAUSE_MAX: Duration = Duration::from_mins(1);

const NOT_SUCCESS_REMARK: &str = ", which is not the status for success; check the URL, and answer 204 or set \
     success_status (an `answer` rule for a named destination)";

/// Points to the result of a POST that was processed (RFC 9110, section 15.4.4).
const SEE_OTHER: u16 = 303;

/// Headers in which providers return a request id for support cases.
const REQUEST_IDS: [&str; 5] =
    ["request-id", "x-request-id", "twilio-request-id", "paypal-debug-id", "cko-request-id"];

/// Who a request is meant for. That decides which status codes count as this receiver's own answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceiverKind {
    /// An API, such as a payment provider's.
    Provider,
    /// The receiver of a signed webhook, for which only 2xx is a success (Standard Webhooks, "Delivery success and
    /// failure").
    Webhook,
    /// The handler of a consumer with `push_to`. It accepts with 204 by default, and rejects with 422. Any other status may come
    /// from a gateway, a login or a framework in front of it.
    Handler,
}

impl ReceiverKind {
    pub fn of(event: &Event, credentials: &Credentials) -> Self {
        if event.pushed_by().is_some() {
            Self::Handler
        } else if credentials.signing.is_empty() {
            Self::Provider
        } else {
            Self::Webhook
        }
    }

    fn is_success(self, status: u16) -> bool {
        matches!(status, 200..=299) || status == SEE_OTHER && self == Self::Provider
    }
}

/// A condition on the status code and body of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    pub statuses: Vec<RangeInclusive<u16>>,
    /// JSON pointers, each with the values that it may have. All pointers must match. In an answer rule, the
    /// empty pointer also matches a plain-text body, ignoring surrounding whitespace.
    pub values: Vec<(String, Vec<Json>)>,
}

/// A rule that gives a meaning to the responses that match a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerRule {
    pub condition: Condition,
    pub meaning: Meaning,
    /// The type of the follow-up event, which reports the answer to the application through the outbox.
    pub event: Option<String>,
    /// A JSON pointer to the provider's id for the operation, such as a refund id.
    pub reference: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The provider made a final decision.
    Decided(Verdict),
    /// The provider did nothing, and a retry may succeed.
    Refused,
    /// The provider did nothing because the URL is wrong.
    Unroutable,
    /// The provider may or may not have executed the request.
    Unknown,
}

/// A GET request that checks whether the provider executed an earlier call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    pub url: Url,
    /// Matches a response which shows that the call was executed.
    pub found: Condition,
    /// A JSON pointer to the provider's id for the operation. If set, `found` also requires that id.
    pub reference: Option<String>,
    /// The type of the follow-up event, which reports the answer to the application through the outbox.
    pub event: Option<String>,
    /// Matches a response which shows that the provider has no record of the call.
    pub absent: Condition,
    /// The provider's maximum time to process a request and make the result visible to lookups.
    pub settled: Duration,
}

impl Condition {
    /// Returns whether the only pointer is the empty one, so that a plain-text body can match too.
    fn is_about_whole_body(&self) -> bool {
        matches!(&self.values[..], [(pointer, _)] if pointer.is_empty())
    }

    /// Returns whether the response meets the condition, or `None` if that depends on a body that is
    /// incomplete or not JSON.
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

impl HttpResponse {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    fn json(&self) -> Option<Json> {
        self.complete.then(|| Json::parse(&self.body).ok())?
    }

    /// Returns a complete body as one JSON string, without a byte-order mark and surrounding whitespace.
    fn text(&self) -> Option<Json> {
        self.complete.then(|| Json::Text(String::from_utf8_lossy(unmarked(&self.body)).trim().into()))
    }

    /// The content type alone does not decide, because Flask, Django and Express label a plain "ok" as HTML.
    fn is_web_page(&self) -> bool {
        let starts_with = |text: &[u8], start: &[u8]| {
            text.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start))
        };
        let body = unmarked(&self.body).trim_ascii_start();
        let is_labelled =
            self.header("content-type").is_some_and(|it| starts_with(it.as_bytes(), b"text/html"));
        is_labelled && body.starts_with(b"<")
            || starts_with(body, b"<!doctype html")
            || starts_with(body, b"<html")
    }

    /// Returns the part of the body that a reason may quote: none if it contains a credential that was `sent` with
    /// the request, or an initial one, which a replayed response may repeat.
    fn shown_body(&self, options: &Options, sent: &Credentials) -> &[u8] {
        let body = &self.body[..options.answer_bytes.min(self.body.len())];
        let values = sent.headers.values().chain(options.credentials.headers.values());
        // The secret is the last word of a header, as in "Bearer TOKEN". Very short words would match by
        // chance.
        let mut secrets = values.filter_map(|value| value.as_bytes().rsplit(u8::is_ascii_whitespace).next());
        let repeats =
            |secret: &[u8]| secret.len() > 3 && body.windows(secret.len()).any(|part| part == secret);
        if secrets.any(repeats) { &[] } else { body }
    }

    /// Parses `Retry-After`: either seconds, or a date that is compared with the provider's `Date` header.
    fn retry_after(&self) -> Option<Duration> {
        let date = |name| httpdate::parse_http_date(self.header(name)?).ok();
        let asked = match self.header("retry-after")?.parse() {
            Ok(seconds) => Duration::from_secs(seconds),
            Err(_) => date("retry-after")?.duration_since(date("date").unwrap_or_else(wall_clock)).ok()?,
        };
        Some(asked).filter(|asked| !asked.is_zero())
    }

    /// Builds the record of this response, with at most `bytes_max` bytes of its body.
    fn answer(&self, verdict: Verdict, learnt_by: LearntBy, bytes_max: usize) -> Answer {
        Answer {
            status: Some(self.status),
            request_id: REQUEST_IDS.iter().find_map(|name| self.header(name)).map(str::to_owned),
            body: Bytes::copy_from_slice(&self.body[..bytes_max.min(self.body.len())]),
            body_cut: !self.complete || self.body.len() > bytes_max,
            ..Answer::bare(verdict, learnt_by)
        }
    }

    fn refusal(&self, subject: &str) -> Outcome {
        Outcome::Refused {
            reason: format!("{subject} answered {}", self.status),
            retry_after: self.retry_after(),
        }
    }
}

/// Returns the first rule that matches the response. Fails with a remark for the stored reason if the rules
/// cannot decide and the default for the status code would be unsafe.
fn find_matching_rule<'o>(
    options: &'o Options,
    receiver: ReceiverKind,
    response: &HttpResponse,
    json: Option<&Json>,
) -> Result<Option<&'o AnswerRule>, &'static str> {
    let status = response.status;
    // Set once a rule cannot be evaluated. That rule might have matched, so later rules no longer count,
    // unless they match the body as plain text.
    let mut has_unevaluated_rule = false;
    for rule in &options.answers {
        let condition = &rule.condition;
        let by_text =
            condition.is_about_whole_body().then(|| condition.holds(status, response.text().as_ref()));
        // The first result is for the body as plain text, and the second for the body as JSON.
        match (by_text.flatten(), condition.holds(status, json)) {
            (Some(true), _) => return Ok(Some(rule)),
            (_, Some(true)) if !has_unevaluated_rule => return Ok(Some(rule)),
            // A gateway's error page is not JSON, so its status code decides, unless that code means success.
            (None, None) => {
                has_unevaluated_rule |=
                    !response.complete || receiver.is_success(status) && !response.body.is_empty();
            }
            (Some(false), _) | (None, Some(_)) => {}
        }
    }

    // If a rule sets a condition for success, the default must not confirm responses that fail the condition.
    let has_success_condition = |rule: &AnswerRule| {
        let covers = |statuses: &RangeInclusive<u16>| {
            statuses.contains(&status) || status == SEE_OTHER && *statuses.start() < 300
        };
        rule.meaning == Meaning::Decided(Verdict::Confirmed)
            && !rule.condition.values.is_empty()
            && rule.condition.statuses.iter().any(covers)
    };

    if has_unevaluated_rule {
        Err(", and an `answer` rule needs a complete JSON body")
    } else if receiver.is_success(status) && options.answers.iter().any(has_success_condition) {
        Err(", which does not meet the `when` condition for success")
    } else {
        Ok(None)
    }
}

/// Finds the response's meaning by the first matching rule, or else by its status code, and builds the reply.
/// `is_retry` says whether an earlier attempt may have reached the receiver.
pub(super) fn interpret(
    options: &Options,
    sent: &Credentials,
    receiver: ReceiverKind,
    response: &HttpResponse,
    is_retry: bool,
) -> Reply {
    let status = response.status;
    let body = response.json();
    let is_push = receiver == ReceiverKind::Handler;
    // A push's delay is capped, except with status 500, where it delays only this message.
    let retry_after = response
        .retry_after()
        .map(|asked| if is_push && status != 500 { asked.min(PUSH_PAUSE_MAX) } else { asked });

    let answer = |verdict| {
        // A declined event's reason quotes the recorded body, which must not contain a credential.
        let bytes_max = match verdict {
            Verdict::Confirmed => options.answer_bytes,
            Verdict::Rejected => response.shown_body(options, sent).len(),
        };
        response.answer(verdict, LearntBy::Answer, bytes_max)
    };
    let reason = |remark| answer_reason(status, remark, response.shown_body(options, sent));
    let failed = |kind, remark| {
        let by = if is_push { Answerer::Handler } else { Answerer::Provider };
        let detail = answer_detail(status, remark, response.shown_body(options, sent));
        Outcome::Failed(FailedAnswer::new(by, kind, status, &detail, retry_after))
    };
    let in_doubt = |remark| Reply::Open(failed(FailureKind::InDoubt, remark));

    let rule = match find_matching_rule(options, receiver, response, body.as_ref()) {
        Ok(rule) => rule,
        Err(remark) => return in_doubt(remark),
    };

    let package = response.header(RESULT_HEADER).filter(|_| is_push).map(|result| PackageAnswer {
        result,
        key: response.header(KEY_HEADER),
        status,
        retry_after,
        body: response.shown_body(options, sent),
    });
    if let Some(package) = package.as_ref().filter(|_| rule.is_none())
        && let Some(reply) = package.interpret(|| answer(Verdict::Rejected))
    {
        return reply;
    }

    let meaning = match (rule, status) {
        (Some(rule), _) => rule.meaning,
        // A proxy, a stub or a catch-all route answers 200 although no handler has run.
        (None, 200..=299) if is_push && options.push_success.is_some_and(|success| success != status) => {
            return in_doubt(NOT_SUCCESS_REMARK);
        }
        (None, 200..=299) if is_push && response.is_web_page() => {
            return in_doubt(" with a web page, which must be a proxy's or a login's; check the URL");
        }
        // The handler asks to retry this message later. A limit on all requests comes with 429 or 503.
        (None, 500) if is_push && retry_after.is_some() => {
            return Reply::Open(failed(FailureKind::RetryLater, RETRY_LATER_REMARK));
        }
        (None, _) if receiver.is_success(status) => Meaning::Decided(Verdict::Confirmed),
        (None, 302 | SEE_OTHER) if receiver != ReceiverKind::Provider && retry_after.is_none() => {
            return in_doubt(" (redirects are not followed; check the URL, and exempt it from any login)");
        }
        // A handler rejects a message only with 422. These codes may come from a gateway, so the push is retried.
        (None, 400 | 402 | 409 | 411 | 413..=415 | 431 | 451) if is_push => Meaning::Refused,
        // Idempotent APIs answer 409 while another request with the same key is running.
        (None, 409) if is_retry => {
            let reason = reason(", so it may still be processing an earlier attempt");
            return Reply::Open(Outcome::Doubtful {
                reason,
                again: retry_after.or(Some(IN_PROGRESS_RETRY_DELAY)),
            });
        }
        // Idempotent APIs, including consign's, answer 410 to a duplicate whose result has expired.
        (None, 410) if is_retry && !is_push => {
            let remark = " to a retry, so an earlier attempt may have succeeded; ask the provider, then run `consign \
                 dead resolve` or `consign dead requeue --new-effect`";
            return Reply::Open(Outcome::Doubtful { reason: reason(remark), again: None });
        }
        // The URL has moved, does not exist, or takes no POST.
        (None, 301 | 307 | 308 | 404 | 405 | 410) => Meaning::Unroutable,
        // The credentials, the connection or the rate is at fault, and not the event.
        (None, 401 | 403 | 407 | 421 | 425 | 429) => Meaning::Refused,
        // The receiver objects to this particular request.
        (None, 400 | 402 | 409 | 411 | 413..=415 | 422 | 431 | 451) => {
            return Reply::Invalid(answer(Verdict::Rejected));
        }
        (None, 500..=599)
            if !is_push
                && response
                    .header("idempotent-replayed")
                    .is_some_and(|it| it.eq_ignore_ascii_case("true")) =>
        {
            return Reply::Stuck(answer(Verdict::Rejected));
        }
        // Many applications answer a successful POST with 302, and a gateway also answers 503 or 408 when the upstream
        // server failed after it had done the work.
        (None, _) => Meaning::Unknown,
    };

    match meaning {
        Meaning::Decided(verdict) => {
            let reference = rule.and_then(|rule| response.expected_reference(rule.reference.as_deref()?));
            let package = package.filter(|_| verdict == Verdict::Confirmed && reference.is_none());
            let answer =
                Answer { reference, follow_up: rule.and_then(|rule| rule.event.clone()), ..answer(verdict) };
            Reply::Decided(match package {
                Some(package) => package.add_receipt(answer),
                None => answer,
            })
        }
        Meaning::Refused => Reply::Undone(failed(FailureKind::Refused, "")),
        Meaning::Unroutable => {
            let text = reason(" (check the URL; redirects are not followed)");
            Reply::Undone(Outcome::Unroutable { code: status, text })
        }
        Meaning::Unknown => in_doubt(if retry_after.is_some() { " with Retry-After" } else { "" }),
    }
}

impl Lookup {
    /// Interprets the response to a lookup. Returns the answer if the provider executed the call, and `None`
    /// if it has no record of the call. Fails if the response shows neither beyond doubt.
    pub(super) fn read(&self, response: &HttpResponse, bytes_max: usize) -> Result<Option<Answer>, Outcome> {
        let body = response.json();
        let holds = |condition: &Condition| condition.holds(response.status, body.as_ref());
        let reference = self.reference.as_deref().and_then(|pointer| response.reference(pointer).ok());

        // Whether the response has the provider's id, if one is required. As with `holds`, `None` means that
        // the body cannot be read.
        let has_required_id = if self.reference.is_none() || reference.is_some() {
            Some(true)
        } else {
            body.as_ref().map(|_| false)
        };
        let found = holds(&self.found).and_then(|holds| if holds { has_required_id } else { Some(false) });

        match (found, holds(&self.absent)) {
            // If `absent` may match too, only the provider's id proves that the call was executed.
            (Some(true), absent) if absent == Some(false) || reference.is_some() => Ok(Some(Answer {
                reference,
                follow_up: self.event.clone(),
                ..response.answer(Verdict::Confirmed, LearntBy::Lookup, bytes_max)
            })),
            (Some(false), Some(true)) => Ok(None),
            _ => {
                let needs_body = found.is_none() || holds(&self.absent).is_none();
                let cause = response.lenient_json().err().filter(|_| needs_body);
                let cause = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
                Err(response.refusal(&format!("neither `found` nor `absent` matches{cause}: the lookup")))
            }
        }
    }
}
