//! Resuming a replay that was killed while a relay was publishing the replayed events.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use sqlx::AssertSqlSafe;

use crate::harness::audit::AuditedMessage;
use crate::harness::command::run_json;
use crate::harness::{Child, Deployment};

const DEADLINE: Duration = Duration::from_mins(1);
const CHOSEN: u32 = 400;
const OTHERS: u32 = 100;
const RATE: u32 = 80;
/// Events replayed before each kill: 23 batches of 100 ms. The resume key is printed by batch 21 (2 s).
const STRETCH: u32 = 23 * (RATE / 10);
const CHOICE: [&str; 3] = ["replay", "--type", "OrderCreated"];

/// Starts a replay, blocks it after `lines` audit rows and kills it. Returns the resume key that it printed.
async fn kill_replay_after(lines: u32, deployment: &Deployment, config: &Path, choice: [&str; 2]) -> String {
    let next = format!(
        "SELECT event_id FROM outbox_event WHERE event_type = 'OrderCreated'
         ORDER BY sequence LIMIT 1 OFFSET {lines}"
    );
    let next = deployment.first_value(&next).await;
    let mut keeper = deployment.mysql_pool().acquire().await.unwrap();
    let close = format!("DO GET_LOCK('{}{next}', 0)", deployment.name);
    sqlx::raw_sql(AssertSqlSafe(close)).execute(&mut *keeper).await.unwrap();

    let rate = format!("{RATE}/s");
    let mut replay = Child::with_arguments(&[&CHOICE[..], &choice, &["--rate", &rate]].concat(), config, &[]);
    let there = async || count_audit_rows(deployment).await >= i64::from(lines);
    deployment.eventually(DEADLINE, "the replay is blocked by the trigger", there).await;
    replay.kill();

    sqlx::raw_sql("DO RELEASE_ALL_LOCKS()").execute(&mut *keeper).await.unwrap();
    // This query waits until the server has rolled back the blocked batch.
    deployment.run(&format!("SELECT 1 FROM outbox_event WHERE event_id = '{next}' FOR UPDATE")).await;
    let output = replay.log();
    let key = output.lines().find_map(|line| Some(line.split_once("--after ")?.1.to_owned()));
    key.unwrap_or_else(|| panic!("no resume key was printed: {output}"))
}

/// Makes each audit insert wait for a named lock. A row lock would time out after two seconds.
async fn add_blocking_trigger(deployment: &Deployment) {
    let gate = format!("CONCAT('{}', NEW.subject)", deployment.name);
    let pass = format!("DO GET_LOCK({gate}, 60), RELEASE_LOCK({gate})");
    deployment.run(&format!("CREATE TRIGGER gate BEFORE INSERT ON consign_audit FOR EACH ROW {pass}")).await;
}

async fn count_audit_rows(deployment: &Deployment) -> i64 {
    deployment.number("SELECT COUNT(*) FROM consign_audit WHERE action = 'event_replay'").await
}

fn replay_json(config: &Path, arguments: &[&str]) -> Value {
    run_json(&[&CHOICE, arguments].concat(), config, 0)
}

/// Asserts the number of remaining events and the time estimate that a dry run reports.
fn assert_plan(config: &Path, choice: [&str; 2], events: i64) {
    let rate = format!("{RATE}/s");
    let plan = replay_json(config, &[&choice[..], &["--rate", &rate, "--dry-run"]].concat());
    assert_eq!(plan["events"], events, "{plan}");
    let seconds = f64::from(i32::try_from(events).unwrap()) / f64::from(RATE);
    assert!((plan["seconds"].as_f64().unwrap() - seconds).abs() < 0.01, "{plan}");
}

/// SELISEdigitalplatforms/blocks-utilities#287 and others. The replay is killed twice, and resumed in both
/// documented ways: after the last audit row, and after the last printed key.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_killed_replay_resumes_and_republishes_exactly_the_selected_events() {
    let deployment = Deployment::prepared().await;
    add_blocking_trigger(&deployment).await;
    deployment.insert_paid_events(CHOSEN + OTHERS).await;
    // Every fifth event is of another type.
    deployment.run("UPDATE outbox_event SET event_type = 'OrderCreated' WHERE aggregate_id % 5 <> 0").await;
    let mut relay = Child::start("relay", &deployment.config, &[]);
    let all_sent = async || deployment.is_sent(CHOSEN + OTHERS).await;
    deployment.eventually(DEADLINE, "every event is SENT before the replay", all_sent).await;
    assert_plan(&deployment.config, ["--since", "1h"], i64::from(CHOSEN));

    let first = kill_replay_after(STRETCH, &deployment, &deployment.config, ["--since", "1h"]).await;
    let done = count_audit_rows(&deployment).await;
    assert!(done < i64::from(CHOSEN), "the replay finished before it was killed");
    deployment.eventually(DEADLINE, "the replayed events are SENT", all_sent).await;
    let place = deployment
        .number(
            "SELECT sequence FROM outbox_event WHERE event_id =
                    (SELECT subject FROM consign_audit WHERE action = 'event_replay' ORDER BY id DESC LIMIT 1)",
        )
        .await;
    let window = first.rsplit_once('/').expect("a key consists of a time range and a position").0;
    let exact = format!("{window}/{place}");
    assert_plan(&deployment.config, ["--after", &exact], i64::from(CHOSEN) - done);

    let second = kill_replay_after(2 * STRETCH, &deployment, &deployment.config, ["--after", &exact]).await;
    let lines = count_audit_rows(&deployment).await;
    assert!(
        done < lines && lines < i64::from(CHOSEN),
        "{lines} audit rows, {done} of them from the first run"
    );
    assert_eq!(
        repeated_subjects(&deployment).await,
        0,
        "the second run must resume exactly where the first stopped"
    );
    deployment.eventually(DEADLINE, "the replayed events are SENT", all_sent).await;
    // Events replayed after the key were sent again, so they are outside the replay's time range.
    let left = i64::from(CHOSEN) - lines;
    assert_plan(&deployment.config, ["--after", &second], left);
    let again = replay_json(&deployment.config, &["--after", &second, "--rate", "100000"]);
    println!("{done} lines at the first kill, {lines} at the second: {again}");
    assert_eq!((&again["replayed"], &again["finished"]), (&left.into(), &true.into()), "{again}");
    assert_eq!(repeated_subjects(&deployment).await, 0, "nothing was replayed twice");
    deployment.eventually(DEADLINE, "the remaining events are SENT", all_sent).await;

    relay.drain(DEADLINE).await;
    assert_published(&deployment).await;
}

async fn repeated_subjects(deployment: &Deployment) -> i64 {
    deployment
        .number(
            "SELECT COUNT(*) FROM (SELECT subject FROM consign_audit WHERE action = 'event_replay'
                                   GROUP BY subject HAVING COUNT(*) > 1) repeated",
        )
        .await
}

/// Asserts that each selected event was published twice, and every other event once.
async fn assert_published(deployment: &Deployment) {
    let query = "SELECT event_id FROM outbox_event WHERE event_type = 'OrderCreated'";
    let chosen: Vec<String> = sqlx::query_scalar(query).fetch_all(deployment.mysql_pool()).await.unwrap();
    assert_eq!(chosen.len(), CHOSEN as usize);
    for (id, copies) in deployment.assert_sent(CHOSEN + OTHERS).await {
        let wanted = if chosen.contains(&id) { 2 } else { 1 };
        assert_eq!(copies.len(), wanted, "copies of {id}");
        assert!(
            copies.iter().skip(1).all(AuditedMessage::is_marked_as_repeat),
            "the second copy of {id} is not marked"
        );
    }
}
