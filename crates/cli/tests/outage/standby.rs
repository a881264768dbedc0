//! A synchronous standby of PostgreSQL that is absent, so that no commit returns.

use consign_testkit::servers::services;

use crate::DEADLINE;
use crate::harness::{Child, assert_contains, consign, succeed, text};
use crate::servers::Scene;

const DESTINATION: &str = "[destination.main]\ntype = 'embedded'\npath = 'q.db'\nqueue = [{ name = 'all', bindings = ['*'] }]\n\
                           [[route]]\nevent_type = '*'\ndestination = 'main'\n[relay]\nlease_seconds = 20\n";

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
    let scene = Scene::on_postgres().await;
    let (database, folder) = (&scene.place, tempfile::tempdir().unwrap());
    let config = folder.path().join("consign.toml");
    std::fs::write(&config, format!("[store]\nurl = '{}'\n{DESTINATION}", database.url())).unwrap();
    succeed(&["migrate", "--config", text(&config)]);
    succeed(&["topology", "apply", "--config", text(&config)]);
    database
        .run("INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('e-1', 'Paid', '{}')")
        .await;
    database.run(&format!("ALTER DATABASE {} SET synchronous_commit = on", database.name)).await;
    let doctor = || String::from_utf8(consign(&["doctor", "--config", text(&config)]).stdout).unwrap();
    let standby = AbsentStandby::require();
    database.until(DEADLINE, "SELECT current_setting('synchronous_standby_names') = 'absent'", 1).await;

    let relay = Child::start("relay", &config, &[]);

    relay.until_logged(DEADLINE, "opens no further connections").await;
    assert_contains(&doctor(), &["[server-standby]"]);
    drop(standby);
    database.until(DEADLINE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    assert!(!doctor().contains("[server-standby]"));
}
