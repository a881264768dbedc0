//! Reads a database server's product name and connection limit, and whether it is read-only.
//!
//! Distributed engines such as TiDB speak the protocol of MySQL or PostgreSQL, but may lock rows differently.
//! They are recognized by their version string.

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

    /// Warns if the server is a distributed SQL engine.
    pub fn engine_finding(&self, subject: &str) -> Option<Finding> {
        let product = self.product.to_lowercase();
        let (_, engine) = DISTRIBUTED_ENGINES.into_iter().find(|(sign, _)| product.contains(sign))?;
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
