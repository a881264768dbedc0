//! Trouble: work of one kind that fails whoever's it is. Processes tell each other about it, so that all of them pause and
//! one tries, and so that what succeeds in one process counts in all.
//!
//! A *scope* is what the pieces of work have in common: a destination, event type and route key for events, whatever a
//! consumer takes for its deliveries. Dates are the database's; processes say and hear how long ago something was.

use std::time::Duration;

// Earlier names, kept so that existing programs compile.
#[doc(hidden)]
pub use self::SystemicFailure as Trouble;
#[doc(hidden)]
pub use self::SystemicFailureNote as TroubleNote;

/// The longest scope in characters; see [`scope`].
const SCOPE_CHARS_MAX: usize = 512;

/// The first character of scopes that are no failures, but entries of the handover between relays with different routes. No
/// destination's name begins with it, and it sorts last, so these entries do not push failures out of a limited answer.
pub(crate) const HANDOVER_MARK: char = '~';

/// What one process found out about a scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SystemicFailureNote {
    /// Work fails there.
    Failed {
        /// Where.
        scope: String,
        /// How long ago the work began that failed.
        ago: Duration,
        /// Why, for people.
        reason: String,
        /// How long nobody is to try; `None` leaves a pause as it is, and begins none.
        pause: Option<Duration>,
    },
    /// Work succeeded there: a pause that began before it ends. Where no trouble is known, nothing happens.
    Succeeded {
        /// Where.
        scope: String,
        /// How long ago.
        ago: Duration,
    },
    /// This process wants to try, to see whether the trouble is over. When the pause has run out, it is renewed for the others
    /// and this call is told so: [`SystemicFailure::probe`].
    Probe {
        /// Where.
        scope: String,
        /// How long the others wait for what comes of it.
        lease: Duration,
    },
}

/// Trouble as all processes know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SystemicFailure {
    /// Where.
    pub scope: String,
    /// How long ago it began. Trouble after a success is new.
    pub since: Duration,
    /// How much of the pause is left, zero when it is time to try; `None` while nothing pauses.
    pub paused: Option<Duration>,
    /// Why work fails there, in the words of the process that said so last.
    pub reason: String,
    /// How long ago work succeeded there for the last time since the trouble is known.
    pub succeeded: Option<Duration>,
    /// True for the one process that is to try now, in the answer to its [`SystemicFailureNote::Probe`].
    pub probe: bool,
}

impl SystemicFailure {
    /// True when work fails there, and nothing has succeeded since that began.
    pub fn is_open(&self) -> bool {
        !self.is_handover() && self.succeeded.is_none_or(|ago| ago > self.since)
    }

    pub(crate) fn is_handover(&self) -> bool {
        self.scope.starts_with(HANDOVER_MARK)
    }
}

impl SystemicFailureNote {
    /// Where.
    pub fn scope(&self) -> &str {
        match self {
            Self::Failed { scope, .. } | Self::Succeeded { scope, .. } | Self::Probe { scope, .. } => scope,
        }
    }

    /// The same, told this much later.
    pub(crate) fn older(mut self, by: Duration) -> Self {
        match &mut self {
            Self::Failed { ago, pause, .. } => {
                *ago += by;
                *pause = pause.map(|pause| pause.saturating_sub(by));
            }
            Self::Succeeded { ago, .. } => *ago += by,
            Self::Probe { .. } => {}
        }
        self
    }
}

/// The scope of this text: cut, so that every store finds it again as it was.
pub fn scope(text: &str) -> String {
    text.chars().filter(|character| *character != '\0').take(SCOPE_CHARS_MAX).collect()
}
