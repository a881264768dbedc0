//! Reads a database server's product name and connection limit, and whether it is read-only.
//!
//! Distributed engines such as TiDB speak the protocol of MySQL or PostgreSQL, but may lock rows differently.
//! They are recognized by their version string. On some of them, and on Galera, a later INSERT can get a lower `sequence`.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

use crate::driver::Database;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::sql::{SERVER_IDENTITY, SERVER_READ_ONLY};

/// Pairs of a lower-case part of a version string, and the engine that it identifies.
const DISTRIBUTED_ENGINES: [(&str, &str); 6] = [
    ("tidb", "TiDB"),
    ("vitess", "Vitess"),
    ("oceanbase", "OceanBase"),
    ("cockroachdb", "CockroachDB"),
    ("-yb-", "YugabyteDB"),
    (" citus", "Citus"),
];

/// MySQL's statement that shows whether the server is a node of Galera, which its version string does not say.
const GALERA_SWITCH: &str = "SHOW VARIABLES LIKE 'wsrep_on'";

/// The facts about a server that do not depend on the database.
#[derive(Clone, Debug)]
pub struct ServerIdentity {
    product: String,
    /// The number of connections that the server admits. `None` if it states no limit.
    pub connections_max: Option<u64>,
}

impl ServerIdentity {
    /// Asks the server. Returns `None` for a database that is a file.
    pub async fn read(database: &Database) -> Result<Option<Self>, StoreError> {
        // Only a file has one lock for the whole database.
        if database.dialect().locks_all {
            return Ok(None);
        }
        let select = query(&Sql::own(database.dialect(), SERVER_IDENTITY)).once();
        let decode = |row: &Row| {
            let limit = u64::try_from(row.get::<i64>("connections_max")?).ok().filter(|limit| *limit > 0);
            Ok(Self { product: row.get("product")?, connections_max: limit })
        };
        Ok(database.list(select, decode).await?.pop())
    }

    fn engine(&self) -> Option<&'static str> {
        let product = self.product.to_lowercase();
        DISTRIBUTED_ENGINES.into_iter().find(|(sign, _)| product.contains(sign)).map(|(_, engine)| engine)
    }

    /// Warns if the server is a distributed SQL engine.
    pub fn engine_finding(&self, subject: &str) -> Option<Finding> {
        let engine = self.engine()?;
        Some(Finding::warning(
            "server-untested",
            subject,
            format!(
                "the server identifies itself as {engine}, on which consign is not tested; its row locks and SKIP LOCKED \
                 may behave differently, so events may be published twice or out of order"
            ),
            "keep the outbox in a supported database, or test crashes and concurrent relays on this engine yourself",
        ))
    }
}

/// Returns an error finding if the server numbers rows out of order, so that no relay can keep the order of an aggregate.
/// `is_single_writer` is the operator's statement that all writes go to one node.
pub async fn order_finding(
    database: &Database,
    is_single_writer: bool,
) -> Result<Option<Finding>, StoreError> {
    let Some(identity) = ServerIdentity::read(database).await? else { return Ok(None) };
    // YugabyteDB caches numbers in each connection, so one node does not help.
    let (engine, is_ordered_on_one_node) = match identity.engine() {
        Some(engine @ "TiDB") => (engine, true),
        Some(engine @ ("YugabyteDB" | "CockroachDB")) => (engine, false),
        None if is_galera(database).await? => ("a node of a Galera cluster", true),
        _ => return Ok(None),
    };
    if is_ordered_on_one_node && is_single_writer {
        return Ok(None);
    }

    let keep_order = if is_ordered_on_one_node {
        "send all writes to one node, and state that with single_writer = true in [store] (in a worker: \
         CONSIGN__STORE__SINGLE_WRITER=true; in Rust: `Consign::single_writer`)"
    } else {
        "keep the outbox in a supported database"
    };
    Ok(Some(Finding::error(
        "server-reorders",
        "server",
        format!(
            "the relay is set to keep the order of each aggregate, but the server is {engine}, where a later event can get a \
             lower sequence number"
        ),
        format!(
            "{keep_order}; or give up the order: set mode = \"competing\" in [relay] (in a worker: set the option ordered to \
             false; in Rust: `Consign::competing`), and remove ordered from a consumer and columns.sequence from a source table"
        ),
    )))
}

async fn is_galera(database: &Database) -> Result<bool, StoreError> {
    if !database.dialect().has_galera {
        return Ok(false);
    }
    let show = query(&Sql::written(database.dialect(), GALERA_SWITCH)).once();
    Ok(database.list(show, |row| row.get::<String>("Value")).await? == ["ON"])
}

/// Returns whether the server or the whole database is read-only. A read-only account or session does not count, and
/// neither do the permissions of a file.
pub async fn is_read_only(database: &Database) -> Result<bool, StoreError> {
    if database.dialect().locks_all {
        return Ok(false);
    }
    let select = query(&Sql::own(database.dialect(), SERVER_READ_ONLY)).once();
    Ok(database.list(select, |row| row.get::<i64>("is_read_only")).await? == [1])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_untested(product: &str) -> bool {
        ServerIdentity { product: product.into(), connections_max: None }.engine_finding("server").is_some()
    }

    #[test]
    fn only_distributed_engines_are_reported() {
        for product in [
            "8.0.11-TiDB-v8.5.0 TiDB Server",
            "8.0.30-Vitess Version: 19.0.4",
            "5.7.25-OceanBase_CE-v4.3.0.1",
            "CockroachDB CCL v24.1.0 (x86_64-pc-linux-gnu)",
            "PostgreSQL 11.2-YB-2.20.1.0-b0 on x86_64-pc-linux-gnu",
            "PostgreSQL 17.2 on x86_64-pc-linux-gnu Citus",
        ] {
            assert!(is_untested(product), "{product}");
        }
        for product in ["PostgreSQL 17.2 on x86_64-pc-linux-gnu", "8.4.3 Community Server - GPL"] {
            assert!(!is_untested(product), "{product}");
        }
    }
}
