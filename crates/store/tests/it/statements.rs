//! Every statement is valid on every database. Each database's folder has the tests of its query plans.

use std::collections::BTreeMap;

use consign_store::mapping::MarkerMapping;
use consign_store::outbox::listing::Statement;
use consign_store::{PayloadColumn, Schema};
use sqlx::{AssertSqlSafe, Executor, SqlSafeStr};

use crate::site::{Place, Site};

on!(mysql, mariadb, postgres, sqlite: every_statement_has_a_purpose_and_can_be_prepared);

/// Creates all tables and indexes.
pub async fn complete(place: Place) -> Site {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let schema = Schema::new(site.database().await).with_operations().with_effects().with_requests();
    schema.apply().await.unwrap();
    site
}

pub async fn listed(
    outbox: consign_store::Outbox<impl consign_store::Backend>,
) -> BTreeMap<&'static str, Statement> {
    outbox.statements(&MarkerMapping::default(), &[]).await.unwrap()
}

async fn every_statement_has_a_purpose_and_can_be_prepared(place: Place) {
    let site = complete(place).await;
    let mut statements = listed(site.outbox().await).await;
    // MariaDB has no LATERAL, and gets ordered_chain instead.
    statements.retain(|&name, _| place != Place::MARIADB || name != "ordered_chains");
    assert!(statements.len() > 150, "{:?}", statements.keys());

    assert_preparable(&site, statements).await;
}

/// Asserts that each statement has a purpose, and that the database can prepare it.
pub async fn assert_preparable(site: &Site, statements: BTreeMap<&str, Statement>) {
    let mut failures = Vec::new();
    for (name, Statement { comment, sql, .. }) in statements {
        assert!(comment.starts_with("-- Purpose: "), "{name}");
        // MySQL would take an unknown macro for a user variable.
        assert!(!sql.replace("@@", "").contains('@'), "{name} has an unknown macro: {sql}");
        let sql = AssertSqlSafe(sql).into_sql_str();
        let error = match site {
            Site::Server(bench) => bench.pool.prepare(sql).await.err(),
            Site::Postgres(scratch) => scratch.pool.prepare(sql).await.err(),
            Site::File(file) => file.pool.prepare(sql).await.err(),
        };
        failures.extend(error.map(|error| format!("{name}: {error}")));
    }
    assert!(failures.is_empty(), "{failures:#?}");
}
