//! The findings and fixes of `doctor` and `topology`.

use consign_amqp::{FieldTable, QueueDeclaration};

use super::{findings, points, points_config};
use crate::harness::command::{run_command, set_up};
use crate::harness::rabbitmq::connect;
use crate::harness::{Broker, Deployment, assert_contains};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn doctor_passes_a_correct_setup() {
    let deployment = Deployment::migrated().await;
    let config = points_config(&deployment);
    set_up(&config);

    let output = run_command(&["doctor", "--json"], &config);

    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    let document = output.json();
    assert_eq!(document["errors"], 0);
    for code in [
        "session-isolation",
        "session-time-zone",
        "outbox-index",
        "outbox-claim-plan",
        "marker-key",
        "broker-version",
        "queue-as-configured",
    ] {
        assert_eq!(findings(&document, code)[0]["severity"], "fine", "{code}");
    }
    run_command(&["doctor"], &config).assert_stdout(0, &["0 errors"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn doctor_reports_risks_of_loss_or_duplicates_with_fixes() {
    let deployment = Deployment::migrated().await;
    let good = points(&deployment, &Broker::RabbitMq.url());
    let config = deployment.write_file("points.toml", &good);
    set_up(&config);
    deployment.run("ALTER TABLE consumed_operation MODIFY business_key VARCHAR(128) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL").await;
    deployment
        .run("ALTER TABLE outbox_event DROP KEY idx_pending, MODIFY available_at DATETIME NOT NULL")
        .await;
    let name = &deployment.name;
    let perishable = good.replace(
        &format!("name = \"{name}-audit\"\ntype = \"classic\""),
        &format!("name = \"{name}-audit\"\ntype = \"classic\"\ndurable = false"),
    );
    let config = deployment.write_file("perishable.toml", &perishable);

    let output = run_command(&["doctor", "--json"], &config);

    assert_eq!(output.code, 1, "{}{}", output.stdout, output.stderr);
    let document = output.json();
    let wanted = [
        ("marker-key-collation", "business_key", "utf8mb4_0900_bin"),
        ("outbox-index", "outbox_event", "consign migrate"),
        ("outbox-date-precision", "available_at", "DATETIME(6)"),
        ("queue-not-durable", "audit", "durable = true"),
        ("queue-differs", "audit", "write durable = true"),
    ];
    for (code, subject, fix) in wanted {
        let found = findings(&document, code);
        let finding = found
            .iter()
            .find(|finding| finding["severity"] == "error")
            .unwrap_or_else(|| panic!("{code}: {document:#}"));
        assert!(finding["subject"].as_str().unwrap().contains(subject), "{finding}");
        assert!(finding["fix"].as_str().unwrap().contains(fix), "{finding}");
    }
    let plain = run_command(&["doctor"], &config);
    assert_eq!(plain.code, 1);
    assert!(plain.stdout.starts_with("error"), "errors must be listed first: {}", plain.stdout);
    assert_contains(&plain.stdout, &["fix: ", "[outbox-index]"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn topology_is_applied_checked_and_its_differences_are_named() {
    let deployment = Deployment::unmigrated().await;
    let name = deployment.name.clone();
    let config = points_config(&deployment);

    let before = run_command(&["topology", "check", "--json"], &config);
    assert_eq!(before.code, 3, "{}", before.stderr);
    assert_eq!(findings(&before.json(), "queue-missing").len(), 2);
    assert_eq!(findings(&before.json(), "exchange-missing").len(), 1);
    assert!(before.stdout.contains("consign topology apply"));

    run_command(&["topology", "apply"], &config).assert_success();
    run_command(&["topology", "apply"], &config).assert_success();
    let check = run_command(&["topology", "check"], &config);
    assert_eq!(check.code, 0, "{}{}", check.stdout, check.stderr);

    let connection = connect(Broker::RabbitMq).await;
    let channel = connection.open_channel().await.unwrap();
    let audit = format!("{name}-audit");
    channel.queue_delete(&audit, false, false).await.unwrap();
    run_command(&["topology", "check"], &config)
        .assert_stdout(3, &[&format!("queue \"{audit}\""), "[queue-missing]"]);

    // A queue with the same name but other arguments is reported and not changed.
    let other =
        QueueDeclaration::durable(FieldTable::new().with("x-queue-type", "classic").with("x-max-length", 5));
    channel.queue_declare(&audit, &other).await.unwrap();
    let differs = run_command(&["topology", "check", "--json"], &config);
    assert_eq!(differs.code, 3);
    let finding = &findings(&differs.json(), "queue-differs")[0];
    assert!(finding["text"].as_str().unwrap().contains("x-max-length is 5"), "{finding}");
    run_command(&["topology", "apply"], &config)
        .assert_stderr(1, &[&audit, "x-max-length", "write max_length = 5"]);
}
