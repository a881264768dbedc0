//! Classifies the error of a request to SQS or SNS, or of one entry of a batch. By its [`AwsFailureKind`], the
//! destination chooses an outcome, and the source and the operator's commands decide whether to retry.

use std::error::Error;

use aws_credential_types::provider::error::CredentialsError;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use hyper_util::client::legacy::Error as HttpError;

const TEXT_CHARS_MAX: usize = 400;
const CREDENTIALS_ADVICE: &str = "check the role of this process, its AWS_* variables and its clock";
const KMS_ADVICE: &str =
    "enable the KMS key, and allow kms:GenerateDataKey and kms:Decrypt in the key's policy";

/// The codes for invalid credentials, from the "Common errors" pages of both services.
const CREDENTIALS_CODES: [&str; 12] = [
    "ExpiredToken",
    "IncompleteSignature",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "InvalidSecurity",
    "InvalidSignature",
    "MissingAuthenticationToken",
    "OptInRequired",
    "RequestExpired",
    "RequestTimeTooSkewed",
    "SignatureDoesNotMatch",
    "UnrecognizedClient",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AwsFailureKind {
    /// The queue or topic does not exist.
    Missing,
    /// The topic exists, and has no subscription.
    Unsubscribed,
    /// A policy forbids this queue or topic, or its encryption key cannot be used.
    Denied,
    Throttled,
    /// There are no credentials, or the service rejects them.
    Credentials,
    /// The service blames the request for any other reason.
    Invalid,
    /// The service blames itself, so the request may have had its effect.
    Server,
    /// No connection could be opened.
    NotSent,
    /// The connection ended before a complete response.
    Lost,
    TimedOut,
}

#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct AwsFailure {
    pub kind: AwsFailureKind,
    pub text: String,
}

impl AwsFailure {
    pub fn new(kind: AwsFailureKind, text: impl Into<String>) -> Self {
        let printable = |character: char| if character.is_control() { ' ' } else { character };
        Self { kind, text: text.into().chars().map(printable).take(TEXT_CHARS_MAX).collect() }
    }

    pub fn of_request<E: ProvideErrorMetadata + Error + 'static>(error: &SdkError<E>) -> Self {
        if let SdkError::ServiceError(response) = error {
            let status = response.raw().status().as_u16();
            return match (error.code(), status) {
                (Some(code), _) => Self::of_code(code, error.message(), (400..500).contains(&status)),
                (None, 429) => Self::new(AwsFailureKind::Throttled, "HTTP status 429"),
                // Such a response comes from a proxy or from a wrong endpoint, and says nothing about a message.
                (None, _) => Self::new(
                    AwsFailureKind::Server,
                    format!("HTTP status {status} without an AWS error code"),
                ),
            };
        }
        let causes: Vec<_> = std::iter::successors(error.source(), |&cause| cause.source()).collect();
        let root = causes.last().map_or_else(|| error.to_string(), ToString::to_string);
        if causes.iter().any(|cause| cause.is::<CredentialsError>()) {
            return Self::new(
                AwsFailureKind::Credentials,
                format!("no AWS credentials; {CREDENTIALS_ADVICE}: {root}"),
            );
        }
        if causes.iter().any(|cause| cause.downcast_ref().is_some_and(HttpError::is_connect)) {
            return Self::new(AwsFailureKind::NotSent, format!("cannot connect: {root}"));
        }
        Self::new(AwsFailureKind::Lost, root)
    }

    /// Classifies an error code of the service. SQS has two spellings of most codes, one for each protocol.
    pub fn of_code(code: &str, message: Option<&str>, is_sender_fault: bool) -> Self {
        let name = code.trim_start_matches("AWS.SimpleQueueService.").trim_end_matches("Exception");
        if CREDENTIALS_CODES.contains(&name) {
            // The message for a wrong signature quotes the signed headers, which include the session token.
            return Self::new(
                AwsFailureKind::Credentials,
                format!("AWS rejects the credentials ({code}): {CREDENTIALS_ADVICE}"),
            );
        }
        let kind = match name {
            "NonExistentQueue" | "QueueDoesNotExist" | "NotFound" => AwsFailureKind::Missing,
            _ if name.contains("Throttl") || name == "OverLimit" => AwsFailureKind::Throttled,
            "AccessDenied" | "AuthorizationError" | "NotAuthorized" => AwsFailureKind::Denied,
            _ if name.to_ascii_lowercase().starts_with("kms") => {
                // The advice comes first, because the service's message is long and may be cut.
                return Self::new(
                    AwsFailureKind::Denied,
                    format!("{code}: {KMS_ADVICE}: {}", message.unwrap_or_default()),
                );
            }
            "RequestTimeout" => AwsFailureKind::Server,
            _ if is_sender_fault => AwsFailureKind::Invalid,
            _ => AwsFailureKind::Server,
        };
        Self::new(kind, message.map_or_else(|| code.to_owned(), |message| format!("{code}: {message}")))
    }

    /// Returns whether every request would fail in this way, whatever its queue or topic.
    pub const fn is_outage(&self) -> bool {
        matches!(
            self.kind,
            AwsFailureKind::Credentials
                | AwsFailureKind::NotSent
                | AwsFailureKind::Lost
                | AwsFailureKind::TimedOut
        )
    }

    /// Returns whether the service is down or overloaded. Unlike [`Self::is_transient`], this excludes a refused login.
    pub const fn is_unavailable(&self) -> bool {
        matches!(
            self.kind,
            AwsFailureKind::Throttled
                | AwsFailureKind::Server
                | AwsFailureKind::NotSent
                | AwsFailureKind::Lost
                | AwsFailureKind::TimedOut
        )
    }

    /// Returns whether the same request may succeed soon.
    pub const fn is_transient(&self) -> bool {
        !matches!(self.kind, AwsFailureKind::Missing | AwsFailureKind::Denied | AwsFailureKind::Invalid)
    }
}
