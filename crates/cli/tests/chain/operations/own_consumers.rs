//! Consumers in the user's own service: `external = true` and `push_to`.

use consign_conformance::waiting::eventually;
use consign_stub::Stub;

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, run_trace};
use crate::harness::config::base_config;
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};

super::on_both! {
    an_external_consumer_is_traced_and_reconciled_but_never_run;
    full:
    a_pushed_message_has_one_effect_although_both_sides_are_killed
}
super::on_postgres! { a_pushed_message_has_one_effect_although_both_sides_are_killed }

/// Returns the deployment's config with the consumer `billing` on the queue that receives every message.
fn billing(text: &str, keys: &str) -> String {
    let config: toml::Table = text.parse().unwrap();
    let queue = &config["destination"]["main"]["queue"][2]["name"];
    format!("{text}\n[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = {queue}\n{keys}\n")
}

async fn a_pushed_message_has_one_effect_although_both_sides_are_killed(deployment: Deployment) {
    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let stub = Stub::start(0, &deployment.config.with_file_name("ledger.db")).await.unwrap();
    let keys = format!(
        "push_to = 'service'\nkey = 'order:{{id}}'\nbind.id = {{ pointer = '/order', type = 'integer' }}\n\
         [destination.service]\ntype = 'http'\nurl = 'http://{}/refunds'\nallow_networks = ['127.0.0.1']\n\
         duplicates = 'recognised'\nkey_hours = 24\nanswer = [{{ status = [200], outcome = 'confirmed' }}]",
        stub.address
    );
    deployment.copy_config("consign.toml", |text| billing(text.split("[[consumer]]").next().unwrap(), &keys));
    run_command(&["migrate"], &deployment.config).assert_stderr(0, &[]);
    // To consign, "hang-up" and "drop" look like a service that is killed after and before its commit.
    for (id, order, quirk) in [(1, 1, "late"), (2, 1, "late"), (3, 2, "hang-up"), (4, 3, "drop")] {
        deployment
            .insert_event(
                &format!("e-{id}"),
                "Billed",
                &format!(r#"{{"order":{order},"quirks":["{quirk}"]}}"#),
            )
            .await;
    }
    deployment
        .run(&format!(
            r#"UPDATE outbox_event SET headers = '{{"traceparent":"{PARENT}","content-type":"text/x-bill"}}'"#
        ))
        .await;
    let expire_leases = async || {
        // Updating every row also waits for a claim that the killed process was committing.
        deployment
            .run("UPDATE outbox_event SET locked_until = CASE status WHEN 'SENDING' THEN {long_ago} END")
            .await;
        if deployment.config.with_file_name("queue.db").exists() {
            deployment.embedded_queue().run("UPDATE consign_queue_message SET locked_until = 0").await;
        }
    };

    for point in ["consume.before_commit=abort", "consume.after_commit=abort"] {
        Child::crash("run", &deployment.config, point, WAIT_LIMIT).await;
        expire_leases().await;
    }
    let killed = Child::start("run", &deployment.config, DEBUG_LOG);
    eventually(WAIT_LIMIT, || async { stub.requests(1).0 > 0 }).await;
    drop(killed);
    stub.release();
    expire_leases().await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 4 + 3).await;
    drain(program).await;

    assert_eq!(stub.ledger("SELECT order_id FROM charge ORDER BY order_id").await.unwrap(), [1, 2, 3]);
    assert!((1..=3).all(|order| stub.requests(order).0 > 1), "every request was repeated");
    assert_contains(&stub.requests(2).1, &[PARENT, "Content-Type: text/x-bill"]);
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_dead_delivery").await,
        0,
        "no push reached the broker"
    );
    run_trace(&["e-2"], &deployment.config)
        .assert_stdout(0, &["pushes to service", "the handler accepted the push"]);
    run_command(&["reconcile", "--grace", "0s"], &deployment.config).assert_stdout(0, &["billing"]);
}

async fn an_external_consumer_is_traced_and_reconciled_but_never_run(deployment: Deployment) {
    deployment.copy_config("consign.toml", |text| billing(&text, "external = true"));
    deployment.insert_payment("e-1", 1, 7, 10).await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
    assert_contains(&program.log(), &["consumers=1"]);
    drain(program).await;

    let reconcile = ["reconcile", "--check", "billing", "--grace", "0s"];
    run_command(&reconcile, &deployment.config).assert_stdout(0, &["not verified", "no record"]);
    deployment.run("INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('billing', 'e-1', 'e-1')").await;
    assert!(!run_command(&reconcile, &deployment.config).mentions("not verified"));
    run_command(&reconcile, &deployment.config).assert_stdout(0, &[]);
    deployment.insert_payment("e-2", 2, 7, 10).await;
    deployment.run("UPDATE outbox_event SET status = 'SENT'").await;
    run_command(&reconcile, &deployment.config).assert_stdout(3, &["e-2"]);
    run_trace(&["e-1"], &deployment.config).assert_stdout(0, &["e-1 was applied by this event"]);
    run_command(&["consume", "--dry-run", "-", "--consumer", "billing"], &deployment.config)
        .assert_rejected(1, &["external = true"]);
    run_command(&["purge", "--markers", "--older-than", "90d"], &deployment.config)
        .assert_stderr(0, &["applies a message again"]);
}

#[test]
fn migrate_creates_the_tables_of_a_service_that_publishes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("consign.toml");
    let file = folder.path().join("message");
    let write = |keys: &str| {
        let bus = "[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'bills' }]";
        let consumer = "[[consumer]]\nname = 'billing'\nsource = 'bus'\nqueue = 'bills'";
        std::fs::write(&config, format!("{}{bus}\n{consumer}\n{keys}", base_config("sqlite:shop.db")))
            .unwrap();
    };
    write("external = true");
    run_command(&["migrate"], &config).assert_stderr(0, &[]);
    run_command(&["status", "--details"], &config).assert_stdout(0, &["billing", "external"]);
    run_command(&["run"], &config).assert_rejected(1, &["every consumer has external = true"]);

    write(
        "push_to = 'api'\n[destination.api]\ntype = 'http'\nurl = 'https://api.invalid'\nduplicates = 'harmless'",
    );
    run_command(&["consume"], &config)
        .assert_stderr(1, &["also run `consign relay`", "run `consign migrate`"]);
    run_command(&["migrate"], &config).assert_stderr(0, &[]);
    for (body, code, text) in [(vec![b'1'], 0, "applied"), (vec![b'1'; 1 << 21], 3, "message_bytes_max")] {
        std::fs::write(&file, body).unwrap();
        run_command(&["consume", "--dry-run", file.to_str().unwrap(), "--id", "e-1"], &config)
            .assert_stdout(code, &[text]);
    }
}
