//! The error for a missing or invalid argument or answer, with which a command exits with 2.

use std::fmt;

use consign_operations::output::{self, Exit};

#[derive(Debug)]
pub struct Usage(pub String);

impl fmt::Display for Usage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

pub fn usage(text: impl fmt::Display) -> anyhow::Error {
    anyhow::Error::msg(Usage(text.to_string()))
}

/// Prints a usage error, and passes any other error on.
pub fn report(error: anyhow::Error) -> anyhow::Result<Exit> {
    output::print_error(error.downcast::<Usage>()?);
    Ok(Exit::Usage)
}
