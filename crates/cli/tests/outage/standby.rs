//! A synchronous standby of PostgreSQL that is absent, so that no commit returns.

use std::time::Duration;

use consign::idempotency::{Answer, Begun, Call, Fingerprint, Idempotency, IdempotencySettings};
use consign_core::ports::StoreError;
use consign_store::{Schema, postgres};
use consign_testkit::servers::services;

use crate::DEADLINE;
use crate::harness::command::{run_command, set_up};
use crate::harness::{Broker, Child, Database, Deployment, assert_contains};
use crate::servers::ServerGuard;

const DESTINATION: &str = "[destination.main]\ntype = 'embedded'\npath = 'q.db'\nqueue = [{ name = 'all', bindings = ['*'] }]\n\
                           [[route]]\nevent_type = '*'\ndestination = 'main'\n[relay]\nmode = 'competing'\nlease_seconds = 20\nbatch_rows = 1\n";

/// Makes the server wait for a standby that does not exist, until it is dropped.
struct AbsentStandby;

impl AbsentStandby {
    fn require() -> Self {
        set_standby_names("absent");
        Self
    }
}

impl Drop for AbsentStandby {
    fn drop(&mut self) {
        set_standby_names("");
    }
}

fn set_standby_names(names: &str) {
    let set = format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'");
    services(&["ctl", "postgres", "-c", &set, "-c", "SELECT pg_reload_conf()"], &[]).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_absent_standby_is_reported_and_uses_up_no_connections() {
    const EVENTS: i64 = 10;
    let _servers = ServerGuard::acquire(&["postgres"]).await;
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.write_config(&format!("[store]\nurl = '{}'\n{DESTINATION}", deployment.store_url()));
    set_up(&deployment.config);
    // The relay may have spare connections, and needs a new one only after a claim has timed out on each of them.
    // A claim that finds no row does not wait for the standby. Each claim takes one row (`batch_rows = 1`), so
    // the events last for all of those connections.
    let insert = format!(
        "INSERT INTO outbox_event (event_id, event_type, payload) \
         SELECT 'e-' || n, 'Paid', '{{}}' FROM generate_series(1, {EVENTS}) AS n"
    );
    deployment.run(&insert).await;
    deployment.run(&format!("ALTER DATABASE {} SET synchronous_commit = on", deployment.name)).await;
    let doctor = || run_command(&["doctor"], &deployment.config).stdout;
    let standby = AbsentStandby::require();
    deployment.until(DEADLINE, "SELECT current_setting('synchronous_standby_names') = 'absent'", 1).await;

    let relay = Child::start("relay", &deployment.config, &[]);

    relay.until_logged(DEADLINE, "opens no further connections").await;
    assert_contains(&doctor(), &["[server-standby]"]);
    drop(standby);
    deployment.until(DEADLINE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", EVENTS).await;
    assert!(!doctor().contains("[server-standby]"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn idempotent_requests_use_up_no_connections_while_the_standby_is_absent() {
    // One is usual. The limit must be far below the size of the pool, because a full pool refuses requests too.
    const WAITING_MAX: i64 = 3;
    const WAITING_SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    let _servers = ServerGuard::acquire(&["postgres"]).await;
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let mut options = postgres::Options::new(deployment.store_url());
    Schema::new(postgres::Database::open(&options).unwrap()).with_requests().apply().await.unwrap();
    deployment.run(&format!("ALTER DATABASE {} SET synchronous_commit = on", deployment.name)).await;
    options.unit_timeout = Duration::from_secs(1);
    let once = Idempotency::new(postgres::Database::open(&options).unwrap(), IdempotencySettings::default());
    let mut requests = 0;
    let mut request = async || {
        requests += 1;
        let call = Call::new("ada", requests.to_string(), Fingerprint::of("POST", "/", "", b"")).unwrap();
        let Begun::Run(run) = once.begin(call).await? else { panic!("the token is new") };
        run.finish(Answer { status: 201, headers: Vec::new(), body: "".into() }).await
    };
    let standby = AbsentStandby::require();

    // A commit that times out is `CommitUnknown`. `Unavailable` means that the request got no connection.
    let refusal = async {
        loop {
            let is_refused = matches!(request().await, Err(StoreError::Unavailable(_)));
            let waiting = deployment.number(WAITING_SESSIONS).await;
            assert!(waiting <= WAITING_MAX, "{waiting} sessions wait for the standby");
            if is_refused && waiting > 0 {
                return;
            }
        }
    };
    tokio::time::timeout(DEADLINE, refusal).await.expect("requests are refused");

    drop(standby);
    let recovery = async { while request().await.is_err() {} };
    tokio::time::timeout(DEADLINE, recovery).await.expect("requests succeed again");
}
