//! `consign bench shards` at a small size: its figures, its cleanup and the setups that it skips.

use serde_json::json;

use crate::harness::command::{run_command, run_json};
use crate::harness::{Broker, Database, Deployment};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn the_shards_bench_measures_each_setup_and_drops_its_databases() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.write_config(&format!("[store]\nurl = \"{}\"\n", deployment.store_url()));

    let arguments = ["bench", "shards", "--outboxes", "2", "--events", "5", "--seconds", "1"];
    let report = run_json(&arguments, &deployment.config, 0);

    for setup in ["databases", "many_databases", "idle_schemas", "backlogs", "leaders"] {
        assert_eq!(report[setup]["result"], "measured", "{report}");
    }
    for setup in ["databases", "many_databases", "backlogs"] {
        assert_eq!(report[setup]["published"], 10, "{report}");
    }
    assert!(report["databases"]["idle_connections"].as_u64() > Some(0), "{report}");
    assert!(report["idle_schemas"]["first_event_max_ms"].as_f64() > Some(0.0), "{report}");
    assert!(report["backlogs"]["relay_peak_rss_mib"].as_f64() > Some(0.0), "{report}");
    assert_ne!(report["leaders"]["leaders_per_relay"], json!([0, 0, 0]), "{report}");
    assert_eq!(report["throughput"]["result"], "skipped", "the config has no broker: {report}");
    let left =
        "SELECT COUNT(*) FROM pg_database own, pg_database other WHERE own.datname = current_database()
                AND starts_with(other.datname, 'consign_bench_' || own.oid || '_')";
    assert_eq!(deployment.number(left).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shards_bench_fails_if_it_skips_every_setup() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.write_config(&format!("[store]\nurl = \"{}\"\n", deployment.store_url()));

    let output = run_command(&["bench", "shards", "--json"], &deployment.config);

    output.assert_rejected(1, &["skipping leaders: it needs a PostgreSQL server", "no setup can run"]);
}
