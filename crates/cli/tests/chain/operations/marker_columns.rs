//! An existing marker table with a NOT NULL column that only one of two consumers fills.

use crate::harness::command::{doctor_finding, run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Database, Deployment};

const CODE: &str = "marker-column-unfilled";

/// Only `user_id` needs a value.
const TABLE: &str = "CREATE TABLE consumed_operation (
    consumer_name VARCHAR(64) NOT NULL, business_key VARCHAR(128) NOT NULL, user_id BIGINT NOT NULL,
    tries INT NOT NULL DEFAULT 0, remark VARCHAR(9), PRIMARY KEY (consumer_name, business_key))";

const CONSUMERS: &str =
    "[destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'a' }, { name = 'b' }]
[[consumer]]\nname = 'points'\nsource = 'main'\nqueue = 'a'\nstatements = 'none'\nkey = '{event_id}'\ncompare = ['user_id']
bind.user_id = { pointer = '/userId', type = 'integer' }
[[consumer]]\nname = 'sms'\nsource = 'main'\nqueue = 'b'\nstatements = 'none'\nkey = '{event_id}'\ncompare = []\n";

async fn a_required_column_is_reported_until_it_allows_null(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    deployment.run(TABLE).await;
    deployment.write_config(&(base_config(&deployment.store_url()) + CONSUMERS));
    set_up(config);

    let finding = doctor_finding(config, CODE).expect(CODE);
    let fix = finding["fix"].as_str().unwrap();
    let report = ["consumed_operation.user_id", "of consumer sms,", fix];
    run_command(&["consume", "--check"], config).assert_stdout(3, &report);
    run_command(&["migrate", "--print"], config).assert_stdout(0, &report);
    let migrate = run_command(&["migrate"], config);
    migrate.assert_stderr(0, &report);
    assert!(!migrate.mentions("everything is in place"), "{}", migrate.stderr);

    if database == Database::Sqlite {
        let table = TABLE.replace("BIGINT NOT NULL", "BIGINT");
        deployment.run(&format!("DROP TABLE consumed_operation; {table}")).await;
    } else {
        deployment.run(fix).await;
    }

    assert_eq!(doctor_finding(config, CODE), None);
    deployment
        .run("INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('sms', 'e-1')")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_required_column_is_reported_until_it_allows_null_on_sqlite() {
    a_required_column_is_reported_until_it_allows_null(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL (--full)"]
async fn a_required_column_is_reported_until_it_allows_null_on_servers() {
    a_required_column_is_reported_until_it_allows_null(Database::MySqlExactCollation).await;
    a_required_column_is_reported_until_it_allows_null(Database::Postgres).await;
}
