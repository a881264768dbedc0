//! Consumers on PostgreSQL: its column types, NUL, batches, and errors that abort a transaction.

use consign_core::declared::{ExpectRows, Statement, Syntax};
use consign_core::delivery::Message;
use consign_core::ports::{
    CommitError, DeadDelivery, EachError, InboxStore, InboxTransaction, Mark, Parking, StoreError,
};
use consign_core::value::{Timestamp, Value};
use consign_store::postgres::Database;
use consign_store::record::{Audit, DeadFilter};
use consign_testkit::postgres::{LOCK_WAITS, OPEN_TRANSACTIONS};
use consign_testkit::waiting::PATIENCE;

use super::server::options;
use crate::deliveries::{first_step, mark, process, refused};
use crate::operation::{compared_by, of_event, paid};
use crate::operators::parked::{message, parked};
use crate::site::{Place, Site, inbox_on};

on!(postgres:
    values_read_back_as_written_or_are_rejected,
    a_message_with_nul_is_kept_as_a_dead_letter_and_others_flow,
    a_batch_has_the_results_of_its_statements,
    values_are_exact_after_a_column_has_changed_its_type,
    a_deferred_constraint_can_be_checked_without_a_commit,
    updates_are_merged_only_if_their_order_cannot_matter,
    errors_of_the_whole_transaction_commit_nothing
);

async fn values_read_back_as_written_or_are_rejected(place: Place) {
    const ID: &str = "0192f0c4-7b1e-7c3a-9d2e-5f6a7b8c9d0e";
    let text = |text: &str| Value::Text(text.into());
    let decimal = |digits: &str| Value::Decimal(digits.into());
    let time = |seconds| Value::Timestamp(Timestamp::parse(&format!("2026-01-31T23:59:{seconds}Z")).unwrap());
    let json = |text: &str| Value::Json(text.into());
    // Each type with a value, a different value, and a value that the type would alter.
    let cases = [
        ("boolean", Value::Boolean(true), Value::Boolean(false), text("yes")),
        ("numeric(30, 2)", decimal("9007199254740993.1"), decimal("9007199254740993.11"), decimal("0.125")),
        ("bigint", text("7"), text("07"), text("007")),
        ("timestamptz", time("59"), time("59.4"), text("now")),
        ("timestamp(3)", time("59.5009"), time("59.501"), text("now")),
        ("timestamptz(2)", time("59.5"), time("59.51"), time("59.501")),
        ("uuid", text(ID), text(&ID.to_uppercase()), text(&ID.to_uppercase())),
        ("char(3)", text("a"), text("a "), text("a ")),
        ("bytea", text("\\x\0"), text("\\x"), Value::Null),
        ("json", json(r#"{"a":1,"bb":0.1}"#), json("{}"), text("{")),
        ("jsonb", json(r#"{"aa":9007199254740993,"b":[]}"#), json("{}"), json(r#"["\u0000"]"#)),
    ];
    let site = Site::contract(place).await;
    for (index, (kind, value, other, altered)) in cases.into_iter().enumerate() {
        let column = format!("Value{index}");
        let alter = "ALTER TABLE consumed_operation";
        site.run(&format!("TRUNCATE consumed_operation; {alter} ADD \"{column}\" {kind} NOT NULL")).await;
        let inbox = site.inbox().await;
        let with = |value| compared_by("k", &[(&column, value)]);
        assert!(matches!(mark(&inbox, &with(altered)).await, Err(StoreError::Data(_))), "{kind}");
        assert_eq!(mark(&inbox, &with(value.clone())).await, Ok(Mark::Inserted), "{kind}");

        let stored = inbox.marker(&with(value.clone())).await.unwrap().unwrap();

        let same = [value, other].map(|value| with(value).same_as(&stored).unwrap());
        assert_eq!(same, [true, false], "{stored:?}");
        site.run(&format!("{alter} DROP \"{column}\"")).await;
    }
}

async fn a_message_with_nul_is_kept_as_a_dead_letter_and_others_flow(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let operations = [
        paid("a\0", 1),
        paid("a\u{fffd}", 1),
        of_event("\0", paid("b", 1)),
        first_step(paid("c", 1), "\0"),
        paid("a", 1),
    ];
    let inside =
        Message { headers: vec![("\0".into(), "\0".into())], body: r#""\u0000""#.into(), ..message("id") };
    let named = Message { id: Some("\0".into()), message_type: Some("\0".into()), ..inside.clone() };
    let dead = DeadDelivery {
        consumer: "c",
        business_key: Some("\0"),
        message: &named,
        reason: "\0",
        aggregate: None,
    };

    let results = process(inbox.clone(), operations.into()).await;
    inbox.park(&parked(&inside)).await.unwrap();
    let unparked = inbox.park(&parked(&named)).await.unwrap_err();
    inbox.record_dead(&dead).await.unwrap();

    let reasons: Vec<_> =
        refused(&results).into_iter().map(|(at, reason)| (at, reason.contains("NUL"))).collect();
    assert_eq!(reasons, [(0, true), (2, true), (3, true)], "{results:?}");
    let kept = inbox.dead_deliveries(&DeadFilter::default()).await.unwrap().remove(0);
    assert_eq!((&kept.headers, &kept.payload), (&named.headers, &named.body));
    for error in [unparked, inbox.requeue_dead_deliveries(&[kept.id], &Audit::default()).await.unwrap_err()] {
        assert!(matches!(&error, StoreError::Data(text) if text.contains("NUL")), "{error}");
    }
}

async fn a_batch_has_the_results_of_its_statements(place: Place) {
    const LAST: &str = r#"SELECT STRING_AGG(found, '') || MAX(COALESCE(calls, '')) FROM "Item""#;
    let site = Site::contract(place).await;
    site.run(r#"CREATE TABLE "Item" ("Id" INT PRIMARY KEY, found TEXT CHECK (found !~ '!'), calls TEXT)"#)
        .await;
    site.run(r#"INSERT INTO "Item" VALUES (1, '')"#).await;
    let inbox = site.inbox().await;
    let each = async |sql: &str, third: &str| {
        let statement = Statement::parse_as(Syntax::Postgres, sql, ["a", "id"], ExpectRows::Any).unwrap();
        let values = [("NULL", 1), ("x", 2), (third, 1), ("\"{\\,", 1)]
            .map(|(text, id)| [Value::Text(text.into()), Value::Integer(id)]);
        let mut tx = inbox.begin().await.unwrap();
        let rows = tx.execute_each(&statement, &values.each_ref().map(|values| &values[..])).await;
        assert_eq!(tx.commit().await.is_ok(), rows.is_ok());
        rows
    };
    let update =
        r#"UPDATE "Item" SET found = found || :a, calls = LEFT(current_query(), 6) WHERE "Id" = :id -- end"#;

    assert_eq!(each(update, "$consign$'").await, Ok(vec![1, 0, 1, 1]));
    assert_eq!(site.lines(LAST).await, ["NULL$consign$'\"{\\,SAVEPO"], "one script ran the batch");
    for sql in [r#"UPDATE "Item" SET found = :a WHERE "Id" = :id"#, &format!("{update}\nRETURNING 1")] {
        assert_eq!(each(sql, "").await, Ok(vec![1, 0, 1, 1]));
        for bad in ["!", "\0"] {
            let failed = each(sql, bad).await;
            assert!(
                matches!(failed, Err(EachError { at: Some(2), error: StoreError::Data(_) })),
                "{failed:?}"
            );
        }
    }
    // The parameter's cached type is replaced after the first failure.
    let widen = r#"ALTER TABLE "Item" ALTER "Id" TYPE BIGINT"#;
    let large = [Value::Integer(1 << 40)];
    for (before, accepted) in [("", false), (widen, true)] {
        site.run(before).await;
        let mut tx = inbox.begin().await.unwrap();
        assert_eq!(tx.execute(r#"UPDATE "Item" SET "Id" = ?"#, &large).await.is_ok(), accepted);
    }
    let untyped = inbox.prepare(r#"DELETE FROM "Item" WHERE ? IS NULL"#).await.unwrap_err();
    assert!(untyped.to_string().contains("write a cast"), "{untyped}");
}

async fn values_are_exact_after_a_column_has_changed_its_type(place: Place) {
    const INSERT: &str = "-- a comment\nINSERT INTO sale (value) VALUES (:value) -- and another";
    let site = Site::contract(place).await;
    let Site::Postgres(database) = &site else { unreachable!() };
    let mut pooled = options(database.pooled_url());
    pooled.pooled = true;
    let inboxes = [site.inbox().await, inbox_on(Database::open(&pooled).unwrap().into())];
    let statement = Statement::parse_as(Syntax::Postgres, INSERT, ["value"], ExpectRows::Any).unwrap();
    for (old, new, value) in [
        ("real", "numeric(12, 2)", "1234567.89"),
        ("date", "timestamptz", "2026-03-01T10:30:00Z"),
        ("timestamp", "timestamptz", "2026-03-01T10:30:00+09:00"),
        ("integer", "text", "007"),
    ] {
        // Five operations run as one batch.
        for (inbox, operations) in inboxes.iter().flat_map(|inbox| [(inbox, 1), (inbox, 5)]) {
            let insert = async || {
                let values = [Value::Text(value.into())];
                let mut tx = inbox.begin().await.unwrap();
                tx.execute_each(&statement, &vec![&values[..]; operations]).await.unwrap();
                tx.commit().await.unwrap();
            };
            site.run(&format!("DROP TABLE IF EXISTS sale; CREATE TABLE sale (value {old})")).await;
            insert().await;
            site.run(&format!("DELETE FROM sale; ALTER TABLE sale ALTER value TYPE {new}")).await;

            insert().await;

            let exact = site.lines(&format!("SELECT 1 FROM sale WHERE value = '{value}'")).await;
            assert_eq!(exact.len(), operations, "{old} to {new}");
        }
    }
}

/// Django creates its foreign keys in this form.
async fn a_deferred_constraint_can_be_checked_without_a_commit(place: Place) {
    let site = Site::contract(place).await;
    site.run(
        "CREATE TABLE node (id INT PRIMARY KEY, parent INT REFERENCES node DEFERRABLE INITIALLY DEFERRED)",
    )
    .await;
    let inbox = site.inbox().await;
    let check = async |parent| {
        let mut tx = inbox.begin().await.unwrap();
        tx.execute("INSERT INTO node VALUES (1, ?)", &[Value::Integer(parent)]).await.unwrap();
        let checked = tx.check_deferred_constraints().await;
        tx.rollback().await.unwrap();
        checked
    };

    assert_eq!(check(1).await, Ok(()));
    assert!(matches!(check(2).await, Err(StoreError::Data(reason)) if reason.contains("node_parent_fkey")));
}

async fn updates_are_merged_only_if_their_order_cannot_matter(place: Place) {
    const UPDATE: &str = r#"UPDATE item SET n = n * 2 + :a WHERE "Id" = :id AND n < :a + 1000"#;
    let site = Site::contract(place).await;
    site.run("CREATE FUNCTION ok(int) RETURNS bool RETURN true; CREATE DOMAIN checked int CHECK (ok(VALUE))")
        .await;
    let trigger = "CREATE TRIGGER t BEFORE UPDATE ON item FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()";
    // The change of the table, the key of the last operation, and how many statements wrote the final rows.
    for (change, last, statements) in [
        ("", "9", 2),
        ("ALTER TABLE item ADD CHECK (n <> 0), ADD FOREIGN KEY (id) REFERENCES item", "9", 2),
        ("", "9.0", 40),
        ("", "41", 40),
        ("ALTER TABLE item ADD CHECK (n <> 180)", "9", 0),
        ("ALTER TABLE item ADD CHECK (ok(n))", "9", 40),
        ("ALTER TABLE item ADD UNIQUE (n)", "9", 40),
        ("CREATE UNIQUE INDEX ON item ((-n))", "9", 40),
        ("ALTER TABLE item DROP CONSTRAINT item_pkey", "9", 40),
        ("ALTER TABLE item ENABLE ROW LEVEL SECURITY", "9", 40),
        ("ALTER TABLE item ALTER n TYPE checked", "9", 40),
        (trigger, "9", 40),
        ("CREATE OR REPLACE FUNCTION abs(text) RETURNS int RETURN 1", "9", 40),
    ] {
        let keys = (1..=40).rev().map(|id| id.to_string()).chain([last.into()]).zip(100..);
        let values: Vec<_> =
            keys.map(|(id, a)| [Value::Integer(a), Value::Decimal(id), Value::Integer(a)]).collect();
        let values: Vec<&[Value]> = values.iter().map(|values| &values[..]).collect();
        let statement =
            Statement::parse_as(Syntax::Postgres, UPDATE, ["a", "id"], ExpectRows::Exactly(1)).unwrap();
        let inbox = site.inbox().await;
        let mut results = Vec::new();
        // The first batch may be merged, which must not hide the later change of the table.
        for (size, change) in [(values.len(), ""), (1, change), (values.len(), change)] {
            site.run(&format!(
                r#"DROP TABLE IF EXISTS item; CREATE TABLE item ("Id" NUMERIC PRIMARY KEY, id INT, n INT);
                INSERT INTO item SELECT n, 1, n FROM generate_series(1, 40) AS n; {change}"#
            ))
            .await;
            let mut tx = inbox.begin().await.unwrap();
            let mut rows = Vec::new();
            for batch in values.chunks(size) {
                rows.extend(tx.execute_each(&statement, batch).await.unwrap_or_default());
            }
            let committed = tx.commit().await.is_ok().then_some(rows);
            results.push((committed, site.lines(r#"SELECT CAST(n AS TEXT) FROM item ORDER BY "Id""#).await));
        }

        assert_eq!(results[1], results[2], "{change} {last}");
        let writers = site.number("SELECT COUNT(DISTINCT CAST(cmin AS TEXT)) FROM item WHERE n > 100").await;
        assert_eq!(writers, statements, "{change} {last}");
    }
}

async fn errors_of_the_whole_transaction_commit_nothing(place: Place) {
    let site = Site::contract(place).await;
    site.run("CREATE TABLE item (id INT UNIQUE INITIALLY DEFERRED); INSERT INTO item VALUES (1), (2)").await;
    let inbox = site.inbox().await;
    let begin = async |sql| {
        let mut tx = inbox.begin().await.unwrap();
        assert_eq!(tx.mark(&paid("k", 1)).await, Ok(Mark::Inserted));
        // The table of cut-offs is missing, which must not abort the transaction.
        assert_eq!(tx.purge_cutoff("points-award").await, Ok(None));
        tx.execute(sql, &[]).await.unwrap();
        tx
    };

    let deferred = begin("UPDATE item SET id = 1").await.commit().await;
    assert!(matches!(deferred, Err(CommitError::RolledBack(StoreError::Data(_)))), "{deferred:?}");

    let idle = begin("SET LOCAL idle_in_transaction_session_timeout = 200").await;
    site.until(PATIENCE, OPEN_TRANSACTIONS, 0).await;
    let ended = idle.commit().await;
    assert!(matches!(ended, Err(CommitError::Unknown(_))), "{ended:?}");

    // Only the inbox's session looks for a deadlock in time, so it is the victim.
    let mut other = site.hold("SET LOCAL deadlock_timeout = '1h'; DELETE FROM item WHERE id = 2").await;
    let mut tx = begin("DELETE FROM item WHERE id = 1").await;
    let victim = async {
        site.until(PATIENCE, LOCK_WAITS, 1).await;
        tx.execute("SET LOCAL deadlock_timeout = 1", &[]).await.unwrap();
        let deadlock = tx.execute("DELETE FROM item WHERE id = 2", &[]).await;
        assert!(
            matches!(&deadlock, Err(StoreError::Contended(text)) if text.contains("40P01")),
            "{deadlock:?}"
        );
        assert!(!tx.only_statement_failed().await && tx.commit().await.is_err());
    };
    tokio::join!(other.run("DELETE FROM item WHERE id = 1"), victim);

    let mut tx = begin("SELECT 1").await;
    assert!(matches!(tx.execute("DELETE FROM missing", &[]).await, Err(StoreError::Schema(_))));
    assert!(tx.only_statement_failed().await);
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
}
