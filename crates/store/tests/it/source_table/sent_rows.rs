//! Recurring searches leave the sent rows of a source table alone, and still find the other rows.

use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_store::outbox::source::checks::recurring_source_findings;
use consign_store::outbox::source::listing::source_statements;
use consign_store::{ColumnValue, SourceTable, WhenSent};
use sqlx::{AssertSqlSafe, Row, raw_sql};

use super::{migrate, name, text};
use crate::mysql::files::{explain, plan_cell};
use crate::site::{NUMBERS, Place, Site};

on_every_database!(
    searches_use_the_index_although_the_table_was_analyzed_during_a_backlog,
    an_index_finds_unknown_values_on_both_sides_of_each_kind_of_marker,
);
on!(postgres, sqlite:
    a_large_table_needs_an_index_in_the_order_of_publishing,
    beside_a_partial_index_old_unknown_rows_are_found_and_an_index_for_them_is_suggested,
);
on!(sqlite: the_verification_reads_by_id_in_a_table_without_statistics);

/// Creates the table `jobs`, with a serial id and a poller's index.
async fn create(
    site: &Site,
    place: Place,
    kind: &str,
    pending: ColumnValue,
    sent: ColumnValue,
) -> SourceTable {
    let serial = if place == Place::SQLITE { "INTEGER" } else { "SERIAL" };
    site.run(&format!(
        "DROP TABLE IF EXISTS jobs;
         CREATE TABLE jobs (id {serial} PRIMARY KEY, kind VARCHAR(9) DEFAULT 'T', payload TEXT, state {kind},
             made_at TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP);
         CREATE INDEX by_state ON jobs (state, made_at)"
    ))
    .await;

    let sent = WhenSent::Set(vec![(name("state"), sent)]);
    let mut table = SourceTable::minimal(name("jobs"), vec![(name("state"), vec![pending])], sent);
    assert!(table.set_column("event_type", name("kind")) && table.set_column("created_at", name("made_at")));
    table.ids.prefix = Some("job-".into());
    migrate(site, &table).await;
    table
}

/// Creates a table with 10,000 sent rows.
async fn filled(place: Place) -> (Site, SourceTable) {
    let site = Site::empty(place).await;
    let table = create(&site, place, "VARCHAR(9)", text("open"), text("done")).await;
    site.run(&format!("INSERT INTO jobs (state) SELECT 'done' FROM ({NUMBERS}) AS numbers")).await;
    (site, table)
}

fn with_code(findings: Vec<Finding>, code: &str) -> Option<Finding> {
    findings.into_iter().find(|finding| finding.code == code)
}

/// Returns the plan of a statement with a number for each parameter.
async fn plan(site: &Site, sql: &str) -> String {
    let sql = sql.replace("$1", "1000").replace("?1", "1000").replace('?', "1000");
    let steps: Vec<String> = match site {
        Site::Postgres(_) => site.lines(&format!("SET LOCAL enable_seqscan = off; EXPLAIN {sql}")).await,
        Site::Server(bench) => {
            let steps = explain(bench, &sql, &[]).await;
            steps
                .iter()
                .map(|step| format!("{} {}", plan_cell(step, "type"), plan_cell(step, "key")))
                .collect()
        }
        Site::File(file) => {
            // The first statement makes this connection load the statistics.
            let explain = AssertSqlSafe(format!("ANALYZE sqlite_schema; EXPLAIN QUERY PLAN {sql}"));
            raw_sql(explain)
                .fetch_all(&file.pool)
                .await
                .unwrap()
                .iter()
                .map(|step| step.get("detail"))
                .collect()
        }
    };
    steps.join("\n")
}

async fn searches_use_the_index_although_the_table_was_analyzed_during_a_backlog(place: Place) {
    let (site, table) = filled(place).await;
    let (analyze, searches): (_, &[_]) = match site {
        Site::Server(_) => ("ANALYZE TABLE jobs", &["ref by_state", "range by_state"]),
        Site::Postgres(_) => ("ANALYZE jobs", &["Index Cond: ((state)", "Index Cond: (state"]),
        // Most builds of SQLite store no samples of the values.
        Site::File(_) => ("ANALYZE jobs; DELETE FROM sqlite_stat4", &["INDEX by_state (state"]),
    };
    site.run(&format!("UPDATE jobs SET state = 'open' WHERE id > 9000; {analyze}; UPDATE jobs SET state = 'done' WHERE id > 9000")).await;
    let outbox = site.outbox().await;

    for (statement, options) in [
        ("source_poll", &[][..]),
        ("source_count", &["few"]),
        ("source_oldest", &["few"]),
        ("source_scheduled", &["few"]),
        ("source_ids", &["other", "ranges"]),
    ] {
        let statements = source_statements(&outbox, &table, Order::Pipelined, options).await.unwrap();
        let plan = plan(&site, &statements[statement].sql).await;
        assert!(searches.iter().any(|search| plan.contains(search)), "{statement}:\n{plan}");
    }
}

async fn an_index_finds_unknown_values_on_both_sides_of_each_kind_of_marker(place: Place) {
    use ColumnValue::{Boolean, Integer, Null};
    const WORDS: &str = "('open'), ('done'), ('busy'), ('held'), (NULL)";
    let site = Site::empty(place).await;
    let mut cases = vec![
        ("VARCHAR(9)", text("open"), text("done"), WORDS, 3),
        ("VARCHAR(9)", text("open"), Null, WORDS, 3),
        ("VARCHAR(9)", Null, text("done"), WORDS, 3),
        ("SMALLINT", Integer(0), Integer(2), "(0), (1), (2), (3), (NULL)", 3),
        ("BOOLEAN", Boolean(false), Boolean(true), "(FALSE), (TRUE), (NULL), (NULL)", 2),
    ];
    if place == Place::POSTGRES {
        site.run("CREATE TYPE step AS ENUM ('open', 'held', 'done', 'busy')").await;
        cases.push(("step", text("open"), text("done"), WORDS, 3));
    } else if place != Place::SQLITE {
        cases.push(("ENUM('open', 'held', 'done', 'busy')", text("open"), text("done"), WORDS, 3));
    }

    for (kind, pending, sent, values, unknown) in cases {
        let table = create(&site, place, kind, pending, sent).await;
        site.run(&format!("INSERT INTO jobs (state) VALUES {values}")).await;

        let findings = recurring_source_findings(&site.outbox().await, &table).await.unwrap();

        let text = with_code(findings, "source-rows-unknown").expect(kind).text;
        assert!(text.contains(&format!("publishes {unknown} rows")), "{kind}: {text}");
    }
}

async fn a_large_table_needs_an_index_in_the_order_of_publishing(place: Place) {
    let (site, table) = filled(place).await;
    let outbox = site.outbox().await;
    let missing = async || with_code(outbox.source_findings(&table).await.unwrap(), "source-index-missing");

    site.run(&missing().await.expect("the index has another order").fix).await;
    assert_eq!(missing().await, None);

    site.run("DROP INDEX pending_jobs; DELETE FROM jobs WHERE id > 100").await;
    assert_eq!(missing().await, None, "a small table needs no further index");
}

async fn beside_a_partial_index_old_unknown_rows_are_found_and_an_index_for_them_is_suggested(place: Place) {
    let (site, table) = filled(place).await;
    let outbox = site.outbox().await;
    site.run(
        "UPDATE jobs SET state = 'busy' WHERE id = 1; INSERT INTO jobs (state) VALUES ('done'), ('busy');
         DROP INDEX by_state; CREATE INDEX open_jobs ON jobs (id) WHERE state = 'open'; ANALYZE jobs",
    )
    .await;
    let unknown = async || {
        with_code(recurring_source_findings(&outbox, &table).await.unwrap(), "source-rows-unknown")
            .unwrap()
            .text
    };
    let missing = async || with_code(outbox.source_findings(&table).await.unwrap(), "source-index-missing");
    assert!(unknown().await.contains("2 rows"));

    site.run(&missing().await.expect("the partial index lacks these rows").fix).await;

    assert_eq!(missing().await, None);
    assert!(unknown().await.contains("2 rows"));
    let statements =
        source_statements(&outbox, &table, Order::Pipelined, &["other", "ranges"]).await.unwrap();
    let plan = plan(&site, &statements["source_ids"].sql).await;
    assert!(plan.contains("marker_jobs"), "{plan}");
}

async fn the_verification_reads_by_id_in_a_table_without_statistics(place: Place) {
    let (site, table) = filled(place).await;
    let statements = source_statements(&site.outbox().await, &table, Order::Pipelined, &[]).await.unwrap();

    for name in ["source_sent_newest", "source_sent_range", "source_sent_range_last", "source_highest_sent"] {
        let plan = plan(&site, &statements[name].sql).await;
        assert!(plan.contains("source_row") && !plan.contains("by_state"), "{name}:\n{plan}");
    }
}
