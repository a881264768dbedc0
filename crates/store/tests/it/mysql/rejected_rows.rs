//! A row or delivery that the database permanently rejects does not block the others.

use std::time::Duration;

use consign_conformance::store::request::sweeping;
use consign_core::delivery::Message;
use consign_core::event::{EventId, NewEvent};
use consign_core::finding::{Finding, Severity};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::ports::OutboxStore;
use consign_core::relay::DeadHead;
use consign_core::settle::{Settled, Swept};
use consign_store::append::AppendError;
use consign_store::mysql::PayloadColumn;
use consign_store::order::OrderSettings;

use crate::deliveries::{award, first_step, process, refused};
use crate::mysql::server::{Bench, Server, claim, ids, released, request, settle};

on_both_servers!(
    an_extra_unique_key_fails_only_one_delivery_of_a_batch,
    a_prefix_key_fails_only_one_delivery_of_a_batch,
    a_loose_collation_fails_only_one_delivery_of_a_batch,
    an_extra_unique_key_on_the_progress_table_fails_only_one_delivery,
    the_callers_transaction_gets_an_error_that_names_the_violated_key,
    an_event_that_violates_another_unique_key_does_not_count_as_appended,
    keys_that_would_reject_deliveries_are_errors_and_the_fix_works,
    rows_that_cannot_be_claimed_do_not_block_the_others,
    an_event_that_cannot_be_claimed_blocks_only_its_aggregate,
    rows_that_cannot_be_swept_do_not_block_the_others,
    missing_status_values_are_reported_and_the_fix_works,
);

/// Creates a marker table that compares an amount, then applies `alter` to it.
async fn markers(server: Server, alter: &str) -> Bench {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    bench.run(&format!("ALTER TABLE consumed_operation ADD amount INT{alter}")).await;
    bench
}

async fn an_extra_unique_key_fails_only_one_delivery_of_a_batch(server: Server) {
    // The second name contains characters that servers use to quote and qualify names.
    for key in ["uq_event", "odd.na'me"] {
        let bench = markers(server, &format!(", ADD UNIQUE KEY `{key}` (event_id)")).await;
        assert_eq!(
            process(bench.inbox(), vec![award("sms", "order:2", "e2")]).await,
            [Ok(Processed::Applied)]
        );

        // The fourth is a true duplicate, so the batch has both kinds of key violation.
        let batch = ["order:1", "order:2", "order:3", "order:0"];
        let mut operations: Vec<_> =
            batch.iter().map(|key| award("points", key, &key.replace("order:", "e"))).collect();
        process(bench.inbox(), vec![operations[3].clone()]).await;
        operations.push(award("points", "order:4", "e4"));
        let results = process(bench.inbox(), operations).await;

        let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
        assert!(reason.contains(key), "{reason}");
        assert_eq!(results[3], Ok(Processed::Duplicate));
        assert_eq!(
            bench.number("SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = 'points'").await,
            4
        );
    }
}

async fn a_prefix_key_fails_only_one_delivery_of_a_batch(server: Server) {
    let short = ", DROP PRIMARY KEY, ADD PRIMARY KEY (consumer_name, business_key(10))";
    let bench = markers(server, short).await;
    process(bench.inbox(), vec![award("points", "order:10001", "e1")]).await;

    let batch = ["order:10001", "order:10002", "order:2", "order:3"];
    let results = process(bench.inbox(), batch.iter().map(|key| award("points", key, "e")).collect()).await;

    let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
    assert!(reason.contains("PRIMARY"), "{reason}");
    assert_eq!((&results[0], &results[2]), (&Ok(Processed::Duplicate), &Ok(Processed::Applied)));
}

async fn a_loose_collation_fails_only_one_delivery_of_a_batch(server: Server) {
    let bench =
        markers(server, ", MODIFY business_key VARCHAR(128) COLLATE utf8mb4_general_ci NOT NULL").await;
    process(bench.inbox(), vec![award("points", "order:a", "e1")]).await;

    let batch = ["order:1", "order:A", "order:2"];
    let results = process(bench.inbox(), batch.iter().map(|key| award("points", key, "e")).collect()).await;

    let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
    assert!(reason.contains("collation"), "{reason}");
}

async fn an_extra_unique_key_on_the_progress_table_fails_only_one_delivery(server: Server) {
    let bench = markers(server, "").await;
    bench.run("ALTER TABLE consign_progress ADD UNIQUE KEY uq_aggregate (aggregate)").await;
    process(bench.inbox(), vec![first_step(award("sms", "a", "e"), "order:2")]).await;

    let batch = ["order:1", "order:2", "order:3"];
    let steps = batch.iter().map(|aggregate| first_step(award("points", aggregate, "e"), aggregate));
    let results = process(bench.inbox(), steps.collect()).await;

    let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
    assert!(reason.contains("uq_aggregate"), "{reason}");
}

async fn the_callers_transaction_gets_an_error_that_names_the_violated_key(server: Server) {
    let bench = markers(server, ", ADD UNIQUE KEY uq_event (event_id)").await;
    bench.run("ALTER TABLE consign_progress ADD UNIQUE KEY uq_aggregate (aggregate)").await;
    let inbox = bench.inbox();
    process(bench.inbox(), vec![first_step(award("sms", "a", "e1"), "order:1")]).await;
    let mut tx = bench.begin().await;

    let event = inbox.apply(&mut tx, &award("points", "a", "e1"), &Message::default()).await;
    let step = first_step(award("points", "b", "e2"), "order:1");
    let aggregate = inbox.apply(&mut tx, &step, &Message::default()).await;
    let free = inbox.apply(&mut tx, &award("points", "c", "e3"), &Message::default()).await;

    assert!(matches!(&event, Err(ProcessError::Handler(reason)) if reason.contains("uq_event")), "{event:?}");
    let told = matches!(&aggregate, Err(ProcessError::Handler(reason)) if reason.contains("uq_aggregate"));
    assert!(told, "{aggregate:?}");
    assert_eq!(free, Ok(Processed::Applied));
}

/// A producer that takes "already appended" for success would lose the event.
async fn an_event_that_violates_another_unique_key_does_not_count_as_appended(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    bench.run("ALTER TABLE outbox_event ADD UNIQUE KEY uq_business (business_key)").await;
    let outbox = bench.outbox();
    let event = |id: &str| NewEvent {
        id: Some(EventId::stored(id)),
        business_key: Some("order:1".into()),
        ..NewEvent::new("OrderPaid", 1, "{}")
    };
    let mut tx = bench.begin().await;
    outbox.append(&mut tx, event("e1")).await.expect("the first event is appended");

    let again = outbox.append(&mut tx, event("e1")).await;
    let other = outbox.append(&mut tx, event("e2")).await;

    assert!(matches!(&again, Err(AppendError::Duplicate(id)) if id.as_str() == "e1"), "{again:?}");
    let Err(AppendError::Store(refusal)) = &other else { panic!("{other:?}") };
    assert!(refusal.to_string().contains("uq_business"), "{refusal}");
}

async fn keys_that_would_reject_deliveries_are_errors_and_the_fix_works(server: Server) {
    async fn faults(bench: &Bench) -> Vec<Finding> {
        let findings = bench.inbox().findings().await.expect("findings");
        findings.into_iter().filter(|finding| finding.severity == Severity::Error).collect()
    }
    for (alter, names) in [
        ("ADD UNIQUE KEY uq_event (event_id)", "uq_event"),
        ("ADD UNIQUE KEY `odd``name` (event_id(7), amount)", "odd`name"),
        ("DROP PRIMARY KEY, ADD PRIMARY KEY (consumer_name, business_key(10))", "business_key"),
        ("ADD UNIQUE KEY short (business_key(20), consumer_name)", "short"),
    ] {
        let bench = markers(server, &format!(", {alter}")).await;

        let found = faults(&bench).await;

        let [finding] = &found[..] else { panic!("{alter}: {found:#?}") };
        assert!(finding.code == "marker-key" && finding.text.contains(names), "{alter}: {finding:#?}");
        bench.run(&finding.fix).await;
        assert_eq!(faults(&bench).await, [], "{alter}");
    }

    // These keys reject nothing that the markers' own key would accept.
    let harmless = ", ADD id BIGINT AUTO_INCREMENT, ADD UNIQUE KEY (id), ADD UNIQUE KEY (business_key, amount, consumer_name)";
    let bench = markers(server, harmless).await;
    assert_eq!(faults(&bench).await, []);
}

/// Six rejected rows at the head of the queue are more than one claim takes.
async fn rows_that_cannot_be_claimed_do_not_block_the_others(server: Server) {
    for refusal in [
        // A claim increments `attempts`.
        "ALTER TABLE outbox_event ADD CHECK (event_id >= 'b' OR attempts = 0)",
        "CREATE TRIGGER frozen BEFORE UPDATE ON outbox_event FOR EACH ROW IF OLD.event_id < 'b' THEN \
         SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'this event is frozen'; END IF",
    ] {
        let bench = Bench::contract(server).await;
        for id in ["a1", "a2", "a3", "a4", "a5", "a6", "b1", "b2", "b3"] {
            bench.insert(id).await;
        }
        bench.run(refusal).await;
        let outbox = bench.outbox();

        let (first, second) = (claim(&outbox, 2).await, claim(&outbox, 2).await);

        assert_eq!([ids(&first), ids(&second)].concat(), ["b1", "b2", "b3"], "{refusal}");
        assert_eq!(bench.status_of("a1").await, "NEW");
        assert_eq!(settle(&outbox, released(first.claims)).await, [Settled::Applied; 2]);
    }
}

async fn an_event_that_cannot_be_claimed_blocks_only_its_aggregate(server: Server) {
    let bench = Bench::migrated_for_order(server, PayloadColumn::LongBlob).await;
    for (id, aggregate) in [("x1", 1), ("x2", 1), ("x3", 1), ("y1", 2)] {
        bench.insert(id).await;
        bench
            .run(&format!("UPDATE outbox_event SET aggregate_id = {aggregate} WHERE event_id = '{id}'"))
            .await;
    }
    bench.run("ALTER TABLE outbox_event ADD CHECK (event_id <> 'x2' OR attempts = 0)").await;
    let settings = OrderSettings { partitions: 0, dead: DeadHead::Block };
    let ordered = bench.outbox().ordered(settings);

    let claimed = ordered.claim(request(10)).await.expect("the others are claimed");

    let mut taken = ids(&claimed);
    taken.sort_unstable();
    assert_eq!(taken, ["x1", "y1"]);
}

async fn rows_that_cannot_be_swept_do_not_block_the_others(server: Server) {
    let bench = Bench::contract(server).await;
    for id in ["a1", "a2", "a3", "b1", "b2"] {
        bench.insert(id).await;
    }
    let outbox = bench.outbox();
    assert_eq!(claim(&outbox, 5).await.claims.len(), 5);
    bench.run("UPDATE outbox_event SET locked_until = NOW(6) - INTERVAL 1 SECOND").await;
    bench
        .run("ALTER TABLE outbox_event ADD CHECK (event_id >= 'b' OR status <> 'NEW' OR attempts = 0)")
        .await;

    let swept = outbox.sweep(sweeping(2, Duration::ZERO)).await;

    assert_eq!(swept, Ok(Swept { returned: 2, dead: 0 }));
    assert_eq!((bench.status_of("b1").await, bench.status_of("b2").await), ("NEW".into(), "NEW".into()));
    assert_eq!(outbox.sweep(sweeping(2, Duration::ZERO)).await, Ok(Swept::default()));
}

async fn missing_status_values_are_reported_and_the_fix_works(server: Server) {
    let bench = Bench::contract(server).await;
    for (status, text) in [
        ("ENUM('NEW','SENDING','SENT','FAILED') NOT NULL DEFAULT 'NEW'", "lacks DEAD, DISCARDED"),
        ("ENUM('NEW','SENDING','it''s') COLLATE utf8mb4_bin", "lacks SENT, DEAD, DISCARDED"),
        ("VARCHAR(7) NOT NULL DEFAULT 'NEW'", "it needs 9 characters"),
    ] {
        let table = "SELECT CONCAT_WS(' ', COLLATION_NAME, IS_NULLABLE, COLUMN_DEFAULT) FROM information_schema.COLUMNS \
                     WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'outbox_event' AND COLUMN_NAME = 'status'";
        bench.run(&format!("ALTER TABLE outbox_event MODIFY status {status}")).await;
        let before = bench.text(table).await;

        let found = bench.outbox().findings().await.expect("findings");
        let errors: Vec<_> = found.iter().filter(|finding| finding.severity == Severity::Error).collect();

        let [finding] = &errors[..] else { panic!("{errors:#?}") };
        assert!(finding.text.contains(text), "{finding:#?}");
        bench.run(&finding.fix).await;
        let found = bench.outbox().findings().await.expect("findings");
        assert!(found.iter().all(|finding| finding.severity != Severity::Error), "{found:#?}");
        assert_eq!(bench.text(table).await, before, "the fix must change nothing else about the column");
    }
}
