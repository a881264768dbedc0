//! Claims resume from a bookmark, where the previous claim ended. Rows before the bookmark must still be
//! found.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_conformance::waiting::eventually;
use consign_core::ports::OutboxStore;
use consign_store::Outbox;

use crate::mysql::server::{claim, ids, request};
use crate::site::{NUMBERS, Place, Site, in_parallel};

on_every_server!(
    a_backlog_is_claimed_in_order_and_once,
    rows_with_equal_timestamps_are_claimed_once,
    an_old_row_before_the_bookmark_is_found_during_a_backlog,
    an_old_row_before_the_bookmark_is_found_when_claims_run_empty,
    a_row_that_commits_late_is_not_skipped,
    unlocked_rows_before_the_bookmark_are_found,
    two_claimers_with_one_bookmark_take_everything_once,
);

/// Maximum pause after a slow full scan before the next one, however many claims run meanwhile.
const REST_MAX: Duration = Duration::from_secs(10);

/// Inserts `count` rows that have been due for `seconds`, one microsecond apart or with equal timestamps.
pub async fn backlog(site: &Site, prefix: &str, count: usize, seconds: u32, apart: bool) {
    let step = match site {
        Site::Postgres(_) => format!("number * INTERVAL '{} microsecond'", u8::from(apart)),
        _ => format!("INTERVAL number * {} MICROSECOND", u8::from(apart)),
    };
    site.run(&format!(
        "INSERT INTO outbox_event (event_id, event_type, payload, status, attempts, available_at, created_at)
             SELECT CONCAT('{prefix}', LPAD(CONCAT(number), 5, '0')), 'T', '{{}}', 'NEW', 0,
                 CURRENT_TIMESTAMP(6) - INTERVAL '{seconds}' SECOND + {step}, CURRENT_TIMESTAMP(6)
             FROM ({NUMBERS}) AS numbers WHERE number < {count}"
    ))
    .await;
}
/// Creates the minimal tables with a backlog of `count` rows that have been due for an hour.
pub async fn with_backlog(place: Place, count: usize) -> (Site, Outbox) {
    let site = Site::contract(place).await;
    backlog(&site, "e", count, 3_600, true).await;
    let outbox = site.outbox().await;
    (site, outbox)
}

async fn insert_old(site: &Site, id: &str) {
    site.run(&insert(id, "CURRENT_TIMESTAMP(6) - INTERVAL '1' DAY")).await;
}

/// Returns the statement that inserts an event which is due at the SQL expression `due`.
fn insert(id: &str, due: &str) -> String {
    let columns = "event_id, event_type, payload, status, attempts, available_at, created_at";
    format!(
        "INSERT INTO outbox_event ({columns}) VALUES ('{id}', 'T', '{{}}', 'NEW', 0, {due}, CURRENT_TIMESTAMP(6))"
    )
}

/// Returns the ids from `claims` consecutive claims.
async fn taken(outbox: &Outbox, claims: usize, limit: u32) -> Vec<String> {
    let mut taken = Vec::new();
    for _ in 0..claims {
        taken.extend(ids(&claim(outbox, limit).await).into_iter().map(str::to_owned));
    }
    taken
}

async fn a_backlog_is_claimed_in_order_and_once(place: Place) {
    let (_site, outbox) = with_backlog(place, 700).await;

    let taken = taken(&outbox, 100, 7).await;

    let expected = (0..700).map(|number| format!("e{number:05}")).collect::<Vec<_>>();
    assert_eq!(taken, expected);
    assert!(claim(&outbox, 7).await.claims.is_empty());
}

/// A bulk INSERT gives all its rows the same timestamp.
async fn rows_with_equal_timestamps_are_claimed_once(place: Place) {
    let site = Site::contract(place).await;
    backlog(&site, "e", 300, 3_600, false).await;
    backlog(&site, "f", 300, 1, false).await;

    let taken = taken(&site.outbox().await, 60, 10).await;

    let expected = ["e", "f"].iter().flat_map(|prefix| (0..300).map(move |n| format!("{prefix}{n:05}")));
    assert_eq!(taken, expected.collect::<Vec<_>>());
}

async fn an_old_row_before_the_bookmark_is_found_during_a_backlog(place: Place) {
    let (site, outbox) = with_backlog(place, 5_000).await;
    assert_eq!(ids(&claim(&outbox, 1).await), ["e00000"]);
    insert_old(&site, "late").await;

    let mut claims = 1;
    while ids(&claim(&outbox, 1).await) != ["late"] {
        claims += 1;
        assert!(claims < 5_000, "the old row was never found");
        if claims == 4_900 {
            // Wait out the pause between full scans before the backlog runs out.
            tokio::time::sleep(REST_MAX).await;
        }
    }

    assert!(claims > 1, "the bookmark was not used");
}

async fn an_old_row_before_the_bookmark_is_found_when_claims_run_empty(place: Place) {
    let (site, outbox) = with_backlog(place, 20).await;
    for _ in 0..2 {
        assert_eq!(claim(&outbox, 10).await.claims.len(), 10);
    }
    insert_old(&site, "late").await;

    // The row is found immediately, unless the first scan was unusually slow.
    eventually(Duration::from_mins(1), || async { ids(&claim(&outbox, 10).await) == ["late"] }).await;
}

/// The row's timestamp is from its INSERT, and newer rows were claimed before its COMMIT.
async fn a_row_that_commits_late_is_not_skipped(place: Place) {
    let site = Site::contract(place).await;
    let outbox = site.outbox().await;
    let late = site.hold(&insert("late", "CURRENT_TIMESTAMP(6)")).await;
    backlog(&site, "e", 40, 0, false).await;
    assert_eq!(claim(&outbox, 10).await.claims.len(), 10);
    late.commit().await;

    // This claim resumes from the bookmark and leaves rows unclaimed, so no full scan is due.
    let claimed = claim(&outbox, 10).await;

    assert_eq!(ids(&claimed)[0], "late");
}

async fn unlocked_rows_before_the_bookmark_are_found(place: Place) {
    let site = Site::contract(place).await;
    backlog(&site, "a", 50, 3_600, true).await;
    backlog(&site, "b", 2_000, 1_800, true).await;
    let outbox = site.outbox().await;
    let mut holder = site.begin().await;
    let locked = holder.count("SELECT event_id FROM outbox_event WHERE event_id LIKE 'a%' FOR UPDATE").await;
    assert_eq!(locked, 50);
    for _ in 0..40 {
        let claimed = claim(&outbox, 10).await;
        assert!(ids(&claimed).iter().all(|id| id.starts_with('b')));
        assert_eq!(claimed.claims.len(), 10);
    }
    holder.release().await;

    let mut found = BTreeSet::new();
    for round in 0..160 {
        if round == 150 && found.is_empty() {
            // Wait out the pause between full scans before the backlog runs out.
            tokio::time::sleep(REST_MAX).await;
        }
        let claimed = claim(&outbox, 10).await;
        found.extend(ids(&claimed).into_iter().filter(|id| id.starts_with('a')).map(str::to_owned));
    }

    assert_eq!(found.len(), 50);
}

async fn two_claimers_with_one_bookmark_take_everything_once(place: Place) {
    let (site, outbox) = with_backlog(place, 2_000).await;
    let claimers = (0..2).map(|_| {
        let outbox = outbox.clone();
        async move {
            let mut taken = Vec::new();
            for _ in 0..100 {
                // A contended claim takes nothing, and the rows it skipped are scanned again.
                if let Ok(claimed) = outbox.claim(request(10)).await {
                    taken.extend(ids(&claimed).into_iter().map(str::to_owned));
                }
            }
            taken
        }
    });
    let taken = in_parallel(claimers).await.concat();
    eventually(Duration::from_mins(1), || async {
        claim(&outbox, 500).await.claims.is_empty()
            && site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW'").await == 0
    })
    .await;

    let different = taken.iter().collect::<BTreeSet<_>>().len();
    assert_eq!(different, taken.len(), "a row was claimed twice");
    assert!(taken.len() > 1_500, "the claimers took only {}", taken.len());
}

mod on_mysql {
    use consign_store::mapping::MarkerMapping;
    use sqlx::{AssertSqlSafe, Row};

    use super::*;
    use crate::mysql::server::{Bench, CONTRACT_OUTBOX, Server};
    use crate::site::outbox_on;

    on_both_servers!(
        a_claim_from_a_bookmark_reads_two_index_ranges,
        claims_work_with_unusual_columns_and_without_the_index
    );

    async fn a_claim_from_a_bookmark_reads_two_index_ranges(server: Server) {
        let bench = with_backlog(Place::Server(server), 5_000).await.0.into_bench();
        bench.run("ANALYZE TABLE outbox_event").await;
        let middle = "SELECT DATE_FORMAT(available_at, '%Y-%m-%d %H:%i:%s.%f') FROM outbox_event WHERE event_id = 'e02500'";
        let statements = bench.outbox().statements(&MarkerMapping::default(), &[]).await.unwrap();
        let select = &statements["claim_resume"].sql;
        for date in [bench.text(middle).await.expect("a date"), "2999-01-01 00:00:00.000000".into()] {
            let explain = AssertSqlSafe(format!("EXPLAIN FORMAT=TRADITIONAL {select}"));
            let values = sqlx::query(explain).bind(&date).bind(&date).bind("e02500").bind(&date).bind(200);
            let row = values.fetch_one(&bench.pool).await.expect("a plan");
            let cell = |column: &str| row.try_get_unchecked::<String, _>(column).expect("text");

            assert_eq!((cell("key").as_str(), cell("type").as_str()), ("idx_pending", "range"));
            assert!(!cell("Extra").contains("filesort"), "the plan must not sort: {}", cell("Extra"));
        }
    }

    async fn claims_work_with_unusual_columns_and_without_the_index(server: Server) {
        for change in [
            "ALTER TABLE outbox_event MODIFY available_at DATETIME",
            "ALTER TABLE outbox_event MODIFY available_at TIMESTAMP(6) NULL",
            "ALTER TABLE outbox_event MODIFY available_at DATE",
            "ALTER TABLE outbox_event MODIFY available_at VARCHAR(40)",
            "ALTER TABLE outbox_event MODIFY status ENUM('SENT', 'SENDING', 'NEW', 'DEAD', 'DISCARDED')",
            "ALTER TABLE outbox_event DROP INDEX idx_pending",
        ] {
            let bench = Bench::new(server).await;
            bench.run(&format!("{CONTRACT_OUTBOX}; {change}")).await;
            for number in 0..30 {
                let date = format!("NOW(6) - INTERVAL {} SECOND", 90_000 * (30 - number));
                bench.run(&insert(&format!("e{number:02}"), &date)).await;
            }
            bench.run(&insert("never", "NULL")).await;

            // Producers may use a different time zone than the server.
            let taken = taken(&outbox_on(bench.in_zone("+01:30").into()), 6, 5).await;

            let expected = (0..30).map(|number| format!("e{number:02}")).collect::<Vec<_>>();
            assert_eq!(taken, expected, "{change}");
            assert_eq!(bench.status_of("never").await, "NEW");
        }
    }
}
