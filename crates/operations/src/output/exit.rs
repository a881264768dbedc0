//! The exit codes of all commands.

use std::process::ExitCode;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded.
    Fine,
    /// The command failed.
    Failed,
    /// The command line or the config is invalid.
    Usage,
    /// The command ran and found a problem that needs attention.
    Findings,
}

impl Exit {
    pub const fn code(self) -> u8 {
        match self {
            Self::Fine => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Findings => 3,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_codes_are_the_documented_ones() {
        let codes = [Exit::Fine, Exit::Failed, Exit::Usage, Exit::Findings].map(Exit::code);

        assert_eq!(codes, [0, 1, 2, 3]);
    }
}
