//! Several processes share one file and are killed at arbitrary moments. Each worker is a child process that runs
//! the same test, with the file's path in [`PATH`].

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consign_conformance::store::request::{settle, sweeping};
use consign_conformance::store::settlement::sent;
use consign_conformance::waiting::eventually;
use consign_core::delivery::{Delivery, Message};
use consign_core::inbox::{Handler, HandlerError, Inbox as Process, Unit};
use consign_core::lease::ClaimRequest;
use consign_core::operation::Operation;
use consign_core::ports::{InboxTransaction, OutboxStore};
use consign_core::time::Monotonic;
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::sqlite::{Creation, Database, Inbox, Options, Outbox};
use consign_testkit::process::Process as Worker;
use consign_testkit::random::{random_bytes, unique_suffix};

use crate::operation::{NoReceipt, paid};
use crate::sqlite::file::{File, PATIENCE, produce};

const PATH: &str = "CONSIGN_TEST_SQLITE_PATH";
/// The number of events or operations per test.
const TOTAL: i64 = 240;
const WORKERS: usize = 3;
const POISON: &str = "poison";

/// Opens the shared file if this process is a worker.
async fn database_of_worker() -> Option<Database> {
    let path = PathBuf::from(std::env::var_os(PATH)?);
    let options = Options { creation: Creation::Never, busy_timeout: PATIENCE, ..Options::default() };
    Some(Database::open_with(path, options).await.expect("the file opens"))
}

async fn relay(outbox: Outbox) {
    loop {
        let bits = random_bytes();
        let request = ClaimRequest::new(5, 1 << 20, Duration::from_millis(300), bits, Monotonic::default());
        // A busy file causes occasional errors. The next iteration retries.
        if let Ok(claimed) = outbox.claim(request).await {
            settle(&outbox, claimed.claims.into_iter().map(sent).collect()).await;
        }
        let _ = outbox.sweep(sweeping(50, Duration::ZERO)).await;
    }
}

struct Award;

impl<Tx: InboxTransaction> Handler<Tx> for Award {
    async fn apply(&self, tx: &mut Tx, operation: &Operation, _: &Message) -> Result<(), HandlerError> {
        if operation.key == POISON {
            return Err(HandlerError::Refused("this operation always fails".into()));
        }
        match tx.execute("UPDATE points_account SET points = points + 1 WHERE user_id = 7", &[]).await? {
            1 => Ok(()),
            rows => Err(HandlerError::Refused(format!("expected 1 row, changed {rows}"))),
        }
    }
}

/// Every worker processes every key over and over.
async fn consume(inbox: Inbox) {
    let process = Process::new(inbox);
    for key in (0..TOTAL).cycle() {
        let operation = paid(&format!("order:{key}:paid"), 1);
        let delivery = Delivery { message: Message::default(), receipt: NoReceipt };
        if let Ok(committed) = process.process(delivery, &operation, &Award).await {
            let _ = committed.ack().await;
        }
    }
}

async fn consume_batches(inbox: Inbox) {
    let process = Process::new(inbox);
    for first in (0..TOTAL).step_by(7).cycle() {
        let mut keys: Vec<_> = (first..first + 12).map(|key| format!("order:{}:paid", key % TOTAL)).collect();
        keys.insert(5, POISON.to_owned());
        let units = keys.into_iter().map(|key| Unit {
            delivery: Delivery { message: Message::default(), receipt: NoReceipt },
            operation: paid(&key, 1),
            handler: Award,
        });
        for concluded in process.process_all(units.collect(), false).await {
            if let Ok(committed) = concluded.result {
                let _ = committed.ack().await;
            }
        }
    }
}

fn spawn_worker(test: &str, path: &Path) -> Worker {
    let mut command = Command::new(std::env::current_exe().expect("the test binary"));
    command.args([&format!("sqlite::processes::{test}"), "--exact", "--nocapture"]).env(PATH, path);
    Worker::spawn(&mut command, path.with_extension(unique_suffix())).expect("cannot start a worker")
}

/// Kills one worker after another, each time the `progress` count has advanced.
async fn torture(file: &File, test: &str, progress: &str) {
    const STEP: i64 = 20;
    // Starting processes is slow on a busy machine.
    const TORTURE_PATIENCE: Duration = Duration::from_mins(2);
    let mut workers: Vec<Worker> = (0..WORKERS).map(|_| spawn_worker(test, &file.path())).collect();
    for step in 1..=TOTAL / STEP {
        let reached = async || file.number(progress).await >= step * STEP;
        eventually(TORTURE_PATIENCE, reached).await;
        assert!(workers.iter_mut().all(Worker::is_running), "a worker exited unexpectedly");
        workers.remove(0);
        workers.push(spawn_worker(test, &file.path()));
        let wrong = "SELECT COUNT(*) FROM pragma_quick_check WHERE quick_check <> 'ok'";
        assert_eq!(file.number(wrong).await, 0);
    }
}

/// A producer keeps writing while the relays are killed.
#[tokio::test(flavor = "multi_thread")]
async fn relays_that_are_killed_lose_no_event() {
    if let Some(database) = database_of_worker().await {
        return relay(Outbox::new(database, OutboxMapping::default(), "worker")).await;
    }
    let file = File::migrated().await;
    let producing = tokio::spawn(produce(file.outbox().await, TOTAL));

    let progress = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";
    torture(&file, "relays_that_are_killed_lose_no_event", progress).await;
    producing.await.expect("the producer finishes");

    let whole =
        "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND lease_token IS NULL AND attempts >= 1";
    assert_eq!(file.number(whole).await, TOTAL);
    assert_eq!(file.lines("PRAGMA integrity_check").await, ["ok"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_consumers_apply_each_operation_once() {
    if let Some(database) = database_of_worker().await {
        return consume(Inbox::new(database, MarkerMapping::default())).await;
    }
    kill_consumers("killed_consumers_apply_each_operation_once").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_batch_consumers_apply_each_operation_once() {
    if let Some(database) = database_of_worker().await {
        return consume_batches(Inbox::new(database, MarkerMapping::default())).await;
    }
    kill_consumers("killed_batch_consumers_apply_each_operation_once").await;
}

async fn kill_consumers(test: &str) {
    let file = File::migrated().await;
    file.run("CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)").await;
    file.run("INSERT INTO points_account VALUES (7, 0)").await;

    torture(&file, test, "SELECT COUNT(*) FROM consumed_operation").await;

    assert_eq!(file.number("SELECT points FROM points_account").await, TOTAL);
    let poison = format!("SELECT COUNT(*) FROM consumed_operation WHERE business_key = '{POISON}'");
    assert_eq!(file.number(&poison).await, 0);
    assert_eq!(file.lines("PRAGMA integrity_check").await, ["ok"]);
}
