//! Publishes the events of an outbox to a destination of your own: here, a search index in memory.
//!
//!     cargo run -p consign --example custom_destination
//!
//! The outbox is a SQLite file, so no server is needed. The index is busy at first, to show a retry.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fs, future, process};

use consign::custom::{Destination, Outcome, Proof, Publish, PublishMode, Readiness};
use consign::{Consign, NewEvent};
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use tokio::sync::watch;
use tokio::time::timeout;

const PRODUCTS: [&str; 3] = ["kettle", "lamp", "teapot"];

/// Stands in for the client of a system that consign has no adapter for.
struct SearchIndex {
    /// The documents by event id. An event may be published twice, and then replaces its own document.
    documents: watch::Sender<BTreeMap<String, String>>,
    is_busy: AtomicBool,
}

impl Destination for SearchIndex {
    /// The outcome decides what happens to the outbox row. If a request may have arrived although it failed,
    /// as after a lost connection, return `Outcome::Unknown`.
    async fn publish(&self, _mode: PublishMode, publish: Publish) -> Outcome {
        let event = &publish.event;
        let Ok(text) = str::from_utf8(event.payload.as_deref().unwrap_or_default()) else {
            // The index will never accept this event.
            return Outcome::Rejected { reason: "the payload is not UTF-8".into() };
        };
        if self.is_busy.swap(false, Ordering::Relaxed) {
            // Nothing was stored, so the relay publishes the event again later.
            println!("The index is busy and refuses {text}.");
            return Outcome::Refused { reason: "the index is busy".into(), retry_after: None };
        }
        let mut offset = 0;
        self.documents.send_modify(|documents| {
            documents.insert(event.id.as_str().to_owned(), format!("{} {text}", event.event_type));
            offset = documents.len().try_into().unwrap_or(i64::MAX);
        });
        // The relay now marks the row SENT, so a real destination confirms only what it has stored durably.
        Outcome::Confirmed(Proof::Stored { endpoint: "search index".into(), offset })
    }

    /// A destination with a connection reports here when it is lost or restored. This one is always ready.
    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        if *known == Readiness::Accepting {
            future::pending::<()>().await;
        }
        Readiness::Accepting
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::temp_dir().join(format!("consign-custom-destination-{}", process::id()));
    fs::create_dir(&folder)?;
    let file = SqliteConnectOptions::new().filename(folder.join("catalog.db")).create_if_missing(true);
    let pool = SqlitePool::connect_with(file).await?;
    sqlx::query("CREATE TABLE product (name TEXT PRIMARY KEY)").execute(&pool).await?;

    let (documents, mut indexed) = watch::channel(BTreeMap::new());
    let index = SearchIndex { documents, is_busy: AtomicBool::new(true) };
    let consign = Consign::new(&pool).custom_destination(index).create_tables().start().await?;

    for name in PRODUCTS {
        let mut tx = pool.begin().await?;
        sqlx::query("INSERT INTO product VALUES (?)").bind(name).execute(&mut *tx).await?;
        let mut event = NewEvent::new("ProductAdded", name, format!(r#"{{"name":"{name}"}}"#));
        event.aggregate.kind = Some("product".into());
        consign.outbox().append(&mut tx, event).await?;
        tx.commit().await?;
    }
    consign.wakeup().wake();

    let all_arrived = indexed.wait_for(|documents| documents.len() == PRODUCTS.len());
    let documents = timeout(Duration::from_mins(2), all_arrived).await??.clone();
    for (id, document) in documents {
        println!("Indexed event {id}: {document}");
    }
    let drained = consign.drain().await;
    println!("{} events are marked SENT.", drained.relay.sent);

    pool.close().await;
    fs::remove_dir_all(folder)?;
    Ok(())
}
