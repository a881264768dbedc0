//! Opening SQLite files, including missing and invalid ones.

use consign_conformance::store::request::request;
use consign_conformance::waiting::within;
use consign_core::ports::{OutboxStore, StoreError};
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::sqlite::{Creation, Database, Options, Outbox};

use crate::site::in_parallel;
use crate::sqlite::file::{CONTRACT, File, PATIENCE};

#[tokio::test]
async fn a_missing_file_or_one_that_is_no_database_is_unavailable() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("letter.db"), "Dear reader, ".repeat(100)).unwrap();
    for (name, cause) in [("missing.db", "missing.db"), ("letter.db", "not a database")] {
        let error = Database::open(directory.path().join(name), Creation::Never).await.unwrap_err();

        assert!(matches!(&error, StoreError::Unavailable(text) if text.contains(cause)), "{name}: {error}");
    }
    assert!(!directory.path().join("missing.db").exists());
}

/// When processes start together, one switches the new file to WAL mode and the others wait.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_file_can_be_opened_by_many_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let openers = (0..8).map(|_| {
        let path = directory.path().join("new.db");
        let options = Options { creation: Creation::IfMissing, busy_timeout: PATIENCE, ..Options::default() };
        async move { Database::open_with(path, options).await.map(drop) }
    });

    let opened = within(PATIENCE, in_parallel(openers)).await;

    assert!(opened.iter().all(Result::is_ok), "{opened:?}");
}

#[tokio::test]
async fn a_table_of_an_attached_database_is_rejected() {
    let file = File::contract().await;
    let mapping = OutboxMapping::new(Identifier::table("shop.outbox_event").unwrap());

    let error = Outbox::new(file.database().await, mapping, "test").claim(request(1)).await.unwrap_err();

    assert!(matches!(&error, StoreError::Schema(text) if text.contains("write outbox_event")), "{error}");
    assert!(file.outbox().await.claim(request(1)).await.is_ok(), "the unqualified name must work");
}

#[tokio::test]
async fn an_id_column_that_would_turn_ids_into_numbers_is_rejected() {
    let file = File::empty().await;
    file.run(&CONTRACT.replace("event_id VARCHAR(64) PRIMARY", "event_id DECIMAL PRIMARY")).await;

    let error = file.outbox().await.claim(request(1)).await.unwrap_err();

    assert!(matches!(&error, StoreError::Schema(text) if text.contains("column is TEXT")), "{error}");
}

/// `watt-mind/factory#1479`: rows that cannot be settled are skipped, and later rows are claimed.
#[tokio::test]
async fn rows_with_a_non_text_id_do_not_block_others() {
    let file = File::contract().await;
    file.run(
        "INSERT INTO outbox_event (event_id, event_type, status, available_at, created_at) VALUES
            (NULL, 't', 'NEW', '2020-01-01 00:00:00', '2020-01-01 00:00:00'),
            (x'ff00', 't', 'NEW', '2020-01-01 00:00:00', '2020-01-01 00:00:00'),
            (CAST(x'ff' AS TEXT), 't', 'NEW', '2020-01-01 00:00:00', '2020-01-01 00:00:00'),
            ('fine', 't', 'NEW', '2020-01-02 00:00:00', '2020-01-01 00:00:00')",
    )
    .await;

    let claimed = file.outbox().await.claim(request(10)).await.unwrap();

    let ids: Vec<_> = claimed.claims.iter().map(|claim| claim.event().id.as_str()).collect();
    assert_eq!(ids, ["fine"]);
    assert_eq!(claimed.claims[0].event().created_at_micros, Some(1_577_836_800_000_000));
}
