//! Connections to servers whose addresses, certificates or free connections change, and the parameters of their URLs.

mod addresses;
mod limits;
mod poolers;
mod renewal;
mod switchover;
mod urls;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use consign_testkit::sql::Sql;
use consign_testkit::waiting::poll;

use crate::clock::preload_library;
use crate::harness::{Child, Deployment, path_text};

const DEADLINE: Duration = Duration::from_mins(3);

const INVOICES: &str = "CREATE TABLE invoices (id SERIAL, order_id BIGINT NOT NULL)";
const AGGREGATES: u32 = 16;

/// Writes a config like the README's: an exclusive relay, and a SQL consumer of a RabbitMQ queue.
fn write_config(deployment: &Deployment, store: &str, broker: &str) {
    let name = &deployment.name;
    deployment.write_config(&format!(
        r#"
[store]
url = "{store}"

[relay]
mode = "exclusive"

[destination.main]
type = "rabbitmq"
url = "{broker}"
exchange = {{ name = "{name}", type = "topic" }}
queue = [{{ name = "{name}-points", bindings = ["OrderPaid"], single_active_consumer = true }}]

[[route]]
event_type = "*"
destination = "main"

[[consumer]]
name = "billing"
source = "main"
queue = "{name}-points"
key = "order:{{order_id}}:paid"
compare = ["order_id"]
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
statement = [{{ sql = "INSERT INTO invoices (order_id) VALUES (:order_id)" }}]
"#
    ));
}

async fn insert_orders(sql: &Sql, orders: RangeInclusive<u32>) {
    let row =
        |order| format!(r#"('e-{order}', {}, 'OrderPaid', '{{"orderId":{order}}}')"#, order % AGGREGATES);
    let rows = orders.map(row).collect::<Vec<_>>().join(", ");
    sql.run(&format!("INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES {rows}"))
        .await;
}

/// Waits for the orders from 1 to `last`. Each must be sent, and applied once and in the order of its aggregate.
async fn until_applied_in_order(sql: &Sql, last: u32, program: &Child) {
    let done = "SELECT LEAST(COUNT(DISTINCT order_id), (SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT')) FROM invoices";
    let is_done = async || (sql.number(done).await == i64::from(last)).then_some(());
    assert!(poll(DEADLINE, Duration::from_millis(200), is_done).await.is_some(), "{}", program.log());

    let applied =
        sql.lines(&format!("SELECT order_id FROM invoices ORDER BY order_id % {AGGREGATES}, id")).await;
    let mut expected: Vec<_> = (1..=last).collect();
    expected.sort_by_key(|order| order % AGGREGATES);
    assert_eq!(applied, expected.iter().map(u32::to_string).collect::<Vec<_>>(), "{}", program.log());
}

/// The addresses of `localhost`, for the processes that have [`Self::variables`].
struct MovableName {
    library: PathBuf,
    file: PathBuf,
}

impl MovableName {
    fn new(deployment: &Deployment, addresses: &str) -> Self {
        Self {
            library: preload_library(deployment, "movable_name"),
            file: deployment.write_file("addresses", addresses),
        }
    }

    fn move_to(&self, addresses: &str) {
        let draft = self.file.with_extension("new");
        std::fs::write(&draft, addresses).unwrap();
        std::fs::rename(draft, &self.file).unwrap();
    }

    fn variables(&self) -> [(&str, &str); 2] {
        [("LD_PRELOAD", path_text(&self.library)), ("ADDRESSES_FILE", path_text(&self.file))]
    }
}
