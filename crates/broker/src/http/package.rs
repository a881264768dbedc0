//! Interprets the answer of a client package, which names its result in the header `Consign-Result`, and the
//! event's business key in `Consign-Key`.
//! `docs/reference/clients.md` lists the values. A hand-written endpoint may send them too.

use std::time::Duration;

use consign_core::effect::{Answer, HandlerReceipt, Reply};
use consign_core::failure::reason::RETRY_LATER_REMARK;
use consign_core::outcome::{Answerer, FailedAnswer, FailureKind, Outcome, package_detail};
use percent_encoding::percent_decode_str;

pub(super) const RESULT_HEADER: &str = "consign-result";
pub(super) const KEY_HEADER: &str = "consign-key";
/// The tables would cut a longer key, and no marker has the rest.
const KEY_CHARACTERS_MAX: usize = 255;

/// The parts of a response that has the header.
pub(super) struct PackageAnswer<'r> {
    pub(super) result: &'r str,
    /// Percent-encoded.
    pub(super) key: Option<&'r str>,
    pub(super) status: u16,
    pub(super) retry_after: Option<Duration>,
    /// The part of the body that a reason may quote.
    pub(super) body: &'r [u8],
}

impl PackageAnswer<'_> {
    /// Adds to a success what the handler did. A receipt is ignored if it needs a key, and has none that can be stored.
    pub(super) fn add_receipt(&self, success: Answer) -> Answer {
        let (receipt, reference) = match (self.result, self.business_key()) {
            ("applied", key @ Some(_)) => (HandlerReceipt::Applied, key),
            ("duplicate", key @ Some(_)) => (HandlerReceipt::Duplicate, key),
            ("skipped", _) => (HandlerReceipt::Skipped, None),
            _ => return success,
        };
        Answer { receipt: Some(receipt), reference, ..success }
    }

    fn business_key(&self) -> Option<String> {
        let key = percent_decode_str(self.key?).decode_utf8().ok()?;
        ((1..=KEY_CHARACTERS_MAX).contains(&key.chars().count()) && !key.contains('\0'))
            .then(|| key.into_owned())
    }

    /// Returns `None` for an unknown value, and for one that does not fit the status, which a proxy may have replaced.
    pub(super) fn interpret(&self, rejection: impl FnOnce() -> Answer) -> Option<Reply> {
        let Self { result, status, retry_after, body, .. } = *self;
        let failed = |kind, remark, retry_after| {
            let detail = package_detail(status, remark, body);
            let answer = FailedAnswer::new(Answerer::Handler, kind, status, &detail, retry_after);
            Outcome::Failed(FailedAnswer { reference: self.business_key(), ..answer })
        };

        Some(match (status, result) {
            (500, "error") => Reply::Open(failed(FailureKind::InDoubt, "", None)),
            (500, "retry") => Reply::Open(failed(FailureKind::OwnBackoff, "", retry_after)),
            (500, "later") => Reply::Open(failed(FailureKind::RetryLater, RETRY_LATER_REMARK, retry_after)),
            (500, "busy") => Reply::Open(failed(FailureKind::NotRun, RETRY_LATER_REMARK, retry_after)),
            // No handler can run, so this pauses the type like a 503 with `Retry-After`.
            (500, "unavailable") => {
                Reply::Open(failed(FailureKind::InDoubt, "", Some(retry_after.unwrap_or_default())))
            }
            (422, "rejected") => Reply::Rejected(Answer { reference: self.business_key(), ..rejection() }),
            // A late answer need not be stored, because the package repeats this one without a run.
            (422, "given-up") => Reply::Undone(failed(FailureKind::GivenUp, " and gave the event up", None)),
            _ => return None,
        })
    }
}
