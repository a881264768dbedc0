//! Remembers the sessions that users have ended, because a signed cookie would stay valid until it expires.
//!
//! A sign-out takes effect in this process at once. It also becomes a row of `consign_process` that expires with the
//! session. `board` reads those rows, so the sign-out reaches the other processes and outlasts a restart.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::timeout;

use crate::{Dashboard, lock, unix_time};

/// Starts the subject of a row. The session's id follows.
const SUBJECT: &str = "signed-out ";
/// Maximum number of remembered sessions. Beyond it, all sessions that began before those count as ended.
const ENDED_MAX: usize = 1000;
/// How long a request waits for the database.
const QUERY_WITHIN: Duration = Duration::from_secs(5);

/// Identifies one sign-in. Sessions sort by their expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId {
    /// The expiry time, in seconds since the Unix epoch.
    until: u64,
    random: uuid::Uuid,
}

impl SessionId {
    pub fn new(until: Duration) -> Self {
        Self { until: until.as_secs(), random: uuid::Uuid::new_v4() }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let (until, random) = text.split_once('.')?;
        Some(Self { until: until.parse().ok()?, random: random.parse().ok()? })
    }

    fn remaining(self) -> Duration {
        Duration::from_secs(self.until).saturating_sub(unix_time())
    }
}

impl std::fmt::Display for SessionId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}.{}", self.until, self.random.simple())
    }
}

#[derive(Default)]
pub struct SignOuts {
    ended: Mutex<BTreeSet<SessionId>>,
    /// Set once a request has tried to read the stored sign-outs.
    first_read: OnceCell<()>,
}

impl SignOuts {
    /// Returns whether the session has neither expired nor ended.
    pub fn is_open(&self, session: SessionId) -> bool {
        let ended = lock(&self.ended);
        let may_be_forgotten =
            ended.len() == ENDED_MAX && ended.first().is_some_and(|first| session < *first);
        !session.remaining().is_zero() && !ended.contains(&session) && !may_be_forgotten
    }

    /// Adds the sign-outs among the rows of `consign_process`.
    pub fn add_stored(&self, rows: &[(String, String)]) {
        self.add(rows.iter().filter_map(|(subject, _)| SessionId::parse(subject.strip_prefix(SUBJECT)?)));
    }

    /// Returns whether there is room for further sessions.
    fn add(&self, sessions: impl IntoIterator<Item = SessionId>) -> bool {
        let mut ended = lock(&self.ended);
        ended.extend(sessions);
        ended.retain(|session| !session.remaining().is_zero());
        while ended.len() > ENDED_MAX {
            ended.pop_first();
        }
        ended.len() < ENDED_MAX
    }
}

/// Reads the stored sign-outs before this process accepts its first cookie. If that fails, `board` reads them later.
pub async fn read_once(dashboard: &Dashboard) {
    let read = || async {
        let rows = timeout(QUERY_WITHIN, async { anyhow::Ok(dashboard.home().await?.held().await?) });
        if let Ok(Ok(rows)) = rows.await {
            dashboard.sign_outs.add_stored(&rows);
        }
    };
    dashboard.sign_outs.first_read.get_or_init(read).await;
}

/// Ends a session. If the database cannot store that, the session ends only in this process.
pub async fn end_session(dashboard: &Dashboard, session: SessionId) {
    let has_room = dashboard.sign_outs.add([session]);
    let store = async {
        // Relays read this table too, so a user must not be able to fill it.
        anyhow::ensure!(has_room, "{ENDED_MAX} sign-outs are already stored");
        let home = dashboard.home().await?;
        anyhow::Ok(home.hold(&format!("{SUBJECT}{session}"), &dashboard.id, "", session.remaining()).await?)
    };
    if let Err(error) = timeout(QUERY_WITHIN, store).await.unwrap_or_else(|late| Err(late.into())) {
        tracing::warn!(
            %error,
            "cannot store a sign-out in consign_process, so other processes still accept a copy of its cookie; \
             to end that session everywhere, change the token"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_stays_ended_when_more_sign_outs_follow_than_are_remembered() {
        let in_hours = |hours| SessionId::new(unix_time() + Duration::from_hours(hours));
        let sign_outs = SignOuts::default();
        let first = in_hours(1);
        assert!(sign_outs.is_open(first) && sign_outs.add([first]));

        assert!(!sign_outs.add((0..ENDED_MAX).map(|_| in_hours(2))));

        assert_eq!(lock(&sign_outs.ended).len(), ENDED_MAX);
        assert!(!sign_outs.is_open(first) && sign_outs.is_open(in_hours(3)));
    }
}
