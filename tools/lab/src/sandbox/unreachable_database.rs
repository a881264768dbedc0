//! Simulates an unreachable database.

use std::time::Duration;

use anyhow::Context;
use tokio::net::TcpListener;

use super::Sandbox;
use crate::database::Database;

/// A database whose address accepts connections but never responds.
pub struct UnreachableDatabase {
    /// Every call fails after one second.
    pub database: Database,
    _listener: TcpListener,
}

impl UnreachableDatabase {
    pub async fn open(sandbox: &Sandbox) -> anyhow::Result<Self> {
        const SOON: Duration = Duration::from_secs(1);
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.context("cannot listen on a local port")?;
        let store = sandbox.store_at(listener.local_addr()?.port())?;
        Ok(Self { database: Database::open_within(&store, SOON).await?, _listener: listener })
    }
}
