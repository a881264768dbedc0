//! The settings under which consign's statements run, and the scripts that make them.
//!
//! A *pooler* such as PgBouncer may give each transaction another server session. There, each transaction begins with a
//! script of `SET LOCAL` statements, which depends on its purpose. An *own* session, which [`IS_OWN_SESSION`] has
//! proved to serve only one connection, gets the same settings once.

use std::time::Duration;

use crate::driver::database::Purpose;
use crate::driver::server::Ownership;

/// Returns a row if the session was started with this connection's own startup message. A pooler starts its sessions
/// itself, and then applies a client's values with SET, so their source is not `client`. Pgpool-II passes the message
/// on, and keeps the session for this connection until it ends.
pub(super) const IS_OWN_SESSION: &str = "SELECT 1 FROM pg_catalog.pg_settings \
    WHERE name IN ('application_name', 'DateStyle', 'TimeZone') AND source = 'client' HAVING count(*) = 3";

pub(super) const IS_ON_LINUX: &str = "version() LIKE '%linux%'";

/// Does not say READ WRITE, because that would override `default_transaction_read_only`, with which operators
/// stop writes to an old primary.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";

/// Begins a poll, whose implicit transaction would otherwise take `default_transaction_isolation`. A serializable poll that
/// reads past an uncommitted event can make the server abort that event's producer.
const POLL_ISOLATION: &str = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";
/// The same for all statements of an own session.
const SESSION_ISOLATION: &str = "default_transaction_isolation = 'read committed'";

/// Is a statement of its own, so that a proxy that routes by the form of BEGIN treats all of consign's transactions alike.
const READ_ONLY: &str = "SET TRANSACTION READ ONLY";

/// Every statement is short, so JIT compilation would cost more than it saves. The timeouts bound work on the server, which
/// does not notice during a statement that its client has gone.
const COMMON: [&str; 3] = ["jit = off", "lock_timeout = '2s'", "statement_timeout = '10s'"];

/// Keeps consign's own statements on their indexes. Its tables are often new or empty when they are analyzed,
/// and the planner would then scan a whole backlog or all markers. The statements of handlers are not affected.
pub(super) const NO_SCANS: &str = "enable_seqscan = off";
const NO_BITMAPS: &str = "enable_bitmapscan = off";

/// Makes the server plan each claim and settle anew. While the table is empty, a search by id may use any index
/// that contains the id. If that plan were cached, it would be slow once the table has grown.
const NEW_PLANS: &str = "plan_cache_mode = force_custom_plan";

/// Makes the server plan a query once. Without sorts, only the index with the query's order is left to choose, whatever
/// the statistics say at that time.
const KEPT_PLANS: [&str; 2] = ["enable_sort = off", "plan_cache_mode = force_generic_plan"];

/// The scripts of one database.
#[derive(Clone)]
pub(super) struct Scripts {
    /// Begins a transaction with a handler, whose statements keep the usual query plans.
    pub(super) begin_handler: String,
    /// Precedes a query outside a transaction, in the same message.
    pub(super) before_poll: String,
    shared: Begins,
    own: Begins,
    /// Set up an own session for general work, and for claims and settles.
    sessions: [String; 2],
}

/// The scripts that begin a transaction with only consign's own statements.
#[derive(Clone)]
struct Begins {
    general: String,
    read: String,
    with_new_plans: String,
    with_kept_plans: String,
}

impl Scripts {
    /// `configured` are further settings, each in the form that follows `SET`. `silence_max` limits how long a transaction
    /// waits for its client. `is_on_linux` is false until the first connection has shown the server's system.
    pub(super) fn new(configured: &[String], silence_max: Duration, is_on_linux: bool) -> Self {
        let common: Vec<&str> = COMMON.into_iter().chain(configured.iter().map(String::as_str)).collect();
        let idle_limit = idle_limit(silence_max);
        let general = [&common[..], &[NO_SCANS, &idle_limit]].concat();
        let kept_plans = [&KEPT_PLANS[..], &[NO_BITMAPS]].concat();

        let begin = format!("{BEGIN}{}", set_local(&general));
        let local_send_limit = send_limit(silence_max, is_on_linux, true);
        let shared = Begins {
            read: format!("{begin}; {READ_ONLY}"),
            with_new_plans: format!("{begin}{}; {local_send_limit}", set_local(&[NO_BITMAPS, NEW_PLANS])),
            with_kept_plans: format!("{begin}{}; {local_send_limit}", set_local(&kept_plans)),
            general: begin,
        };
        let own = Begins {
            general: BEGIN.into(),
            read: format!("{BEGIN}; {READ_ONLY}"),
            with_new_plans: format!("{BEGIN}{}", set_local(&["enable_sort TO DEFAULT", NEW_PLANS])),
            with_kept_plans: BEGIN.into(),
        };

        let session = format!("RESET ALL{}{}", set(&[SESSION_ISOLATION]), set(&general));
        let relay_session =
            format!("{session}{}; {}", set(&kept_plans), send_limit(silence_max, is_on_linux, false));
        Self {
            begin_handler: format!("{BEGIN}{}", set_local(&common)),
            before_poll: format!("{POLL_ISOLATION}{}{}; ", set_local(&common), set_local(&[NO_SCANS])),
            shared,
            own,
            sessions: [session, relay_session],
        }
    }

    /// Returns the script that begins a transaction, if the work needs one. Read-only work has no `purpose`.
    pub(super) fn begin(&self, purpose: Option<Purpose>, ownership: Ownership) -> Option<&str> {
        let begins = match ownership {
            Ownership::Own => &self.own,
            Ownership::Unknown => &self.shared,
        };
        match purpose {
            Some(Purpose::Autocommit) => None,
            Some(Purpose::Claim | Purpose::Settle) => Some(&begins.with_new_plans),
            Some(Purpose::OrderedRead | Purpose::OneStatement) => Some(&begins.with_kept_plans),
            Some(Purpose::General) => Some(&begins.general),
            None => Some(&begins.read),
        }
    }

    /// Returns the script that begins a read on any session.
    pub(super) fn begin_read(&self) -> &str {
        &self.shared.read
    }

    pub(super) fn session(&self, for_relay: bool) -> &str {
        &self.sessions[usize::from(for_relay)]
    }

    /// Makes the server end a handler's transaction that is idle for this long.
    pub(super) fn limit_idle_handlers(&mut self, limit: Duration) {
        self.begin_handler += &set_local(&[&idle_limit(limit)]);
    }
}

fn set(settings: &[&str]) -> String {
    settings.iter().flat_map(|setting| ["; SET ", setting]).collect()
}

fn set_local(settings: &[&str]) -> String {
    settings.iter().flat_map(|setting| ["; SET LOCAL ", setting]).collect()
}

/// Returns the setting that ends a transaction whose client is silent, which releases its locks.
fn idle_limit(limit: Duration) -> String {
    format!("idle_in_transaction_session_timeout = {}", limit_millis(limit))
}

/// Returns a statement like [`idle_limit`], for a client that stops reading a large result. Its session is not idle, and
/// a statement timeout does not interrupt a blocked write (`ProcessClientWriteInterrupt` in postgres.c).
///
/// Servers on other systems than Linux lack the socket option, and would log that in each transaction. The query that
/// asks first costs the server more than all other statements of its script together.
fn send_limit(limit: Duration, is_on_linux: bool, is_local: bool) -> String {
    let millis = limit_millis(limit);
    if is_on_linux {
        format!("SET {}tcp_user_timeout = {millis}", if is_local { "LOCAL " } else { "" })
    } else {
        format!("SELECT set_config('tcp_user_timeout', '{millis}', {is_local}) WHERE {IS_ON_LINUX}")
    }
}

fn limit_millis(limit: Duration) -> u128 {
    limit.as_millis().clamp(1000, i32::MAX as u128)
}
