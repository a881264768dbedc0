//! A failing, a slow and a scheduled event among the events of one aggregate. The verdict checks the order of the effects.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_testkit::waiting::poll;
use tokio::time::sleep;

use super::{among, record_waiting, wait_for_progress};
use crate::database::Kind;
use crate::load::scattered_id;
use crate::promises::deployment::{Deployment, POLL_INTERVAL, PROGRESS_LIMIT};
use crate::promises::endpoint::{Behaviour, SLOW_EVENT};
use crate::promises::table::Extra;
use crate::promises::verdict::UNAPPLIED;
use crate::stage;

/// The events before the scheduled one, and those after it. Two events with this distance have the same aggregate.
const HALF: u64 = 24;
/// How long the event goes on failing after its first failure, or stays a dead letter. A consumer's five attempts last 15 seconds.
const FAILING: Duration = Duration::from_secs(3);
const SCHEDULED_ID: &str = "scheduled-straggler";
const DEAD_LETTERS: &str = "SELECT COUNT(*) FROM consign_dead_delivery";

pub async fn hold_up_aggregate(deployment: &mut Deployment) -> Result<()> {
    let numbers = deployment.load.reserve(2 * HALF);
    let middle = numbers.start + HALF;
    let failing = numbers.start;
    // The first one has another aggregate, in which no failing event hides an overtaking of the slow one.
    let slow = [failing + HALF / 4, failing + HALF];
    if deployment.has_sql_consumer() {
        deployment.database.run(&straggling_trigger(deployment.row.database, failing, slow)).await?;
    }
    deployment.endpoint.set(Behaviour::Stragglers { failing: Some(failing), slow });

    deployment.load.write_reserved(numbers.start..middle, &mut deployment.random).await;
    schedule_behind(deployment, failing).await?;
    deployment.load.write_reserved(middle..numbers.end, &mut deployment.random).await;
    record_waiting(deployment, "", &among(&numbers)).await?;

    let failed = wait_for_failure(deployment).await;
    sleep(FAILING).await;
    if deployment.has_sql_consumer() {
        deployment.database.run("DELETE FROM failing_event").await?;
    }
    deployment.endpoint.set(Behaviour::Stragglers { failing: None, slow });
    failed.context("the fault had no effect: the event did not fail")?;
    if deployment.row.has(Extra::Requeue) {
        requeue(deployment).await?;
    }

    wait_for_progress(deployment, "behind a scheduled event").await?;
    if deployment.has_sql_consumer() {
        let unapplied = format!("{UNAPPLIED} AND {}", among(&numbers));
        deployment.wait_for_count(&unapplied, |count| count == 0, "events were not applied").await?;
    }
    let table = deployment.row.table.name();
    let pending =
        format!("SELECT COUNT(*) FROM {table} WHERE event_id = '{SCHEDULED_ID}' AND sent_at IS NULL");
    ensure!(deployment.database.number(&pending).await? == 1, "the scheduled event is no longer pending");
    Ok(())
}

/// Commits an event that is due tomorrow, in the aggregate of the event `number`.
async fn schedule_behind(deployment: &Deployment, number: u64) -> Result<()> {
    let table = deployment.row.table.name();
    let insert = format!(
        "INSERT INTO {table} (event_id, aggregate_id, event_type, payload, available_at)
         SELECT '{SCHEDULED_ID}', aggregate_id, event_type, '{{}}', CURRENT_TIMESTAMP(6) + INTERVAL '1' DAY
         FROM {table} WHERE event_id = '{}'",
        scattered_id(number)
    );
    Ok(deployment.database.run(&insert).await?)
}

/// No later event of the aggregate may have been applied, so the command must need no flag that allows an overtaking.
async fn requeue(deployment: &Deployment) -> Result<()> {
    let dead = deployment.database.number(DEAD_LETTERS).await?;
    ensure!(dead == 1, "the consumers have {dead} dead letters, although only one event failed");

    let paths = deployment.fleet.paths();
    let command = ["dead", "requeue", "--side", "inbox", "--all", "--yes"];
    stage::run(&paths.program, &command, &paths.consumer_config).await
}

async fn wait_for_failure(deployment: &Deployment) -> Result<()> {
    if deployment.row.has(Extra::Requeue) {
        return deployment
            .wait_for_count(DEAD_LETTERS, |count| count > 0, "messages were dead letters")
            .await;
    }
    if deployment.has_sql_consumer() {
        let parked = "SELECT COUNT(*) FROM consign_parked_delivery";
        return deployment.wait_for_count(parked, |count| count > 0, "messages were parked").await;
    }
    let has_failed = async || deployment.endpoint.calls().iter().any(|call| !call.is_accepted).then_some(());
    poll(PROGRESS_LIMIT, POLL_INTERVAL, has_failed).await.context("no call got a 503")
}

/// Returns the SQL that makes the consumer's statement slow for two events, and fail for those in `failing_event`.
fn straggling_trigger(kind: Kind, failing: u64, [first_slow, second_slow]: [u64; 2]) -> String {
    const TRIGGER: &str = "CREATE TRIGGER straggle BEFORE INSERT ON effect FOR EACH ROW";
    let seconds = SLOW_EVENT.as_secs();
    let [fail, wait] = kind.either(
        ["SIGNAL SQLSTATE '45000'", "DO SLEEP"],
        ["RAISE EXCEPTION 'the event fails'", "PERFORM pg_sleep"],
    );
    let body = format!(
        "IF EXISTS (SELECT 1 FROM failing_event WHERE number = NEW.number) THEN {fail}; END IF;
         IF NEW.number IN ({first_slow}, {second_slow}) THEN {wait}({seconds}); END IF;"
    );
    let trigger = kind.either(
        format!("{TRIGGER} BEGIN {body} END"),
        format!(
            "CREATE FUNCTION straggle() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body} RETURN NEW; END $$;
             {TRIGGER} EXECUTE FUNCTION straggle()"
        ),
    );
    format!(
        "CREATE TABLE failing_event (number BIGINT PRIMARY KEY); INSERT INTO failing_event VALUES ({failing}); {trigger}"
    )
}
