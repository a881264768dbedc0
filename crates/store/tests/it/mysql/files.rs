//! Each statement uses the index that its header names.

use consign_store::mapping::MarkerMapping;
use consign_store::outbox::listing::Statement;
use sqlx::mysql::{MySqlArguments, MySqlRow};
use sqlx::query::Query;
use sqlx::{AssertSqlSafe, MySql, Row, raw_sql};

use crate::mysql::server::{Bench, Server};
use crate::site::{NUMBERS, Place};
use crate::statements::{complete, listed};

on_both_servers!(
    every_statement_reads_the_index_its_header_names,
    queries_by_due_time_stay_off_the_order_index,
    the_claim_locks_one_row_for_a_limit_of_one,
    an_ordered_claim_reads_a_bounded_number_of_rows,
    a_search_without_an_index_reads_only_the_newest_rows,
);

const EXPLAIN: &str = "EXPLAIN FORMAT=TRADITIONAL ";

/// Each index, and the statements that read their first table by it, without a sort. The others insert, read
/// a small table, or have plans that depend on the backlog.
const INDEXED: [(&str, &str); 9] = [
    (
        "PRIMARY",
        "attempt_inline attempt_page attempt_purge audit_select claim_mark claim_read conflict_find cutoff_select \
         conflict_replace_existing conflict_reprocessed conflict_reprocessing \
         cutoff_future cutoff_poll push_release_select \
         dead_delivery_find dead_event_find dead_event_requeue discrepancy_forget discrepancy_select event_discard \
         event_payload event_prefix event_replay event_skip \
         event_resolve event_retry event_revisit event_trace event_walk events_lock events_standing follower_wake \
         in_doubt_adopt in_doubt_among in_doubt_attempt_ended in_doubt_delete in_doubt_double in_doubt_late_response in_doubt_retry \
         in_doubt_discarded in_doubt_requeued in_doubt_select task_delete task_select marker_delete marker_find marker_latest marker_page \
         marker_purge marker_select ordered_defer ordered_defer_lock ordered_lock parked_fetch parked_give_back \
         parked_lease parked_lock postponed_find process_renew process_select progress_find progress_select reconcile_select \
         request_answer request_select result_adopt result_delete result_double \
         result_resolve result_select sent_purge settle_dead settle_delete settle_inspect settle_release \
         settle_postpone settle_retry settle_sent settle_sent_mixed sweep_dead sweep_return transaction_confirm transaction_forget \
         transaction_put_off unpark parked_delete parked_skip_lock entry_update marker_sample unordered_mark waiting_wake",
    ),
    (
        "idx_pending",
        "claim_edge claim_select dead_event_select event_count event_edge event_find \
         idle_poll outbox_expired \
         outbox_pending outbox_sample outbox_status postponed_page sent_page sweep_select untaken_word \
         sent_newest sent_outcome sent_range sent_range_count sent_range_last waiting_headers waiting_page",
    ),
    (
        "idx_id",
        "conflict_lock conflict_resolve conflict_select dead_delivery_lock dead_delivery_resolve \
         dead_delivery_edge dead_delivery_sample dead_delivery_select",
    ),
    ("idx_open", "transaction_ended transaction_standing transaction_unconfirmed transaction_unfound"),
    ("idx_due", "parked_adopt parked_named parked_release parked_sample"),
    ("idx_sequence", "replay_edge"),
    ("idx_content", "parked_find"),
    ("idx_event", "attempt_find attempts_unknown"),
    ("idx_outcome", "attempt_count attempts_fenced"),
];

/// Binds `limit` to the numeric parameters of `statement`, and `text` to the others that are not timestamps.
fn bound(
    prefix: &str,
    statement: &Statement,
    text: &str,
    limit: i64,
) -> Query<'static, MySql, MySqlArguments> {
    let select = sqlx::query(AssertSqlSafe(format!("{prefix}{}", statement.sql)));
    statement.parameters.iter().fold(select, |select, name| match name.as_str() {
        "applied_before" | "before" | "due_at" | "last_due_at" => select.bind("2030-01-01"),
        "age" | "bytes_max" | "checksums" | "delay" | "delays" | "depth" | "duration" | "first" | "from"
        | "last" | "leads" | "lease" | "length" | "lengths" | "limit" | "payload_bytes" | "within" => {
            select.bind(limit)
        }
        "status" => select.bind("SENT"),
        _ => select.bind(text.to_owned()),
    })
}

/// Returns a column of EXPLAIN's output, with NULL as empty text.
pub fn plan_cell(row: &MySqlRow, column: &str) -> String {
    row.try_get_unchecked::<Option<String>, _>(column).unwrap().unwrap_or_default()
}

/// Returns the plan of a statement whose parameters are replaced by SQL literals.
pub async fn explain(bench: &Bench, sql: &str, values: &[&str]) -> Vec<MySqlRow> {
    let sql = values.iter().fold(format!("{EXPLAIN}{sql}"), |sql, value| sql.replacen('?', value, 1));
    raw_sql(AssertSqlSafe(sql)).fetch_all(&bench.pool).await.unwrap()
}

async fn filled(server: Server) -> Bench {
    let bench = complete(Place::Server(server)).await.into_bench();
    bench.run(&format!("CREATE TABLE numbers AS {NUMBERS}")).await;
    for (status, count) in [("NEW", 10_000), ("SENDING", 1_000), ("SENT", 10_000)] {
        bench
            .run(&format!(
                "INSERT INTO outbox_event
                     (event_id, event_type, payload, status, available_at, created_at, locked_until)
                 SELECT CONCAT('{status}', number), 'T', '{{}}', '{status}',
                     NOW(6) - INTERVAL number + 1 SECOND, NOW(6), NOW(6)
                 FROM numbers WHERE number < {count}"
            ))
            .await;
    }
    let others = "INSERT INTO consumed_operation (consumer_name, business_key)
                  SELECT 'c', number FROM numbers WHERE number < 1000;
                  INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome)
                  SELECT 'e', 't', 'r', NOW(6), IF(number < 5, 'fenced', 'other') FROM numbers WHERE number < 1000";
    bench.run(others).await;
    bench.run("ANALYZE TABLE outbox_event, consumed_operation, consign_attempt").await;
    bench
}

async fn every_statement_reads_the_index_its_header_names(server: Server) {
    let bench = filled(server).await;
    // In an empty table, every index that starts with the consumer's name has the same cost.
    let parked = "INSERT INTO consign_parked_delivery
                      (id, consumer_name, content_digest, source, payload, reason, detail, attempts, due_at, parked_at)
                  SELECT number + 10, IF(number < 50, 'NEW1', 'c'), number, 's', '', 'FAILED', '', 1,
                      NOW(6) - INTERVAL number SECOND, NOW(6)
                  FROM numbers WHERE number < 1000;
                  ANALYZE TABLE consign_parked_delivery";
    bench.run(parked).await;
    let statements = listed(bench.outbox()).await;
    let mut failures = Vec::new();
    for (index, names) in INDEXED {
        for name in names.split(' ') {
            let statement = statements.get(name).unwrap_or_else(|| panic!("there is no statement {name}"));
            let is_numbered = index == "idx_id" || name.contains("park") && index == "PRIMARY";
            let explain = bound(EXPLAIN, statement, if is_numbered { "1" } else { "NEW1" }, 100);
            let rows = explain.fetch_all(&bench.pool).await.unwrap_or_else(|error| panic!("{name}: {error}"));
            let first = rows.iter().find(|row| !plan_cell(row, "table").starts_with("<derived")).unwrap();
            let [key, access, extra] = ["key", "type", "Extra"].map(|column| plan_cell(first, column));
            // The optimizer looked the row up by a unique key and found no match.
            let is_unique = ["PRIMARY", "idx_content"].contains(&index) || name.ends_with("_lock");
            let looked_up = is_unique && extra.contains("const table");
            if !looked_up && key != index || extra.contains("filesort") || access == "ALL" {
                failures.push(format!("{name}: {access} on {key:?}, {extra}"));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

/// The order index has all columns of the pending index, but a query by due time would read a whole status from it.
async fn queries_by_due_time_stay_off_the_order_index(server: Server) {
    let bench = filled(server).await;
    bench.run("CREATE INDEX idx_order ON outbox_event (status, sequence, available_at)").await;
    let statements = listed(bench.outbox()).await;
    let names = "claim_edge claim_select event_count event_edge idle_poll ordered_page outbox_pending outbox_sample \
                 outbox_waiting blocker_sample sent_newest sent_page sent_range sent_range_count \
                 sent_range_last";
    let mut failures = Vec::new();
    for name in names.split(' ') {
        let plan = bound(EXPLAIN, &statements[name], "NEW1", 500).fetch_all(&bench.pool).await.unwrap();
        if plan.iter().any(|row| plan_cell(row, "key") == "idx_order") {
            failures.push(name);
        }
    }
    assert_eq!(failures, [""; 0]);
}

/// `OneUptime/oneuptime#3117`: a claim that sorts locks every row it scans, so that other claimers get nothing.
async fn the_claim_locks_one_row_for_a_limit_of_one(server: Server) {
    let bench = filled(server).await;
    let claim = &listed(bench.outbox()).await["claim_select"];
    let mut first = bench.begin().await;
    let mut second = bench.begin().await;
    for tx in [&mut first, &mut second] {
        // The isolation level applies from the next transaction.
        let level = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; ROLLBACK; BEGIN";
        raw_sql(level).execute(&mut **tx).await.expect("the transaction begins");
    }

    let held = bound("", claim, "", 1).fetch_all(&mut *first).await;
    let rest = bound("", claim, "", 20_000).fetch_all(&mut *second).await;

    assert_eq!((held.unwrap().len(), rest.unwrap().len()), (1, 9_999));
    second.rollback().await.expect("the rollback succeeds");
    if server == Server::MySql {
        let locks = format!(
            "SELECT COUNT(*) FROM performance_schema.data_locks
             WHERE object_schema = '{}' AND object_name = 'outbox_event' AND lock_type = 'RECORD'",
            bench.name
        );
        // One index entry and one row.
        assert_eq!(bench.number(&locks).await, 2);
    }
}

async fn an_ordered_claim_reads_a_bounded_number_of_rows(server: Server) {
    const LONG: i64 = 5_000;
    const LIMIT: i64 = 16;
    let bench = Bench::contract(server).await;
    bench
        .run("CREATE INDEX idx_aggregate ON outbox_event (aggregate_id, status, created_at, event_id)")
        .await;
    let columns = "event_id, aggregate_id, event_type, payload, status, available_at, created_at";
    for (first, status, aggregate) in [(0, "NEW", 1), (LONG, "SENT", 1), (2 * LONG, "SENDING", 2)] {
        let values = format!(
            "{first} + number, {aggregate}, 'T', '{{}}', '{status}', NOW(6) - INTERVAL 1 SECOND, NOW(6)"
        );
        let select = format!("SELECT {values} FROM ({NUMBERS}) AS numbers WHERE number < {LONG}");
        bench.run(&format!("INSERT INTO outbox_event ({columns}) {select}")).await;
    }
    bench.run("ANALYZE TABLE outbox_event").await;
    let statements = listed(bench.outbox()).await;
    let mut session = bench.another_session().await;

    let (rows, page_reads) = counted(&mut session, bound("", &statements["ordered_page"], "", LIMIT)).await;
    let head: String = rows[0].try_get_unchecked("head").expect("a head column");
    let chain = bound("", &statements["ordered_chain"], &head, LIMIT);
    let (chained, chain_reads) = counted(&mut session, chain).await;
    if server == Server::MySql {
        let together = bound("", &statements["ordered_chains"], &head, LIMIT);
        let (same, reads) = counted(&mut session, together).await;
        let ids = |rows: &[MySqlRow]| -> Vec<String> {
            rows.iter().map(|row| row.try_get_unchecked(0).expect("an id")).collect()
        };
        assert_eq!(ids(&same), ids(&chained));
        assert!(reads < 12 * LIMIT, "the chains together read {reads} entries");
    }

    // This table has no `sequence`, so a replay follows the primary key.
    let replay = bound(EXPLAIN, &statements["replay_page"], "", LIMIT).fetch_one(&bench.pool).await.unwrap();
    assert!(plan_cell(&replay, "key") == "PRIMARY" && !plan_cell(&replay, "Extra").contains("filesort"));
    assert_eq!((rows.len(), chained.len()), (16, 16));
    assert!(page_reads < 12 * LIMIT, "the page read {page_reads} entries");
    assert!(chain_reads < 6 * LIMIT, "the chain read {chain_reads} entries");
}

async fn a_search_without_an_index_reads_only_the_newest_rows(server: Server) {
    const LIMIT: i64 = 500;
    let bench = filled(server).await;
    let mut session = bench.another_session().await;

    let statements = bench.outbox().statements(&MarkerMapping::default(), &["SENT"]).await.unwrap();
    let search = bound("", &statements["event_search"], "42", LIMIT);
    let (rows, reads) = counted(&mut session, search).await;

    assert_eq!(rows.len(), 1, "expected only the oldest row, which shows how far back the search went");
    // Each row is read again from the subquery results.
    assert!(reads < 10 * LIMIT, "the search read {reads} entries");
}

/// Returns the rows of a query and the number of entries that the server read.
pub async fn counted(
    session: &mut sqlx::MySqlConnection,
    query: Query<'_, MySql, MySqlArguments>,
) -> (Vec<MySqlRow>, i64) {
    raw_sql("FLUSH STATUS").execute(&mut *session).await.expect("the counters are reset");
    let rows = query.fetch_all(&mut *session).await.expect("the query succeeds");
    let counters = raw_sql("SHOW SESSION STATUS LIKE 'Handler_read%'").fetch_all(session).await;
    let count = |row: &MySqlRow| {
        row.try_get_unchecked::<String, _>(1).expect("text").parse::<i64>().expect("a number")
    };
    (rows, counters.expect("the rows can be read").iter().map(count).sum())
}
