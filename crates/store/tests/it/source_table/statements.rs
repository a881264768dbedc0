//! The statements on a source table, as `consign sql` lists them.

use std::collections::BTreeMap;

use consign_core::relay::{DeadHead, Order};
use consign_store::SourceTable;
use consign_store::outbox::listing::Statement;
use consign_store::outbox::source::listing::source_statements;

use super::{migrate, name, site, table};
use crate::site::{Place, Site};
use crate::statements::assert_preparable;

on_every_database!(
    the_statements_on_a_table_with_a_marker_can_be_prepared,
    the_statements_on_an_append_only_table_can_be_prepared,
    statements_on_missing_tables_are_left_out,
);

const ORDERED: Order = Order::PerAggregate { dead: DeadHead::Block };

async fn listed(
    site: &Site,
    table: &SourceTable,
    order: Order,
    options: &[&str],
) -> BTreeMap<&'static str, Statement> {
    source_statements(&site.outbox().await, table, order, options).await.unwrap()
}

/// Returns the statement's text with single spaces, and with the same quotes for every database.
fn text(statement: &Statement) -> String {
    statement.sql.split_whitespace().collect::<Vec<_>>().join(" ").replace('`', "\"")
}

async fn the_statements_on_a_table_with_a_marker_can_be_prepared(place: Place) {
    let site = site(place).await;
    for (order, options, assignment) in [
        (Order::Pipelined, &[][..], r#"SET "state" = 'done'"#),
        (Order::Pipelined, &["failed", "onward", "excluding", "skipping"], r#"SET "state" = 'failed'"#),
        (ORDERED, &["retrying", "excluding_aggregates", "unmeasured"], r#"SET "state" = 'open'"#),
    ] {
        let statements = listed(&site, &table(), order, options).await;

        let read = text(&statements["source_read"]);
        assert!(read.contains(r#"FROM "jobs""#) && read.contains(r#"."state" = 'open'"#), "{read}");
        let mark = text(&statements["source_mark"]);
        assert!(mark.starts_with(r#"UPDATE "jobs""#) && mark.contains(assignment), "{mark}");
        assert!(!statements.contains_key("source_delete"));
        assert_eq!(statements.contains_key("source_blockers"), order == ORDERED);
        assert_preparable(&site, statements).await;
    }
}

async fn the_statements_on_an_append_only_table_can_be_prepared(place: Place) {
    let site = Site::empty(place).await;
    site.run(
        "CREATE TABLE events (id VARCHAR(36) PRIMARY KEY, aggregatetype VARCHAR(9), aggregateid VARCHAR(9),
            type VARCHAR(9), payload TEXT)",
    )
    .await;
    let table = SourceTable::new(name("events"));
    migrate(&site, &table).await;

    let statements = listed(&site, &table, Order::Pipelined, &[]).await;

    for name in ["source_read", "source_read_listed", "source_delete"] {
        assert!(text(&statements[name]).contains(r#""events""#), "{}", statements[name].sql);
    }
    assert!(!statements.contains_key("source_mark"));
    match site.outbox().await.copy_trigger(&table).await {
        Ok(trigger) => assert!(trigger.contains("TRIGGER"), "{trigger:?}"),
        Err(error) => assert!(place == Place::SQLITE && error.to_string().contains("only for"), "{error}"),
    }
    assert_preparable(&site, statements).await;
}

async fn statements_on_missing_tables_are_left_out(place: Place) {
    let site = site(place).await;

    site.run("DROP TABLE consign_copy").await;
    let statements = listed(&site, &table(), Order::Pipelined, &[]).await;
    assert!(statements.contains_key("source_mark") && !statements.contains_key("source_read"));

    site.run("DROP TABLE jobs").await;
    assert!(listed(&site, &table(), Order::Pipelined, &[]).await.is_empty());
}
