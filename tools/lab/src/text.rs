//! The lab's user-facing texts, one file per language. A missing translation is a compile error.

mod en;
mod zh;

use super::record::{Action, Actor};
use super::scenario::Scenario;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    /// English.
    #[default]
    En,
    /// Chinese.
    Zh,
}

/// The description of a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Story {
    pub title: &'static str,
    /// What goes wrong, and why.
    pub failure: &'static str,
    pub naive: &'static str,
    pub consign: &'static str,
}

/// The labels and general texts of the report.
#[derive(Clone, Copy, Debug)]
pub struct Words {
    /// Value of the HTML `lang` attribute.
    pub code: &'static str,
    pub heading: &'static str,
    pub introduction: &'static str,
    pub passed: &'static str,
    pub failed: &'static str,
    pub scenario: &'static str,
    /// Column heading for the scenario titles.
    pub failure: &'static str,
    pub backend: &'static str,
    pub naive: &'static str,
    pub consign: &'static str,
    pub lost: &'static str,
    pub doubled: &'static str,
    pub wrong: &'static str,
    /// The result of a side that has lost, doubled and corrupted nothing.
    pub no_defect: &'static str,
    /// Precedes one order number.
    pub order: &'static str,
    /// Precedes several order numbers.
    pub orders: &'static str,
    /// Follows the number of steps that a timeline omits.
    pub left_out: &'static str,
    /// Explains how the defects are counted.
    pub counted: &'static str,
}

impl Language {
    pub const fn words(self) -> &'static Words {
        match self {
            Self::En => &en::WORDS,
            Self::Zh => &zh::WORDS,
        }
    }

    pub const fn story(self, id: Scenario) -> Story {
        match self {
            Self::En => en::story(id),
            Self::Zh => zh::story(id),
        }
    }

    /// Describes where a scenario runs, and how its failure is injected there.
    pub const fn backends(self, id: Scenario) -> &'static str {
        match self {
            Self::En => en::backends(id),
            Self::Zh => zh::backends(id),
        }
    }

    pub const fn actor(self, actor: Actor) -> &'static str {
        match self {
            Self::En => en::actor(actor),
            Self::Zh => zh::actor(actor),
        }
    }

    pub const fn action(self, action: Action) -> &'static str {
        match self {
            Self::En => en::action(action),
            Self::Zh => zh::action(action),
        }
    }
}
