//! Messages from other producers, and databases that count affected rows differently.

use super::*;

/// A delete event has no `after` row, and may be irrelevant to the consumer (debezium/debezium-server#13).
#[test]
fn a_message_to_skip_needs_its_key_only_and_runs_nothing() {
    const DELETED: &str = r#"{"orderId":43,"op":"d","after":null}"#;
    let bindings = BTreeMap::from([
        bound("order_id", "/orderId", ValueType::Integer),
        bound("op", "/op", ValueType::String),
        bound("amount", "/after/amount", ValueType::Integer),
    ]);
    let bindings = Bindings::new(bindings).unwrap();
    let add =
        Statement::parse("INSERT INTO t VALUES (:amount)", bindings.known_names(), ExpectRows::default());
    let key = KeyTemplate::parse("order:{order_id}").unwrap();
    let consumer = DeclaredConsumer::new("copy", key, bindings, columns(&["amount"]), vec![add.unwrap()])
        .unwrap()
        .skipping(BTreeMap::from([("op".to_owned(), vec!["d".to_owned(), "t".to_owned()])]));
    let messages =
        [r#"{"orderId":42,"op":"c","after":{"amount":1}}"#, DELETED].map(|body| message("e-1", body));
    let read = messages.each_ref().map(|message| consumer.operation(message).unwrap());
    let work: Vec<_> = (messages.iter().zip(&read))
        .map(|(message, (operation, handler))| Work { operation, message, handler })
        .collect();
    let mut tx = Recorded { rows: vec![1; 2], ran: Vec::new() };

    let together = ready(DeclaredChange::apply_each(&mut tx, &work));

    assert_eq!(together, Ok(()));
    assert_eq!(tx.ran.len(), 1, "{:?}", tx.ran);
    assert_eq!(read.each_ref().map(|(_, change)| change.is_skipped()), [false, true]);
    assert_eq!((read[1].0.key.as_str(), read[1].0.comparison.text()), ("order:43", String::new()));
    assert!(consumer.operation(&message("e-1", r#"{"orderId":1,"op":"u","after":null}"#)).is_err());
    let guarded = |rule| {
        let guard = DeclaredGuard { aggregate: KeyTemplate::parse("order:{order_id}").unwrap(), rule };
        let guarded = consumer.clone().with_guard(guard).unwrap();
        let mut deleted = message("e-1", DELETED);
        deleted.headers = vec![(AGGREGATE_VERSION_HEADER.into(), "3".into())];
        guarded.operation(&deleted).unwrap().0.guard.is_some()
    };
    assert!(
        guarded(DeclaredRule::Sequential { version: VersionSource::Header, first: 1 }),
        "the next version waits for this one"
    );
    assert!(
        !guarded(DeclaredRule::ApplyIfNewer(VersionSource::Header)),
        "an older version must still be applied"
    );
}

/// MySQL counts a row that an upsert updates twice; SQLite counts it once.
#[test]
fn a_row_that_an_upsert_found_is_one_row() {
    const UPSERT: &str = "INSERT INTO t (u, n) VALUES (:user_id, 1) ON DUPLICATE KEY UPDATE n = n + 1";
    let message = message("e-1", PAID);
    let run = |sql, rows: u64| {
        let consumer = running(&[(sql, ExpectRows::Exactly(1))], columns(&[]));
        let (operation, change) = consumer.operation(&message).unwrap();
        let mut tx = Recorded { rows: vec![rows], ran: Vec::new() };
        ready(change.apply(&mut tx, &operation, &message)).is_ok()
    };

    assert_eq!([0, 1, 2].map(|rows| run(UPSERT, rows)), [false, true, true]);
    assert!(
        run("REPLACE INTO t (u, n) VALUES (:user_id, 1)", 3),
        "a REPLACE that conflicts on two unique keys counts as one row"
    );
    assert!(!run("UPDATE t SET n = n + 1 WHERE u = :user_id", 2));
}

/// The database's error names only its own column (Particular/docs.particular.net#4132,
/// vyuldashev/laravel-queue-rabbitmq#520).
#[test]
fn a_not_null_error_mentions_the_missing_message_id() {
    let consumer = points_award(columns(&[]));
    let explained = |id, reason: &str| {
        let (_, change) = consumer.operation(&message(id, PAID)).unwrap();
        change.explain(1, StoreError::Data(reason.into())).to_string()
    };

    let text = explained("", "Column 'event_id' cannot be null (1048)");
    assert!(text.ends_with("cannot be null (1048): the message has no message id"), "{text}");
    assert!(explained("", "Data too long").ends_with("Data too long"));
    assert!(explained("e-1", "Column 'x' cannot be null").ends_with("cannot be null"));
}
