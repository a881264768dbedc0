//! Passwords that change while the program runs. `kafka/logins.rs` and `operations/effects/credentials.rs` have the
//! tests for Kafka and HTTP.

use consign_testkit::postgres::KILL_SESSIONS;

use crate::harness::{Broker, random_name};
use crate::operations::site::{Site, drain};
use crate::post::{complaint, until_no_problem, until_problem};
use crate::security::{Account, control};

/// Replaces the login of a URL in the config with `user`, whose password is in a file of the same name.
fn log_in_as(site: &Site, section: &str, login: &str, user: &str) {
    write_password(site, user, "word");
    site.config_with("consign.toml", |text| {
        let with_file = format!("{section}\npassword_file = '{user}'");
        text.replace(section, &with_file).replace(login, &format!("{user}@"))
    });
}

fn write_password(site: &Site, user: &str, password: &str) {
    std::fs::write(site.config.with_file_name(user), format!("{password}\n")).unwrap();
}

async fn apply_order(site: &Site, order: u32) {
    site.pay(&format!("e-{order}"), order, 7, 1).await;
    site.until("SELECT COUNT(*) FROM consumed_operation", order.into()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn new_connections_to_mysql_use_the_new_password() {
    let site = Site::on_mysql_and_rabbitmq().await;
    let user = format!("u{}", random_name());
    site.run(&format!("CREATE USER {user} IDENTIFIED BY 'word'; GRANT ALL ON * TO {user}")).await;
    log_in_as(&site, "[store]", "root@", &user);
    let program = site.start();
    apply_order(&site, 1).await;

    site.run(&format!("ALTER USER {user} IDENTIFIED BY 'rotated'")).await;
    write_password(&site, &user, "rotated");
    let kills =
        format!("SELECT CONCAT('KILL ', id) FROM information_schema.processlist WHERE user = '{user}'");
    for kill in site.texts(&kills).await {
        // The session may have ended by itself.
        let _ = site.attempt(&kill).await;
    }

    apply_order(&site, 2).await;
    drain(program).await;
    site.run(&format!("DROP USER {user}")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn new_connections_to_postgres_use_the_new_password() {
    let site = Site::on_postgres_and_embedded().await;
    let user = site.texts("SELECT current_database()").await.remove(0);
    site.run(&format!("CREATE ROLE {user} LOGIN PASSWORD 'word'")).await;
    site.run(&format!("GRANT ALL ON ALL TABLES IN SCHEMA public TO {user}")).await;
    log_in_as(&site, "[store]", "postgres@", &user);
    let program = site.start();
    apply_order(&site, 1).await;

    site.run(&format!("ALTER ROLE {user} PASSWORD 'rotated'")).await;
    write_password(&site, &user, "rotated");
    assert!(site.number(&format!("{KILL_SESSIONS} AND usename = '{user}'")).await > 0);

    apply_order(&site, 2).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_rejected_login_at_rabbitmq_is_reported_until_the_file_has_the_new_password() {
    let site = Site::on_mysql_and_rabbitmq().await;
    let user = format!("u{}", random_name());
    let _account = Account::add(Broker::RabbitMq, user.clone(), [".*"; 3]);
    log_in_as(&site, "[destination.main]", "guest:guest@", &user);
    let program = site.start();
    apply_order(&site, 1).await;

    control(Broker::RabbitMq, &["change_password", &user, "rotated"]);
    control(Broker::RabbitMq, &["close_all_user_connections", &user, "rotation"]);
    until_problem(&site.config, "consumer-cannot-read").await;
    write_password(&site, &user, "rotated");

    apply_order(&site, 2).await;
    until_no_problem(&site.config).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_denied_routing_key_and_a_denied_queue_hold_up_only_their_own_work() {
    let site = Site::on_mysql_and_rabbitmq().await;
    let name = site.texts("SELECT DATABASE()").await.remove(0);
    let user = format!("u{}", random_name());
    let _account = Account::add(Broker::RabbitMq, user.clone(), [".*", ".*", "^$"]);
    control(Broker::RabbitMq, &["set_topic_permissions", &user, &name, "^OrderPaid$", ".*"]);
    log_in_as(&site, "[destination.main]", "guest:guest@", &user);
    for number in 0..20 {
        site.event(&format!("denied-{number}"), "Refunded", "{}").await;
    }
    let program = site.start();
    site.until("SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%access to topic%'", 20).await;

    site.pay("e-1", 1, 7, 1).await;

    site.until("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND attempts = 1", 1).await;
    assert!(!program.log().contains("circuit"), "{}", program.log());
    assert!(until_problem(&site.config, "consumer-cannot-read").await.contains("ACCESS_REFUSED"));
    assert!(complaint(&site.config, "consumer-cannot-read").is_some());
    control(Broker::RabbitMq, &["set_permissions", &user, ".*", ".*", ".*"]);
    site.until("SELECT COUNT(*) FROM consumed_operation", 1).await;
    until_no_problem(&site.config).await;
    drain(program).await;
}
