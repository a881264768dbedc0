//! Passwords that change while the program runs. `kafka/logins.rs` and `operations/effects/credentials.rs` have the
//! tests for Kafka and HTTP.

use consign_testkit::postgres::KILL_SESSIONS;

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{doctor_finding, until_no_problem, until_problem};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, random_name};
use crate::security::{Account, control};

/// Replaces the login of a URL in the config with `user`, whose password is in a file of the same name.
fn log_in_as(deployment: &Deployment, section: &str, login: &str, user: &str) {
    write_password(deployment, user, "word");
    deployment.copy_config("consign.toml", |text| {
        let with_file = format!("{section}\npassword_file = '{user}'");
        text.replace(section, &with_file).replace(login, &format!("{user}@"))
    });
}

fn write_password(deployment: &Deployment, user: &str, password: &str) {
    std::fs::write(deployment.config.with_file_name(user), format!("{password}\n")).unwrap();
}

async fn apply_order(deployment: &Deployment, order: u32) {
    deployment.insert_payment(&format!("e-{order}"), order, 7, 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", order).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn new_connections_to_mysql_use_the_new_password() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let user = format!("u{}", random_name());
    deployment.run(&format!("CREATE USER {user} IDENTIFIED BY 'word'; GRANT ALL ON * TO {user}")).await;
    log_in_as(&deployment, "[store]", "root@", &user);
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    apply_order(&deployment, 1).await;

    deployment.run(&format!("ALTER USER {user} IDENTIFIED BY 'rotated'")).await;
    write_password(&deployment, &user, "rotated");
    let kills =
        format!("SELECT CONCAT('KILL ', id) FROM performance_schema.processlist WHERE user = '{user}'");
    for kill in deployment.lines(&kills).await {
        // The session may have ended by itself.
        let _ = deployment.sql().attempt(&kill).await;
    }

    apply_order(&deployment, 2).await;
    drain(program).await;
    deployment.run(&format!("DROP USER {user}")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn new_connections_to_postgres_use_the_new_password() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    let user = deployment.lines("SELECT current_database()").await.remove(0);
    deployment.run(&format!("CREATE ROLE {user} LOGIN PASSWORD 'word'")).await;
    deployment.run(&format!("GRANT ALL ON ALL TABLES IN SCHEMA public TO {user}")).await;
    log_in_as(&deployment, "[store]", "postgres@", &user);
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    apply_order(&deployment, 1).await;

    deployment.run(&format!("ALTER ROLE {user} PASSWORD 'rotated'")).await;
    write_password(&deployment, &user, "rotated");
    assert!(deployment.number(&format!("{KILL_SESSIONS} AND usename = '{user}'")).await > 0);

    apply_order(&deployment, 2).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_rejected_login_at_rabbitmq_is_reported_until_the_file_has_the_new_password() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let user = format!("u{}", random_name());
    let _account = Account::add(Broker::RabbitMq, user.clone(), [".*"; 3]);
    log_in_as(&deployment, "[destination.main]", "guest:guest@", &user);
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    apply_order(&deployment, 1).await;

    control(Broker::RabbitMq, &["change_password", &user, "rotated"]);
    control(Broker::RabbitMq, &["close_all_user_connections", &user, "rotation"]);
    until_problem(&deployment.config, "consumer-cannot-read").await;
    write_password(&deployment, &user, "rotated");

    apply_order(&deployment, 2).await;
    until_no_problem(&deployment.config).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_denied_routing_key_and_a_denied_queue_hold_up_only_their_own_work() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let name = deployment.lines("SELECT DATABASE()").await.remove(0);
    let user = format!("u{}", random_name());
    let _account = Account::add(Broker::RabbitMq, user.clone(), [".*", ".*", "^$"]);
    control(Broker::RabbitMq, &["set_topic_permissions", &user, &name, "^OrderPaid$", ".*"]);
    log_in_as(&deployment, "[destination.main]", "guest:guest@", &user);
    for number in 0..20 {
        deployment.insert_event(&format!("denied-{number}"), "Refunded", "{}").await;
    }
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%access to topic%'", 20)
        .await;

    deployment.insert_payment("e-1", 1, 7, 1).await;

    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND attempts = 1", 1)
        .await;
    assert!(!program.log().contains("circuit"), "{}", program.log());
    assert!(until_problem(&deployment.config, "consumer-cannot-read").await.contains("ACCESS_REFUSED"));
    assert!(doctor_finding(&deployment.config, "consumer-cannot-read").is_some());
    control(Broker::RabbitMq, &["set_permissions", &user, ".*", ".*", ".*"]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
    until_no_problem(&deployment.config).await;
    drain(program).await;
}
