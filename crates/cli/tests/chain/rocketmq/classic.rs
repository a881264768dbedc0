//! A local message table, published with only a name server's address.

use std::collections::BTreeSet;

use super::DEADLINE;
use crate::harness::command::{run_command, set_up};
use crate::harness::{Broker, Child, Database, Deployment, environment};

const TABLE: &str = "CREATE TABLE local_message (id BIGINT PRIMARY KEY, order_no VARCHAR(20) NOT NULL, \
                     tag VARCHAR(20), msg_key VARCHAR(20), payload TEXT, status INT NOT NULL, KEY (status, id))";
const ROWS: &str = "INSERT INTO local_message VALUES (1, '41', 'created', 'k1', '{}', 0), \
                    (2, '41', '', '', '{}', 0), (3, '41', 'paid', 'k2 other', '{}', 0)";
const CONFIG: &str = r#"
    store.url = "STORE_URL"
    route = [{ event_type = "*", destination = "main", key = "TOPIC" }]

    [[outbox]]
    table = "consign_retry"
    id_prefix = "shop-"
    [outbox.source]
    table = "local_message"
    columns = { aggregate_id = "order_no", sequence = "id" }
    property_columns = { tag = "tag", keys = "msg_key" }
    pending = { status = 0 }
    sent = { status = 1 }

    [destination.main]
    type = "rocketmq"
    name_servers = ["NAME_SERVER"]
    remoting_tls = "verified"
    tls_ca_file = "CA_FILE"
    topic = [{ name = "TOPIC", queues = 4 }]
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_source_table_supplies_the_tag_the_keys_and_the_queue_over_tls() {
    /// The remainder of Java's `"41".hashCode()`.
    const QUEUE: u32 = 1661 % 4;
    let deployment = Deployment::new(Database::MySql, Broker::RocketMq).await;
    let topic = &deployment.name;
    for statement in [TABLE, ROWS] {
        sqlx::query(statement).execute(deployment.mysql_pool()).await.unwrap();
    }
    let config = CONFIG
        .replace("TOPIC", topic)
        .replace("STORE_URL", &deployment.store_url())
        .replace("NAME_SERVER", &environment("CONSIGN_TEST_ROCKETMQ_NAMESRV"))
        .replace("CA_FILE", &environment("CONSIGN_TEST_ROCKETMQ_TLS_CA"));
    deployment.write_config(&config);
    run_command(&["preview"], &deployment.config).assert_stdout(0, &["k2 other"]);
    set_up(&deployment.config);

    let _relay = Child::start("relay", &deployment.config, &[]);

    let admin = deployment.rocketmq_admin();
    let master = admin.masters().await.unwrap().remove(0).address;
    let mut seen = BTreeSet::new();
    let all_stored = async || {
        let pulled = admin.pull(&master, "TOOLS_CONSUMER", topic, QUEUE, 0, 32).await;
        for message in pulled.iter().flat_map(|pulled| &pulled.messages) {
            seen.insert(["TAGS", "KEYS"].map(|name| message.property(name).unwrap_or("none")).join("/"));
        }
        seen.len() == 3
    };
    deployment.eventually(DEADLINE, "the messages are in the queue of their key", all_stored).await;
    assert_eq!(Vec::from_iter(seen), ["created/k1", "none/none", "paid/k2 other"]);
}
