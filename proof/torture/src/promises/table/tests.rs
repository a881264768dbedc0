//! The table's coverage, its copy in the docs, and the selection of rows.

use std::collections::BTreeSet;

use super::*;

/// Returns the pairs of values of two factors that none of `rows` has.
fn missing_pairs(rows: &[Row], factors: fn(&Row) -> Vec<String>) -> Vec<String> {
    let rows: Vec<_> = rows.iter().map(factors).collect();
    let values: BTreeSet<_> = rows.iter().flat_map(|row| row.iter().cloned().enumerate()).collect();
    let mut missing = Vec::new();
    for (factor, first) in &values {
        for (_, second) in values.iter().filter(|(other, _)| other > factor) {
            if !rows.iter().any(|row| row.contains(first) && row.contains(second)) {
                missing.push(format!("{first} {second}"));
            }
        }
    }
    missing
}

#[test]
fn the_rows_without_pushes_cover_every_possible_pair_of_factors() {
    let mut rows = select(&[], false, false).unwrap();
    rows.retain(|row| !row.has(Push) && row.fault != Stragglers);
    let factors = |row: &Row| {
        let flags = [
            ("large", row.has(Large)),
            ("scheduled", row.has(Scheduled)),
            ("second", row.has_second_route()),
        ];
        let flags = flags.map(|(name, is_set)| format!("{name}={is_set}"));
        [&row.main_words()[..], &flags].concat()
    };
    // Only RocketMQ has masters, and a relay uses one RabbitMQ node at a time. The brief errors test the retries of
    // Kafka's client, which the other clients lack.
    let impossible = [
        "lost-connections rabbitmq",
        "lost-connections rocketmq",
        "refusing-master kafka",
        "refusing-master rabbitmq",
        "silent-node rabbitmq",
        "too-few-replicas rabbitmq",
        "too-few-replicas rocketmq",
    ];

    assert_eq!(missing_pairs(&rows, factors), impossible);
}

#[test]
fn the_outages_of_pushes_cover_every_pair_of_fault_source_database_and_order() {
    let mut rows = select(&["push".into()], false, false).unwrap();
    rows.retain(|row| !matches!(row.fault, LongHandlers | FullServer | DistantDatabase | Stragglers));
    let factors = |row: &Row| {
        let source = if row.broker == Direct { word(row.table) } else { "queue".into() };
        vec![word(row.fault), source, word(row.database), format!("ordered={}", row.has(Ordered))]
    };

    assert_eq!(missing_pairs(&rows, factors), Vec::<String>::new());
}

#[test]
fn the_guarantees_page_shows_exactly_these_rows() {
    let page = include_str!("../../../../../docs/internals/guarantees.md");
    let line = |row: &Row| {
        let extras: Vec<_> = row.extras.iter().map(word).collect();
        let ci = if row.gates { "yes" } else { "" };
        format!("| {} | {} | {ci} |", row.main_words().join(" | "), extras.join(", ")).replace("  ", " ")
    };
    let expected: Vec<_> = ROWS.iter().map(line).collect();

    let shown = page.lines().skip_while(|line| !line.starts_with("| Fault | Broker |")).skip(2);

    assert!(
        shown.take_while(|line| !line.is_empty()).eq(&expected),
        "the page must have:\n{}",
        expected.join("\n")
    );
}

#[test]
fn the_name_of_a_row_selects_only_that_row() {
    for row in ROWS {
        let selected = select(&[row.name()], false, row.earlier_relay().is_some()).unwrap();

        assert_eq!(selected.iter().map(Row::name).collect::<Vec<_>>(), [row.name()]);
    }
}

#[test]
fn a_filter_that_selects_no_row_is_rejected() {
    let error = select(&["frozen".into(), "earlier-leader".into()], false, false).unwrap_err().to_string();

    assert!(error.contains("`earlier-leader`") && error.contains("--earlier"), "{error}");
}
