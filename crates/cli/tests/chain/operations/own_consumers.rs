//! Consumers in the user's own service: `external = true` and `push_to`.

use consign_conformance::waiting::eventually;
use consign_stub::Stub;
use consign_testkit::sql::Sql;

use super::site::{Site, drain};
use super::trace::answered;
use crate::harness::{Child, assert_contains};
use crate::post::{SOON, beginning, run};

super::on_both! {
    a_pushed_message_has_one_effect_although_both_sides_are_killed
    an_external_consumer_is_traced_and_reconciled_but_never_run
}
super::on_postgres! { a_pushed_message_has_one_effect_although_both_sides_are_killed }

/// Returns the site's config with the consumer `billing` on the queue that receives every message.
fn billing(text: &str, keys: &str) -> String {
    let config: toml::Table = text.parse().unwrap();
    let queue = &config["destination"]["main"]["queue"][2]["name"];
    format!("{text}\n[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = {queue}\n{keys}\n")
}

async fn a_pushed_message_has_one_effect_although_both_sides_are_killed(site: Site) {
    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let stub = Stub::start(0, &site.config.with_file_name("ledger.db")).await.unwrap();
    let keys = format!(
        "push_to = 'service'\nkey = 'order:{{id}}'\nbind.id = {{ pointer = '/order', type = 'integer' }}\n\
         [destination.service]\ntype = 'http'\nurl = 'http://{}/refunds'\nallow_networks = ['127.0.0.1']\n\
         second_copy = 'recognised'\nkey_hours = 24",
        stub.address
    );
    site.config_with("consign.toml", |text| billing(text.split("[[consumer]]").next().unwrap(), &keys));
    site.call(&["migrate"]).assert_stderr(0, &[]);
    // To consign, "hang-up" and "drop" look like a service that is killed after and before its commit.
    for (id, order, quirk) in [(1, 1, "late"), (2, 1, "late"), (3, 2, "hang-up"), (4, 3, "drop")] {
        site.event(&format!("e-{id}"), "Billed", &format!(r#"{{"order":{order},"quirks":["{quirk}"]}}"#))
            .await;
    }
    site.run(&format!(
        r#"UPDATE outbox_event SET headers = '{{"traceparent":"{PARENT}","content-type":"text/x-bill"}}'"#
    ))
    .await;
    let expire_leases = async || {
        // Updating every row also waits for a claim that the killed process was committing.
        site.run("UPDATE outbox_event SET locked_until = CASE status WHEN 'SENDING' THEN {long_ago} END")
            .await;
        if site.config.with_file_name("queue.db").exists() {
            Sql::Sqlite(site.queue()).run("UPDATE consign_queue_message SET locked_until = 0").await;
        }
    };

    for point in ["consume.before_commit=abort", "consume.after_commit=abort"] {
        Child::crash("run", &site.config, point, SOON).await;
        expire_leases().await;
    }
    let killed = site.start();
    eventually(SOON, || async { stub.requests(1).0 > 0 }).await;
    drop(killed);
    stub.release();
    expire_leases().await;
    let program = site.start();
    site.until("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 4 + 3).await;
    drain(program).await;

    assert_eq!(stub.ledger("SELECT order_id FROM charge ORDER BY order_id").await.unwrap(), [1, 2, 3]);
    assert!((1..=3).all(|order| stub.requests(order).0 > 1), "every request was repeated");
    assert_contains(&stub.requests(2).1, &[PARENT, "Content-Type: text/x-bill"]);
    assert_eq!(
        site.number("SELECT COUNT(*) FROM consign_dead_delivery").await,
        0,
        "no push reached the broker"
    );
    answered(&["e-2"], &site.config, 0)
        .assert_stdout(0, &["pushes to service", "the provider confirmed the call"]);
    site.call(&["reconcile", "--grace", "0s"]).assert_stdout(0, &["billing"]);
}

async fn an_external_consumer_is_traced_and_reconciled_but_never_run(site: Site) {
    site.config_with("consign.toml", |text| billing(&text, "external = true"));
    site.pay("e-1", 1, 7, 10).await;
    let program = site.start();
    site.until("SELECT COUNT(*) FROM consumed_operation", 1).await;
    assert_contains(&program.log(), &["consumers=1"]);
    drain(program).await;

    let reconcile = ["reconcile", "--check", "billing", "--grace", "0s"];
    site.call(&reconcile).assert_stdout(3, &["e-1"]);
    site.run("INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('billing', 'e-1', 'e-1')").await;
    site.call(&reconcile).assert_stdout(0, &[]);
    answered(&["e-1"], &site.config, 0).assert_stdout(0, &["e-1 was applied by this event"]);
    site.call(&["consume", "--dry-run", "-", "--consumer", "billing"])
        .assert_rejected(1, &["external = true"]);
    site.call(&["purge", "--markers", "--older-than", "90d"]).assert_stderr(0, &["applies a message again"]);
}

#[test]
fn migrate_creates_the_tables_of_a_service_that_publishes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (config, file) = (folder.path().join("consign.toml"), folder.path().join("message"));
    let write = |keys: &str| {
        let bus = "[destination.bus]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'bills' }]";
        let consumer = "[[consumer]]\nname = 'billing'\nsource = 'bus'\nqueue = 'bills'";
        std::fs::write(&config, format!("{}{bus}\n{consumer}\n{keys}", beginning("sqlite:shop.db"))).unwrap();
    };
    write("external = true");
    run(&["migrate"], &config).assert_stderr(0, &[]);
    run(&["status"], &config).assert_stdout(0, &["billing", "external"]);
    run(&["run"], &config).assert_rejected(1, &["every consumer has external = true"]);

    write(
        "push_to = 'api'\n[destination.api]\ntype = 'http'\nurl = 'https://api.invalid'\nsecond_copy = 'harmless'",
    );
    run(&["consume"], &config).assert_stderr(1, &["also run `consign relay`", "run `consign migrate`"]);
    run(&["migrate"], &config).assert_stderr(0, &[]);
    for (body, code, text) in [(vec![b'1'], 0, "applied"), (vec![b'1'; 1 << 21], 3, "message_bytes_max")] {
        std::fs::write(&file, body).unwrap();
        run(&["consume", "--dry-run", file.to_str().unwrap(), "--id", "e-1"], &config)
            .assert_stdout(code, &[text]);
    }
}
