//! The flags that turn the optional lines of SQL files on and off. A line such as `-- ? by_key: AND …` is part of
//! its statement only if the flag is set; see [`crate::statement`].
//!
//! The build script defines a constant for each name in a `-- ?` condition: `by_key` is `Flag::BY_KEY`, and the
//! status `NEW` is `Flag::STATUS_NEW`. A misspelled name in Rust does not compile. In an SQL file, it creates a
//! constant that nothing uses, which fails the lint. Only the constants of columns may be unused, because
//! [`TableShape::present`](crate::table::introspection::TableShape::present) sets those by name.

/// A name in a `-- ?` condition. A statement is rendered with pairs of a flag and whether it is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flag(&'static str);

include!(concat!(env!("OUT_DIR"), "/flags.rs"));

impl Flag {
    pub(crate) const fn name(self) -> &'static str {
        self.0
    }
}

/// Returns the flags of the standard statuses. Only the flag of `status` is set.
pub(crate) fn status_flags(status: &str) -> [(Flag, bool); 5] {
    [Flag::STATUS_NEW, Flag::STATUS_SENDING, Flag::STATUS_SENT, Flag::STATUS_DEAD, Flag::STATUS_DISCARDED]
        .map(|flag| (flag, flag.0 == status))
}

/// Returns the names of the flags that are set.
pub(crate) fn enabled_flags(flags: impl IntoIterator<Item = (Flag, bool)>) -> impl Iterator<Item = String> {
    flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.0.to_owned())
}
