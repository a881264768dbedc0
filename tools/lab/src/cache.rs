//! The naive code's deduplication cache: Redis, or a separate SQLite file on the embedded backend. Neither
//! can commit atomically with the database.

use std::time::Duration;

use anyhow::{Context, bail};
use redis::aio::MultiplexedConnection;
use sqlx::SqlitePool;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};

use super::sandbox::{Address, Broker, Sandbox};

pub enum Cache {
    /// A connection and this side's key prefix.
    Redis(MultiplexedConnection, String),
    File(SqlitePool),
}

impl Cache {
    pub async fn open(sandbox: &Sandbox) -> anyhow::Result<Self> {
        match (&sandbox.redis, &sandbox.broker) {
            (Some(address), _) => Ok(Self::Redis(connect(address).await?, sandbox.name.clone())),
            (None, Broker::File(queue)) => {
                let options = SqliteConnectOptions::new().filename(queue.with_extension("memory"));
                let pool = SqlitePoolOptions::new().max_connections(1);
                let pool = pool.connect_with(options.create_if_missing(true)).await?;
                sqlx::query("CREATE TABLE IF NOT EXISTS memory (name TEXT PRIMARY KEY)")
                    .execute(&pool)
                    .await?;
                Ok(Self::File(pool))
            }
            (None, _) => bail!("this scenario needs Redis"),
        }
    }

    /// Runs `SET key 1 NX EX 3600` and returns true if the key was new.
    pub async fn set_if_absent(&mut self, key: &str) -> anyhow::Result<bool> {
        match self {
            Self::Redis(connection, prefix) => {
                let mut command = redis::cmd("SET");
                command.arg(format!("{prefix}:{key}")).arg("1").arg("NX").arg("EX").arg(3600);
                let answer: Option<String> = command.query_async(connection).await?;
                Ok(answer.is_some())
            }
            Self::File(pool) => {
                let insert = sqlx::query("INSERT INTO memory (name) VALUES (?) ON CONFLICT DO NOTHING");
                Ok(insert.bind(key).execute(&*pool).await?.rows_affected() == 1)
            }
        }
    }

    /// Deletes all keys of this side, as a flush, failover or eviction would.
    pub async fn flush(&mut self) -> anyhow::Result<()> {
        match self {
            Self::Redis(connection, prefix) => {
                let mut search = redis::cmd("KEYS");
                search.arg(format!("{prefix}:*"));
                let keys: Vec<Vec<u8>> = search.query_async(connection).await?;
                for key in keys {
                    redis::cmd("DEL").arg(key).query_async::<()>(connection).await?;
                }
            }
            Self::File(pool) => {
                sqlx::query("DELETE FROM memory").execute(&*pool).await?;
            }
        }
        Ok(())
    }
}

pub async fn connect(address: &Address) -> anyhow::Result<MultiplexedConnection> {
    const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
    // Discard the error, because it could quote a URL with a password.
    let client = redis::Client::open(address.url.as_str()).ok().context("the Redis URL is invalid")?;
    let connecting = client.get_multiplexed_async_connection();
    Ok(tokio::time::timeout(REPLY_TIMEOUT, connecting)
        .await
        .context("Redis did not respond within 5 s")??)
}
