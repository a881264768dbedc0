//! A replay that is killed in the middle, while a relay publishes what it replayed so far.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use sqlx::AssertSqlSafe;

use crate::harness::{Child, Copy, World, succeed, text};
use crate::post::cell;

const DEADLINE: Duration = Duration::from_mins(1);
const CHOSEN: u32 = 400;
const OTHERS: u32 = 100;
const RATE: u32 = 80;
/// How many events a replay gets through before it is killed: 23 whole batches, each a tenth of a second of the rate. A key
/// is told after two seconds, so behind the 21st at the latest.
const STRETCH: u32 = 23 * (RATE / 10);
const CHOICE: [&str; 3] = ["replay", "--type", "OrderCreated"];

/// SIGKILL for a replay that has told a key and gone on until the audit has so many lines, and can go no further; gives
/// that key.
async fn killed_at(lines: u32, world: &World, config: &Path, choice: [&str; 2]) -> String {
    let next = format!(
        "SELECT event_id FROM outbox_event WHERE event_type = 'OrderCreated'
         ORDER BY sequence LIMIT 1 OFFSET {lines}"
    );
    let next = cell(world, &next).await;
    let mut keeper = world.pool.acquire().await.unwrap();
    let close = format!("DO GET_LOCK('{}{next}', 0)", world.name);
    sqlx::raw_sql(AssertSqlSafe(close)).execute(&mut *keeper).await.unwrap();

    let rate = format!("{RATE}/s");
    let mut replay = Child::with_arguments(&[&CHOICE[..], &choice, &["--rate", &rate]].concat(), config, &[]);
    let there = async || number_of_lines(world).await >= i64::from(lines);
    world.eventually(DEADLINE, "the replay comes to its gate", there).await;
    replay.kill();

    sqlx::raw_sql("DO RELEASE_ALL_LOCKS()").execute(&mut *keeper).await.unwrap();
    // This waits until the server has rolled back the batch at the gate.
    world.run(&format!("SELECT 1 FROM outbox_event WHERE event_id = '{next}' FOR UPDATE")).await;
    let told = replay.log();
    let key = told.lines().find_map(|line| Some(line.split_once("--after ")?.1.to_owned()));
    key.unwrap_or_else(|| panic!("no key was told: {told}"))
}

/// The line of an event waits for a lock of its name. For the lock of a row a replay would wait two seconds only.
async fn put_up_gates(world: &World) {
    let gate = format!("CONCAT('{}', NEW.subject)", world.name);
    let pass = format!("DO GET_LOCK({gate}, 60), RELEASE_LOCK({gate})");
    world.run(&format!("CREATE TRIGGER gate BEFORE INSERT ON consign_audit FOR EACH ROW {pass}")).await;
}

async fn number_of_lines(world: &World) -> i64 {
    world.number("SELECT COUNT(*) FROM consign_audit WHERE action = 'event_replay'").await
}

fn document(config: &Path, arguments: &[&str]) -> Value {
    let arguments = [&CHOICE, arguments, &["--json", "--config", text(config)]].concat();
    serde_json::from_str(&succeed(&arguments)).unwrap()
}

/// What a dry run says is left behind this place, and the estimate for it.
fn assert_plan(config: &Path, choice: [&str; 2], events: i64) {
    let rate = format!("{RATE}/s");
    let plan = document(config, &[&choice[..], &["--rate", &rate, "--dry-run"]].concat());
    assert_eq!(plan["events"], events, "{plan}");
    let seconds = f64::from(i32::try_from(events).unwrap()) / f64::from(RATE);
    assert!((plan["seconds"].as_f64().unwrap() - seconds).abs() < 0.01, "{plan}");
}

/// SELISEdigitalplatforms/blocks-utilities#287 and others: a replay is killed twice with SIGKILL, and goes on in each of
/// the two ways that the documents tell: exactly behind the last line of the audit, and behind the last key told.
#[tokio::test(flavor = "multi_thread")]
async fn a_replay_that_is_killed_goes_on_until_every_chosen_event_was_published_again_and_no_other() {
    let world = World::migrated().await;
    let config = world.prepare(world.config());
    put_up_gates(&world).await;
    world.insert_many(CHOSEN + OTHERS).await;
    // Every fifth event is of another type.
    world.run("UPDATE outbox_event SET event_type = 'OrderCreated' WHERE aggregate_id % 5 <> 0").await;
    let mut relay = Child::start("relay", &config, &[]);
    let all_sent = async || world.is_sent(CHOSEN + OTHERS).await;
    world.eventually(DEADLINE, "everything is sent the first time", all_sent).await;
    assert_plan(&config, ["--since", "1h"], i64::from(CHOSEN));

    let first = killed_at(STRETCH, &world, &config, ["--since", "1h"]).await;
    let done = number_of_lines(&world).await;
    assert!(done < i64::from(CHOSEN), "it was through before it was killed");
    world.eventually(DEADLINE, "what was replayed is sent", all_sent).await;
    let place = world
        .number(
            "SELECT sequence FROM outbox_event WHERE event_id =
                    (SELECT subject FROM consign_audit WHERE action = 'event_replay' ORDER BY id DESC LIMIT 1)",
        )
        .await;
    let window = first.rsplit_once('/').expect("a key is a window and a position").0;
    let exact = format!("{window}/{place}");
    assert_plan(&config, ["--after", &exact], i64::from(CHOSEN) - done);

    let second = killed_at(2 * STRETCH, &world, &config, ["--after", &exact]).await;
    let lines = number_of_lines(&world).await;
    assert!(done < lines && lines < i64::from(CHOSEN), "{lines} lines, of which {done} of the first run");
    assert_eq!(repeated_subjects(&world).await, 0, "it went on exactly where the first one had stopped");
    world.eventually(DEADLINE, "what was replayed is sent", all_sent).await;
    // What was replayed behind the key and sent again since is outside of the replay's window: it is not taken twice.
    let left = i64::from(CHOSEN) - lines;
    assert_plan(&config, ["--after", &second], left);
    let again = document(&config, &["--after", &second, "--rate", "100000"]);
    println!("{done} lines at the first kill, {lines} at the second: {again}");
    assert_eq!((&again["replayed"], &again["finished"]), (&left.into(), &true.into()), "{again}");
    assert_eq!(repeated_subjects(&world).await, 0, "nothing was replayed twice");
    world.eventually(DEADLINE, "the rest is sent", all_sent).await;

    relay.drain(DEADLINE).await;
    assert_published(&world).await;
}

/// Events with more than one line in the audit.
async fn repeated_subjects(world: &World) -> i64 {
    world
        .number(
            "SELECT COUNT(*) FROM (SELECT subject FROM consign_audit WHERE action = 'event_replay'
                                   GROUP BY subject HAVING COUNT(*) > 1) repeated",
        )
        .await
}

/// Every chosen event twice, every other one once.
async fn assert_published(world: &World) {
    let query = "SELECT event_id FROM outbox_event WHERE event_type = 'OrderCreated'";
    let chosen: Vec<String> = sqlx::query_scalar(query).fetch_all(&world.pool).await.unwrap();
    assert_eq!(chosen.len(), CHOSEN as usize);
    for (id, copies) in world.assert_sent(CHOSEN + OTHERS).await {
        let wanted = if chosen.contains(&id) { 2 } else { 1 };
        assert_eq!(copies.len(), wanted, "copies of {id}");
        assert!(
            copies.iter().skip(1).all(Copy::is_marked_as_repeat),
            "the second copy of {id} is not marked"
        );
    }
}
