//! Markers of transaction messages, with local transactions that are open, late, or reading an old snapshot.

use std::time::Duration;

use consign_core::ports::{Mark, StoreError};
use consign_core::transaction::check::check;
use consign_core::transaction::half::Question;
use consign_core::transaction::marker::{Evidence, Fence, Marker, MarkerStore, Pause, Unconfirmed};
use consign_core::transaction::message::{StoreName, TransactionKey, TransactionMessage};
use consign_core::transaction::{Spans, UnknownReason, Verdict};
use consign_store::mysql::{Database, Options};
use consign_store::transaction::{LocalMarkers, MarkerKeeping, MessageCopy};
use consign_store::{Backend, TransactionMarkers};
use consign_testkit::servers::proxied;

use crate::postgres::server::{open, options};
use crate::site::{Held, Place, Site};

on_every_database!(
    a_late_local_transaction_cannot_commit_behind_a_rollback_marker,
    an_open_local_transaction_makes_the_answer_unknown_and_then_commits,
    keys_distinguish_case_and_spaces,
    a_committed_transaction_is_returned_once_per_interval_until_it_is_confirmed,
    an_unconfirmed_transaction_backs_off_and_keeps_its_age,
    a_broken_row_does_not_block_other_transactions,
    markers_that_the_broker_may_still_check_are_not_purged,
);
on_every_server!(
    an_old_snapshot_does_not_hide_the_rollback_marker,
    an_unresponsive_server_makes_the_answer_unknown
);

const HOUR: Duration = Duration::from_hours(1);
const PAUSE: Pause = Pause { first: HOUR, longest: Duration::from_hours(24) };

/// Returns markers whose transactions are due for their first check at once.
pub fn markers<D: Backend>(database: D, copy: MessageCopy) -> TransactionMarkers<D> {
    let name = StoreName::new("orders").expect("a name");
    TransactionMarkers::new(database, name, MarkerKeeping { copy, first_look: Duration::ZERO })
}

async fn migrated(place: Place) -> (Site, TransactionMarkers) {
    let site = Site::migrated(place).await;
    let markers = markers(site.database().await, MessageCopy::UntilConfirmed);
    (site, markers)
}

/// Writes the marker in `tx`, runs `meanwhile`, and commits through the marker store.
async fn commit<M: LocalMarkers>(
    markers: M,
    mut tx: sqlx::Transaction<'static, M::Database>,
    number: u32,
    meanwhile: impl Future,
) {
    assert_eq!(markers.mark(&mut tx, &key(number), &order()).await, Ok(Mark::Inserted));
    meanwhile.await;
    assert_eq!(markers.commit(tx).await, Ok(()));
}

/// Runs a producer's local transaction, which stays open during `meanwhile`.
async fn produce(site: &Site, copy: MessageCopy, number: u32, meanwhile: impl Future) {
    match site {
        Site::Server(bench) => {
            commit(markers(bench.database(), copy), bench.begin().await, number, meanwhile).await;
        }
        Site::File(file) => {
            commit(markers(file.database().await, copy), file.pool.begin().await.unwrap(), number, meanwhile)
                .await;
        }
        Site::Postgres(scratch) => {
            commit(markers(open(scratch), copy), scratch.pool.begin().await.unwrap(), number, meanwhile)
                .await;
        }
    }
}

async fn mark(site: &Site, tx: &mut Held) -> Result<Mark, StoreError> {
    let copy = MessageCopy::UntilConfirmed;
    let key = &key(1);
    let order = &order();
    match (tx, site) {
        (Held::Server(tx), Site::Server(bench)) => markers(bench.database(), copy).mark(tx, key, order).await,
        (Held::Postgres(tx), Site::Postgres(own)) => markers(open(own), copy).mark(tx, key, order).await,
        (Held::File(tx), Site::File(file)) => markers(file.database().await, copy).mark(tx, key, order).await,
        _ => unreachable!("the transaction belongs to the site"),
    }
}

/// Returns a SQL expression for an earlier time in UTC, the time zone of the marker table.
fn hours_ago(site: &Site, hours: u32) -> String {
    site.ago(hours * HOUR).replace("NOW(6)", "UTC_TIMESTAMP(6)")
}

pub fn key(number: u32) -> TransactionKey {
    TransactionKey::draw(*b"producer", 1, number)
}

pub fn order() -> TransactionMessage {
    TransactionMessage::new("orders", "OrderPaid", "{\"orderId\":42}").with_header("traceparent", "00-ab")
}

async fn question(markers: &TransactionMarkers) -> Question {
    let now = markers.now().await.expect("the time");
    Question {
        key: key(1),
        topic: "orders".into(),
        store: Some("orders".into()),
        begun_at_micros: Some(now - i64::try_from(HOUR.as_micros()).expect("a short duration")),
    }
}

async fn answer(markers: &TransactionMarkers) -> Verdict {
    check(markers, &question(markers).await, &Spans::default()).await
}

async fn a_late_local_transaction_cannot_commit_behind_a_rollback_marker(place: Place) {
    let (site, checker) = migrated(place).await;
    site.run("CREATE TABLE purchase_order (id BIGINT PRIMARY KEY)").await;
    let insert = "INSERT INTO purchase_order VALUES (42)";
    let mut tx = match &site {
        Site::Server(_) => site.hold(insert).await,
        Site::Postgres(_) => {
            site.hold(&format!("SET TRANSACTION ISOLATION LEVEL READ COMMITTED; {insert}")).await
        }
        // On SQLite, a write would lock the file and so block the check.
        Site::File(file) => Held::File(file.pool.begin().await.unwrap()),
    };

    assert!(matches!(answer(&checker).await, Verdict::Rollback(_)));

    assert_eq!(mark(&site, &mut tx).await, Ok(Mark::Taken));
    tx.release().await;
    assert_eq!(site.number("SELECT COUNT(*) FROM purchase_order").await, 0);
    assert_eq!(checker.look(&key(1)).await.expect("the query succeeds").marker, Some(Marker::RolledBack));
    assert!(matches!(answer(&checker).await, Verdict::Rollback(_)), "a second check must agree");
}

async fn an_open_local_transaction_makes_the_answer_unknown_and_then_commits(place: Place) {
    let (site, checker) = migrated(place).await;
    let hasty = match &site {
        Site::Server(_) | Site::Postgres(_) => site.database().await,
        Site::File(file) => file.hasty_database().await.into(),
    };
    let meanwhile = async {
        let verdict = answer(&markers(hasty, MessageCopy::UntilConfirmed)).await;
        let waited = matches!(verdict, Verdict::Unknown(UnknownReason::Store(StoreError::Contended(_))));
        assert!(waited, "the check must wait for the open transaction: {verdict:?}");
    };

    produce(&site, MessageCopy::UntilConfirmed, 1, Box::pin(meanwhile)).await;

    assert!(matches!(answer(&checker).await, Verdict::Commit(_)));
    assert_eq!(checker.fence(&key(1), "orders").await, Ok(Fence::Taken));
}

/// A producer's REPEATABLE READ snapshot may predate the rollback marker, but the unique key still applies.
async fn an_old_snapshot_does_not_hide_the_rollback_marker(place: Place) {
    let (site, markers) = migrated(place).await;
    let mut tx = site.hold("SELECT COUNT(*) FROM consign_transaction").await;
    assert_eq!(markers.fence(&key(1), "orders").await, Ok(Fence::Inserted));
    // This fails with a subquery of two rows if the snapshot shows the marker.
    tx.run("SELECT (SELECT 1 FROM consign_transaction UNION ALL SELECT 2)").await;

    // MariaDB and PostgreSQL report that the row changed since the snapshot. That also rejects the marker.
    let marked = mark(&site, &mut tx).await;
    assert!(matches!(marked, Ok(Mark::Taken) | Err(StoreError::Contended(_))), "{marked:?}");
}

async fn an_unresponsive_server_makes_the_answer_unknown(place: Place) {
    let (site, direct) = migrated(place).await;
    let asked = question(&direct).await;
    let limit = Duration::from_secs(1);
    // Each proxy is dropped at once.
    let database: consign_store::Database = match &site {
        Site::Server(bench) => {
            Database::open(&Options { connect_timeout: limit, ..bench.proxied().await.1 }).unwrap().into()
        }
        Site::Postgres(scratch) => {
            let mut options = options(proxied(&scratch.url()).await.1);
            options.connect_timeout = limit;
            consign_store::postgres::Database::open(&options).unwrap().into()
        }
        Site::File(_) => unreachable!("a file has no server"),
    };
    let unreachable = markers(database, MessageCopy::Digest);

    let verdict = check(&unreachable, &asked, &Spans::default()).await;

    assert!(
        matches!(verdict, Verdict::Unknown(UnknownReason::Store(StoreError::Unavailable(_)))),
        "{verdict:?}"
    );
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_transaction").await, 0);
}

async fn keys_distinguish_case_and_spaces(place: Place) {
    let (_site, markers) = migrated(place).await;
    for text in ["a", "A", "a ", "\u{e1}"] {
        let key = TransactionKey::new(text).expect("a key");
        assert_eq!(markers.fence(&key, "orders").await, Ok(Fence::Inserted), "{text:?}");
    }
}

async fn a_committed_transaction_is_returned_once_per_interval_until_it_is_confirmed(place: Place) {
    let (site, markers) = migrated(place).await;
    for (number, copy) in [(1, MessageCopy::UntilConfirmed), (2, MessageCopy::Digest)] {
        produce(&site, copy, number, async {}).await;

        let due = readable(markers.unconfirmed(10, PAUSE).await);
        assert_eq!(due.len(), 1);
        assert_eq!((&due[0].key, &*due[0].topic, due[0].attempts), (&key(number), "orders", 1));
        let message = (copy == MessageCopy::UntilConfirmed).then(order);
        assert_eq!((&due[0].message, &due[0].digest), (&message, &order().digest()));
        assert_eq!(markers.unconfirmed(10, PAUSE).await, Ok(Vec::new()), "the transaction must be postponed");

        assert_eq!(markers.standing().await.expect("counts").unconfirmed, 1);
        assert_eq!(markers.confirm(&[key(number)], Evidence::Stored).await, Ok(1));
        assert_eq!(markers.confirm(&[key(number)], Evidence::Stored).await, Ok(0), "once");
        assert_eq!(markers.standing().await.expect("counts").unconfirmed, 0);
    }
    site.run(&format!("UPDATE consign_transaction SET due_at = {}", hours_ago(&site, 1))).await;
    assert_eq!(markers.unconfirmed(10, PAUSE).await, Ok(Vec::new()));
    let kept = "SELECT COUNT(payload) FROM consign_transaction";
    assert_eq!(site.number(kept).await, 0, "confirmation must delete the stored message");
}

/// The interval between checks grows, and the age is measured from the local transaction.
async fn an_unconfirmed_transaction_backs_off_and_keeps_its_age(place: Place) {
    let (site, markers) = migrated(place).await;
    produce(&site, MessageCopy::Digest, 1, async {}).await;
    let pause = site.millis_until("due_at").replace("NOW(6)", "UTC_TIMESTAMP(6)");
    let pause = &format!("SELECT {pause} - 1 FROM consign_transaction");

    let young = readable(markers.unconfirmed(10, PAUSE).await);
    let first = site.number(pause).await / 60_000;
    let older = format!("due_at = {}, created_at = {}", hours_ago(&site, 0), hours_ago(&site, 5));
    site.run(&format!("UPDATE consign_transaction SET {older}")).await;
    let old = readable(markers.unconfirmed(10, PAUSE).await);
    let second = site.number(pause).await / 60_000;

    assert!(young[0].age < HOUR, "{:?}", young[0].age);
    assert!(old[0].age >= 5 * HOUR && old[0].age < 6 * HOUR, "{:?}", old[0].age);
    assert_eq!((old[0].attempts, first, second), (2, 59, 119));
}

fn readable(page: Result<Vec<Result<Unconfirmed, StoreError>>, StoreError>) -> Vec<Unconfirmed> {
    page.expect("a page").into_iter().collect::<Result<_, _>>().expect("readable rows")
}

async fn a_broken_row_does_not_block_other_transactions(place: Place) {
    let (site, markers) = migrated(place).await;
    for number in [1, 2, 3] {
        produce(&site, MessageCopy::UntilConfirmed, number, async {}).await;
    }
    let broken = key(2);
    let corrupt =
        format!("UPDATE consign_transaction SET headers = '[1]' WHERE transaction_key = '{broken}'");
    site.run(&corrupt).await;

    let page = markers.unconfirmed(10, PAUSE).await.expect("a page");

    let mut keys: Vec<_> = page.iter().flatten().map(|found| found.key.clone()).collect();
    keys.sort();
    assert_eq!(keys, [key(1), key(3)]);
    let problems: Vec<_> = page.iter().filter_map(|row| row.as_ref().err()).collect();
    assert!(
        matches!(problems[..], [StoreError::Data(text)] if text.contains(broken.as_str()) && text.contains("headers")),
        "{problems:?}"
    );
    assert_eq!(markers.unconfirmed(10, PAUSE).await, Ok(Vec::new()), "the broken row must be postponed too");
    assert_eq!(markers.standing().await.expect("counts").unconfirmed, 3);
}

async fn markers_that_the_broker_may_still_check_are_not_purged(place: Place) {
    let (site, markers) = migrated(place).await;
    let spans = Spans::default();
    let rows = [
        ("confirmed-young", "COMMITTED", 95, Some(95)),
        ("confirmed-late", "COMMITTED", 97, Some(95)),
        ("confirmed-old", "COMMITTED", 97, Some(97)),
        ("rolled-back-young", "ROLLED_BACK", 95, None),
        ("rolled-back-old", "ROLLED_BACK", 97, None),
        ("unconfirmed-young", "COMMITTED", 719, None),
        ("unconfirmed-old", "COMMITTED", 721, None),
    ];
    for (key, state, created, confirmed) in rows {
        let created = hours_ago(&site, created);
        let confirmed = confirmed.map_or("NULL".into(), |hours| hours_ago(&site, hours));
        let columns = "transaction_key, state, topic, attempts, created_at, due_at, confirmed_at";
        let values = format!("'{key}', '{state}', 't', 0, {created}, {created}, {confirmed}");
        site.run(&format!("INSERT INTO consign_transaction ({columns}) VALUES ({values})")).await;
    }

    let mut ended = 0;
    let mut unconfirmed = 0;
    loop {
        let step = markers.forget(&spans, 1).await.expect("the purge step succeeds");
        ended += step.ended;
        unconfirmed += step.unconfirmed;
        if !step.more {
            break;
        }
    }

    assert_eq!((ended, unconfirmed), (2, 1));
    let old = "SELECT COUNT(*) FROM consign_transaction WHERE transaction_key LIKE '%-old'";
    assert_eq!(site.number(old).await, 0);
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_transaction").await, 4);
}
