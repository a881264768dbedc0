//! Checks that committed messages reached their topics ([`look`]), and resends missing ones ([`repair`]).
//!
//! Sending the commit of a [transactional message](super) does not prove that the broker applied it. A committed
//! transaction is therefore *unconfirmed* until there is evidence that its message is in the topic.

use std::future::Future;
use std::time::Duration;

use crate::ports::StoreError;
use crate::transaction::half::{EndLost, HalfError, HalfMessage, HalfMessages};
use crate::transaction::marker::{Evidence, MarkerStore, Unconfirmed};
use crate::transaction::message::{TransactionKey, TransactionMessage};
use crate::transaction::{Commit, End};

/// A message query at the broker failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot query the broker for messages: {0}")]
pub struct LedgerError(pub String);

/// Queries a broker's stored messages by id.
pub trait Ledger: Send + Sync {
    /// Returns, in order, whether each message is in its topic. `false` requires a reliable answer from every
    /// broker that could hold the message.
    fn holds(&self, sought: &[Unconfirmed]) -> impl Future<Output = Vec<Result<bool, LedgerError>>> + Send;

    /// Searches the half messages for which the broker has stopped sending check-backs.
    fn given_up(
        &self,
        key: &TransactionKey,
    ) -> impl Future<Output = Result<Option<TransactionMessage>, LedgerError>> + Send;
}

/// The result of [`look`].
#[derive(Debug, Default)]
pub struct Looked {
    /// Number of messages found in their topics.
    pub confirmed: u64,
    /// Messages that are not in their topics.
    pub missing: Vec<Missing>,
    /// Messages whose query failed. They stay unconfirmed.
    pub unanswered: Vec<(Unconfirmed, LedgerError)>,
}

/// A committed transaction whose message is in none of the brokers that could hold it.
#[derive(Debug)]
pub struct Missing(Unconfirmed);

impl Missing {
    /// Returns the transaction.
    pub fn transaction(&self) -> &Unconfirmed {
        &self.0
    }
}

/// Searches the topics for the messages, and confirms those found in one write.
pub async fn look<S, L>(store: &S, ledger: &L, page: Vec<Unconfirmed>) -> Result<Looked, StoreError>
where
    S: MarkerStore,
    L: Ledger,
{
    let answers = ledger.holds(&page).await;
    let mut looked = Looked::default();
    let mut found = Vec::new();
    for (unconfirmed, answer) in page.into_iter().zip(answers) {
        match answer {
            Ok(true) => found.push(unconfirmed.key),
            Ok(false) => looked.missing.push(Missing(unconfirmed)),
            Err(error) => looked.unanswered.push((unconfirmed, error)),
        }
    }
    if !found.is_empty() {
        looked.confirmed = store.confirm(&found, Evidence::Stored).await?;
    }
    Ok(looked)
}

/// The result of [`repair`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repaired {
    /// The message was resent with the same id. It stays unconfirmed until a later search finds it.
    SentAgain,
    /// The message was not resent, because the broker may already have delivered and deleted it.
    TooOld,
    /// Neither the marker table nor the broker has the message.
    Lost,
}

/// Why a repair failed. The transaction stays unconfirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RepairError {
    /// Querying the broker failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// Reading the database's time failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Sending the half message failed.
    #[error(transparent)]
    Half(#[from] HalfError),
    /// Sending the commit failed. A check-back will commit the message.
    #[error(transparent)]
    End(#[from] EndLost),
}

/// Resends a missing message as a half message and a commit, because transaction topics accept no other kind.
///
/// Only transactions younger than `within` are repaired. It must be shorter than the brokers' retention: an
/// older message may be missing because it was delivered and then deleted.
pub async fn repair<S, L, H>(
    store: &S,
    ledger: &L,
    broker: &H,
    missing: Missing,
    within: Duration,
) -> Result<Repaired, RepairError>
where
    S: MarkerStore,
    L: Ledger,
    H: HalfMessages,
{
    let Missing(Unconfirmed { key, topic, message, digest, age, .. }) = missing;
    if age >= within {
        return Ok(Repaired::TooOld);
    }

    let message = match message {
        Some(message) => Some(message),
        None => ledger.given_up(&key).await?,
    };
    let Some(message) = message.filter(|message| message.topic == topic && message.digest() == digest) else {
        return Ok(Repaired::Lost);
    };

    let begun_at_micros = store.now().await?;
    let half = HalfMessage { key, store: store.name().clone(), begun_at_micros, message };
    let sent = broker.send_half(&half).await?;
    // The marker of an unconfirmed transaction is COMMITTED.
    broker.end(sent, End::Commit(Commit(()))).await?;
    Ok(Repaired::SentAgain)
}
