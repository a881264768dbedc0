//! Converts a response status into a result.

use crate::code::Code;
use crate::error::CallError;
use crate::generated::messages::Status;

/// Returns an error unless the status is OK. A missing status counts as code 0.
pub(crate) fn check(status: Option<&Status>) -> Result<(), CallError> {
    match status {
        Some(status) if Code::new(status.code) == Code::OK => Ok(()),
        Some(status) => {
            Err(CallError::Answered { code: Code::new(status.code), message: status.message.clone() })
        }
        None => Err(CallError::Answered {
            code: Code::CODE_UNSPECIFIED,
            message: "the response has no status".to_owned(),
        }),
    }
}
