//! One suite of behaviours for every kind of outbox. Each behaviour inserts rows, runs the real relay, and judges what
//! arrives at a scripted destination and what stays pending.
//!
//! - Behaviours: `transactions` (commits and locks), `bad_rows` (events that fail), `edits` (rows that change),
//!   `outages` (destinations and relays that fail), `order` (what else could reorder a key)
//! - Fixtures: `kind`, `site` (a database), `case` (an outbox and its relays), `broker` (the destination), `lost_reply`
//!
//! A test runs one behaviour on one database, for all of its kinds concurrently. An event's id is its key and its
//! version, such as `a-2`.

/// Expands each behaviour into a test for each of the named databases. MariaDB shares MySQL's driver, so it
/// repeats them only with `--full`.
macro_rules! behaviours {
    (@test mysql $($rest:tt)+) => { behaviours!(@define mysql MySql ["needs MySQL"] $($rest)+); };
    (@test mariadb $($rest:tt)+) => { behaviours!(@define mariadb MariaDb ["needs MariaDB (--full)"] $($rest)+); };
    (@test postgres $($rest:tt)+) => { behaviours!(@define postgres Postgres ["needs PostgreSQL"] $($rest)+); };
    (@test sqlite $($rest:tt)+) => { behaviours!(@define sqlite Sqlite [] $($rest)+); };
    (@define $database:ident $product:ident [$($reason:literal)?] $behaviour:ident $kinds:ident) => {
        #[test]
        $(#[ignore = $reason])?
        fn $database() {
            use crate::outbox_kinds::{check, kind, site::Product};
            consign_testkit::waiting::run(check(Product::$product, kind::$kinds(), super::$behaviour));
        }
    };
    (@behaviour [$($database:ident),+] $behaviour:ident $kinds:ident) => {
        mod $behaviour {
            $(behaviours!(@test $database $behaviour $kinds);)+
        }
    };
    (on $databases:tt: $($behaviour:ident for $kinds:ident),+ $(,)?) => {
        $(behaviours!(@behaviour $databases $behaviour $kinds);)+
    };
}

mod bad_rows;
mod broker;
mod case;
mod edits;
mod kind;
mod lost_reply;
mod order;
mod outages;
mod site;
mod transactions;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::join_all;

use self::case::Case;
use self::kind::Kind;
use self::site::{Product, Site};

/// Runs `behaviour` for each of the `kinds` that the database supports, and names all kinds for which it fails.
async fn check(product: Product, kinds: Vec<Kind>, behaviour: impl AsyncFn(Case)) {
    let mut cases = Vec::new();
    let mut site = Arc::new(Site::new(product).await);
    for kind in kinds.into_iter().filter(|kind| kind.runs_on(product)) {
        // On a server, the kinds share a database. SQLite has only one lock, so each kind gets its own file.
        if product == Product::Sqlite && !cases.is_empty() {
            site = Arc::new(Site::new(product).await);
        }
        cases.push(Case::new(Arc::clone(&site), kind).await);
    }
    let run = async |case: Case| {
        let name = case.kind.name();
        AssertUnwindSafe(behaviour(case)).catch_unwind().await.err().map(|_| name)
    };
    let failed: Vec<String> = join_all(cases.into_iter().map(run)).await.into_iter().flatten().collect();
    assert!(failed.is_empty(), "the behaviour failed for {failed:?}");
}
