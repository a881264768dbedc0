//! Starts the servers that a round's faults need.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use consign_testkit::process::output;
use tempfile::TempDir;

use crate::fault::Setup;
use crate::servers::{Broker, CLUSTER, KAFKA_CLUSTER, RABBITMQ, SQS, Servers};
use crate::stage::Scenery;

/// A running server setup. Call [`Ready::leave`] to stop it.
pub struct Ready {
    pub scenery: Scenery,

    disk: Option<SmallDisk>,
}

/// The reason why this machine does not support a setup.
#[derive(Debug)]
pub struct Impossible(pub String);

impl Ready {
    /// Starts the servers, or returns why this machine does not support the setup.
    pub async fn prepare(
        place: Setup,
        broker: Broker,
        databases: &[&'static str],
        runner: &Path,
    ) -> Result<Result<Self, Impossible>> {
        let raise =
            async |names: &[&'static str]| Servers::raise(runner.to_owned(), names).await.map(Arc::new);
        let (brokers, nodes): (&[_], _) = match (broker, place) {
            (Broker::Kafka, _) => (&KAFKA_CLUSTER, [KAFKA_CLUSTER[0]; 2]),
            (Broker::Sqs, _) => (&[SQS], [SQS; 2]),
            // Connect to two different nodes, so that killing the leader cannot break both sets of connections.
            (Broker::Rabbitmq, Setup::Cluster) => (&CLUSTER, [CLUSTER[1], CLUSTER[2]]),
            (Broker::Rabbitmq, _) => (&[RABBITMQ], [RABBITMQ; 2]),
        };
        let (scenery, disk) = match place {
            Setup::Usual | Setup::Cluster | Setup::TwoReplicas => {
                let servers = raise(&[databases, brokers].concat()).await?;
                (Scenery { store: Arc::clone(&servers), broker: servers, nodes, disk: None }, None)
            }
            Setup::SmallDisk => {
                let small = match SmallDisk::mount() {
                    Ok(disk) => disk,
                    Err(error) => return Ok(Err(Impossible(format!("{error:#}")))),
                };
                let folder = small.path().join("services");
                let store = Arc::new(Servers::raise_in(runner.to_owned(), databases, folder).await?);
                let broker = raise(brokers).await?;
                let disk = Some(small.path());
                (Scenery { store, broker, nodes, disk }, Some(small))
            }
        };

        Ok(Ok(Self { scenery, disk }))
    }

    /// Stops the servers that `prepare` started.
    pub async fn leave(self) -> Result<()> {
        self.scenery.store.put_back().await?;
        if !Arc::ptr_eq(&self.scenery.store, &self.scenery.broker) {
            self.scenery.broker.put_back().await?;
        }
        drop(self.disk);
        Ok(())
    }
}

/// A tmpfs that is barely large enough for a database.
struct SmallDisk {
    folder: TempDir,
}

impl SmallDisk {
    fn mount() -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().display().to_string();
        output(Command::new("mount").args([
            "-t",
            "tmpfs",
            "-o",
            "size=800m,mode=755",
            "consign-torture",
            &path,
        ]))
        .context("cannot mount a tmpfs for the disk-full fault (this needs root)")?;
        Ok(Self { folder })
    }

    fn path(&self) -> PathBuf {
        self.folder.path().into()
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily: the server has exited, but the kernel may still hold one of its files.
        if let Err(error) = output(Command::new("umount").arg("--lazy").arg(self.path())) {
            eprintln!("torture: {error:#}");
        }
    }
}
