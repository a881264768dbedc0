//! How `reconcile` matches keys and compares values.

use std::fmt::Write as _;

use super::on_both;
use super::reconcile::{counts, lines, reconcile};
use crate::harness::Deployment;

on_both! {
    values_are_compared_by_their_types
    keys_that_identify_no_single_row_are_reported
    a_sum_skips_nulls_and_is_null_if_it_has_nothing_else
    events_are_compared_by_the_types_of_their_fields
    a_marker_that_differs_only_in_the_last_digits_of_a_float_is_reported
    outbox_rows_that_no_relay_can_publish_are_compared_or_reported
}

const WORK: &str = "[reconcile]\nwork_folder = \"work\"\nrows_per_second = 0\ngrace_seconds = 0\n";

/// Declares a check, with the keys of each side's inline table.
fn declare(deployment: &Deployment, name: &str, left: &str, right: &str) {
    deployment.append_config(&format!(
        "[[reconcile.check]]\nname = \"{name}\"\nleft = {{ {left} }}\nright = {{ {right} }}"
    ));
}

/// Two column types, pairs of values that differ, and pairs that are equal.
type Case<'c> = ([&'c str; 2], &'c [[&'c str; 2]], &'c [[&'c str; 2]]);

const EVERYWHERE: [Case<'static>; 7] = [
    (
        ["VARCHAR(20)"; 2],
        &[
            ["'1.10'", "'1.1'"],
            ["'12E3'", "'12000'"],
            ["'0e123'", "'0e456'"],
            ["NULL", "'NULL'"],
            ["'1e3'", "'1000'"],
            ["'007'", "'7'"],
            ["NULL", "''"],
            ["'a'", "'A'"],
            ["'a'", "'a '"],
            ["'-0'", "'0'"],
        ],
        &[["'1.10'", "'1.10'"], ["NULL", "NULL"]],
    ),
    (
        ["DECIMAL(12, 4)", "VARCHAR(20)"],
        &[["1.1", "'1.11'"], ["0", "''"], ["0", "NULL"]],
        &[["1.1", "'1.10'"]],
    ),
    (["DECIMAL(12, 4)", "DECIMAL(12, 2)"], &[["1.1001", "1.1"]], &[["1.1", "1.1"]]),
    (["FLOAT"; 2], &[["1234567", "1234568"], ["1.0000001", "1.0000002"]], &[["0.1", "0.1"]]),
    (
        ["DOUBLE", "BIGINT"],
        &[
            ["9007199254740992", "9007199254740993"],
            ["1.0000000000000002", "1"],
            ["4611686018427387904", "4611686018427388000"],
        ],
        &[["4611686018427387904", "4611686018427387904"]],
    ),
    (
        ["BLOB"; 2],
        &[["x'ff00'", "'ff00'"], ["x'ff'", "x'fe'"], ["'1.0'", "'1'"]],
        &[["x'ff00'", "x'ff00'"], ["x''", "x''"]],
    ),
    (
        ["DATETIME(6)", "DATETIME(3)"],
        &[["'2026-01-01 10:00:00.000001'", "'2026-01-01 10:00:00'"]],
        &[["'2026-01-01 10:00:00.500000'", "'2026-01-01 10:00:00.500'"]],
    ),
];
const ON_SQLITE: [Case<'static>; 2] = [
    ([""; 2], &[["x'31'", "1"], ["'1.0'", "'1'"], ["0.1 + 0.2", "0.3"]], &[["1", "1.0"], ["1", "'1.0'"]]),
    (["DATETIME"; 2], &[["'v1.10'", "'v1.1'"]], &[]),
];
const ON_MYSQL: [Case<'static>; 5] = [
    (["DOUBLE(10, 2)", "DECIMAL(10, 2)"], &[["1.14", "1.15"]], &[["1.14", "1.14"]]),
    (["FLOAT(10, 2)", "DECIMAL(10, 2)"], &[["1234567.88", "1234567.9"]], &[["1234567.88", "1234567.88"]]),
    (["BIT(8)"; 2], &[["254", "255"], ["255", "NULL"]], &[["255", "255"]]),
    (["POINT"; 2], &[["POINT(1, 1)", "POINT(1, 1.5)"]], &[["POINT(1, 1)", "POINT(1, 1)"]]),
    (
        ["TIMESTAMP(6) NULL"; 2],
        &[["'2026-01-01 10:00:00.1'", "NULL"]],
        &[["'2026-01-01 10:00:00.1'", "'2026-01-01 10:00:00.1'"]],
    ),
];

async fn values_are_compared_by_their_types(deployment: Deployment) {
    let long = ["a", "b"].map(|end| format!("'{}{end}'", "x".repeat(3000)));
    let long = [long.each_ref().map(String::as_str)];
    let own: &[Case<'_>] = if deployment.now() == "NOW(6)" { &ON_MYSQL } else { &ON_SQLITE };
    let cases = [&EVERYWHERE[..], own, &[(["TEXT"; 2], &long, &[])]].concat();
    deployment.append_config(WORK);
    for (number, (types, different, equal)) in cases.iter().enumerate() {
        let mut sql = format!("CREATE TABLE t{number} (id INT PRIMARY KEY, a {}, b {});", types[0], types[1]);
        for (id, [a, b]) in different.iter().chain(*equal).enumerate() {
            write!(sql, "INSERT INTO t{number} VALUES ({id}, {a}, {b});").unwrap();
        }
        deployment.run(&sql).await;
        let side = |column| format!("table = 't{number}', key = '{{id}}', value = '{column}'");
        declare(&deployment, &format!("t{number}"), &side("a"), &side("b"));
    }

    let checks = reconcile(&deployment, "", 3)["checks"].take();

    for (number, (types, different, _)) in cases.iter().enumerate() {
        let expected: Vec<_> = (0..different.len()).map(|id| format!("different {id}")).collect();
        assert_eq!(lines(&checks[number]["discrepancies"], &["kind", "key"]), expected, "{types:?}");
    }
    assert_eq!(checks[0]["discrepancies"][3]["detail"], "NULL (no value) in t0, NULL (text) in t0");
}

async fn keys_that_identify_no_single_row_are_reported(deployment: Deployment) {
    deployment.run(
        "CREATE TABLE a (id INT NOT NULL PRIMARY KEY, k VARCHAR(9), sub VARCHAR(9), n INT);
         CREATE TABLE b (id INT NOT NULL PRIMARY KEY, k VARCHAR(9), sub VARCHAR(9), n INT);
         INSERT INTO a VALUES (1, NULL, '', 0), (2, NULL, '', 0), (3, '', '', 0), (4, 'twice', '', 1), (5, 'twice', '', 1),
             (6, 'case', '', 1), (7, 'ok', '', 1), (8, 'p/q', 'r', 1), (9, 'p', 'q/r', 1), (10, 'x/y', 'z', 1);
         INSERT INTO b VALUES (1, NULL, '', 0), (2, 'NULL', '', 0), (3, '', '', 0), (4, 'twice', '', 2),
             (6, 'CASE', '', 1), (7, 'ok', '', 1), (8, 'p', 'q/r', 2), (10, 'x', 'y/z', 1)",
    )
    .await;
    deployment.append_config(WORK);
    let single = "where = 'id < 8', key = '{k}'";
    let joined = "where = 'id > 6', key = '{k}/{sub}', sum = 'n'";
    declare(&deployment, "single", &format!("table = 'a', {single}"), &format!("table = 'b', {single}"));
    declare(&deployment, "mirrored", &format!("table = 'b', {single}"), &format!("table = 'a', {single}"));
    declare(&deployment, "joined", &format!("table = 'a', {joined}"), &format!("table = 'b', {joined}"));
    let summed = "where = 'id < 6', key = '{k}', sum = 'n'";
    declare(&deployment, "summed", &format!("table = 'a', {summed}"), &format!("table = 'b', {summed}"));

    let checks = reconcile(&deployment, "", 3)["checks"].take();

    let found = |check: usize| lines(&checks[check]["discrepancies"], &["kind", "key", "detail"]);
    assert_eq!(
        found(0),
        [
            "missing  in a, the key of the row id = 3 is empty",
            "extra  in b, the key of the row id = 3 is empty",
            "extra CASE the key is in b, but not in a",
            "extra NULL the key is in b, but not in a",
            "missing NULL in a, the key of the row id = 1 is NULL",
            "missing NULL in a, the key of the row id = 2 is NULL",
            "extra NULL in b, the key of the row id = 1 is NULL",
            "missing case the key is in a, but not in b",
            "different twice in a, the key is not unique (2 rows)",
        ]
    );
    assert_eq!(counts(&checks[1]), [6, 6, 4, 4, 1, 0]);
    assert_eq!(
        found(2),
        [
            "different p/q/r in a, different values of the key's columns give this same key",
            "different x/y/z between a and b, different values of the key's columns give this same key",
        ]
    );
    assert_eq!(
        counts(&checks[3]),
        [4, 4, 3, 2, 0, 0],
        "a sum accepts several rows per key, but no row without a key"
    );
}

async fn a_sum_skips_nulls_and_is_null_if_it_has_nothing_else(deployment: Deployment) {
    deployment.run(
        "CREATE TABLE a (id INT PRIMARY KEY, k VARCHAR(9), n VARCHAR(9));
         CREATE TABLE b (k VARCHAR(9) PRIMARY KEY, n INT);
         INSERT INTO a VALUES (1, 'mixed', '1.50'), (2, 'mixed', NULL), (3, 'mixed', '0.5'), (4, 'null', NULL), (5, 'zero', NULL);
         INSERT INTO b VALUES ('mixed', 2), ('null', NULL), ('zero', 0), ('no rows', 0)",
    )
    .await;
    deployment.append_config(WORK);
    declare(
        &deployment,
        "sums",
        "table = 'a', key = '{k}', sum = 'n'",
        "table = 'b', key = '{k}', value = 'n'",
    );

    let checks = reconcile(&deployment, "", 3)["checks"].take();

    assert_eq!(lines(&checks[0]["discrepancies"], &["key", "detail"]), ["zero NULL in a, 0 in b"]);
}

async fn events_are_compared_by_the_types_of_their_fields(deployment: Deployment) {
    deployment
        .run(
            "CREATE TABLE priced (id VARCHAR(9) PRIMARY KEY, price VARCHAR(9));
         INSERT INTO priced VALUES ('number', '1.10'), ('text', '1.10'), ('null', 'NULL'), ('twice', '1')",
        )
        .await;
    let fields = [("number", "1.1"), ("text", "\"1.1\""), ("null", "null"), ("twice", "1"), ("twice", "1")];
    for (number, (key, price)) in fields.into_iter().enumerate() {
        deployment
            .insert_event(&format!("e-{number}"), "Priced", &format!(r#"{{"id":"{key}","price":{price}}}"#))
            .await;
    }
    deployment.insert_event("keyless", "Priced", "{}").await;
    deployment.append_config(WORK);
    declare(
        &deployment,
        "prices",
        "table = 'priced', key = '{id}', value = 'price'",
        "events = 'Priced', key = '{/id}', value = '/price'",
    );

    let checks = reconcile(&deployment, "", 3)["checks"].take();

    assert_eq!(
        lines(&checks[0]["discrepancies"], &["kind", "key", "event_id"]),
        ["extra NULL keyless", "different null e-2", "different text e-1", "different twice e-4"]
    );
}

async fn a_marker_that_differs_only_in_the_last_digits_of_a_float_is_reported(deployment: Deployment) {
    let near = if deployment.now() == "NOW(6)" { "10.000001" } else { "10.000000000000002" };
    deployment.run(
        "ALTER TABLE consumed_operation DROP COLUMN amount; ALTER TABLE consumed_operation ADD amount FLOAT",
    )
    .await;
    deployment.insert_history(4).await;
    // Markers 3 and 4 have an earlier comparison version, so only the second pass can check them.
    deployment
        .run(&format!(
            "UPDATE consumed_operation SET amount = {near} WHERE event_id IN ('e-2', 'e-3');
         UPDATE consumed_operation SET comparison_version = 2 WHERE event_id IN ('e-1', 'e-2');
         UPDATE consumed_operation SET user_id = 0 WHERE event_id IN ('e-3', 'e-4')"
        ))
        .await;
    let history =
        "compare_version = 2\ncompare_history = [{ version = 1, compare = [\"amount\"] }]\nattempts_max";
    deployment.copy_config("consign.toml", |text| text.replace("attempts_max", history));
    deployment.append_config(WORK);

    let checks = reconcile(&deployment, "", 3)["checks"].take();

    assert_eq!(lines(&checks[0]["discrepancies"], &["kind", "event_id"]), ["different e-2", "different e-3"]);
}

async fn outbox_rows_that_no_relay_can_publish_are_compared_or_reported(deployment: Deployment) {
    if deployment.now() == "NOW(6)" {
        deployment
            .run(
                "ALTER TABLE outbox_event MODIFY event_type VARBINARY(64), MODIFY business_key VARBINARY(64)",
            )
            .await;
    }
    deployment.insert_history(5).await;
    deployment
        .run(
            "UPDATE outbox_event SET business_key = event_id, headers = '[1]';
         UPDATE outbox_event SET business_key = x'ff' WHERE event_id = 'e-4';
         UPDATE outbox_event SET event_type = x'ff', status = 'DEAD' WHERE event_id = 'e-5';
         UPDATE consumed_operation SET amount = 11 WHERE event_id = 'e-2';
         DELETE FROM consumed_operation WHERE event_id IN ('e-3', 'e-5')",
        )
        .await;
    deployment.append_config(WORK);
    let events = "events = 'OrderPaid', key = '{business_key}', value = '/amount'";
    declare(
        &deployment,
        "amounts",
        events,
        "table = 'consumed_operation', key = '{event_id}', value = 'amount'",
    );

    let checks = reconcile(&deployment, "", 3)["checks"].take();

    assert_eq!(
        lines(&checks[0]["discrepancies"], &["kind", "key", "detail"]),
        [
            "missing NULL in the OrderPaid events, business_key of the event e-4 is not UTF-8",
            "different e-2 10 in the OrderPaid events, 11 in consumed_operation",
            "missing e-3 the key is in the OrderPaid events, but not in consumed_operation",
            "extra e-4 the key is in consumed_operation, but not in the OrderPaid events",
            "missing e-5 in the OrderPaid events, event_type of the event e-5 is not UTF-8",
        ]
    );
    let found = &checks[1]["discrepancies"];
    assert_eq!(lines(found, &["kind", "event_id", "place"]), ["different e-2 -", "missing e-3 -"]);
    assert!(
        found[1]["detail"].as_str().unwrap().contains("no relay can publish it again: headers"),
        "{found}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn a_case_insensitive_consumer_name_column_is_an_error() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    deployment.append_config(WORK);
    deployment.insert_history(2).await;
    deployment.run(
        "ALTER TABLE consumed_operation MODIFY consumer_name VARCHAR(64) COLLATE utf8mb4_general_ci NOT NULL;
         UPDATE consumed_operation SET consumer_name = 'Points-Award' WHERE event_id = 'e-1'",
    )
    .await;

    let checks = reconcile(&deployment, "", 1)["checks"].take();

    assert!(checks[0]["error"].as_str().unwrap().contains("binary collation"), "{checks}");
    let (_, fix) = checks[0]["error"].as_str().unwrap().split_once("without padding: ").unwrap();
    assert!(fix.starts_with("ALTER TABLE ") || fix.starts_with("copy the rows"), "{fix}");
}
