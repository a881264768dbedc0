//! The `doctor` finding for committed transactions whose RocketMQ message has not been found in its topic.
//!
//! With `[transaction]`, a service sends RocketMQ transactional messages, and records each transaction in its
//! database. The broker can discard such a message, so a running process looks for it in the topic, and then
//! *confirms* the record or resends the message.

use std::time::Duration;

use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_core::transaction::marker::Standing;

use crate::TransactionConfig;

/// A committed message is normally confirmed within minutes. After this long, it was lost or nothing is
/// checking.
const LATE: Duration = Duration::from_mins(30);

/// Rates the number and age of unconfirmed transactions in `standing`. It is an error once the oldest is too old to
/// be resent.
pub fn judge(transaction: &TransactionConfig, standing: Result<Standing, StoreError>) -> Finding {
    let subject = format!("transactions of {:?}", transaction.store.as_str());
    let Standing { unconfirmed, oldest_unconfirmed } = match standing {
        Ok(standing) => standing,
        Err(error) => {
            let fix = "check that the database is reachable, and run `consign migrate`";
            return Finding::error("transactions-unreadable", subject, error.to_string(), fix);
        }
    };

    let oldest = oldest_unconfirmed.unwrap_or_default();
    let found = format!(
        "{} without a confirmed message in the topic; the oldest is {} s old",
        counted(unconfirmed, "committed transaction"),
        oldest.as_secs()
    );
    if oldest >= transaction.send_again {
        Finding::error(
            "transactions-unconfirmed",
            subject,
            format!(
                "{found}; messages older than send_again_hours are not resent, because the broker may have \
                 delivered them"
            ),
            "check whether the consumers applied these messages and resolve each one as described in \
             docs/guides/rocketmq-transactions.md",
        )
    } else if oldest >= LATE {
        Finding::warning(
            "transactions-late",
            subject,
            found,
            "check that `consign run` or `consign relay` is running with this config and that name_servers \
             is set, then read its log",
        )
    } else {
        Finding::fine("transactions", subject, found)
    }
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;
    use consign_core::route::DestinationName;
    use consign_core::transaction::Spans;
    use consign_core::transaction::message::StoreName;

    use super::*;

    #[test]
    fn an_unconfirmed_commit_is_first_a_warning_and_then_an_error() {
        let transaction = TransactionConfig {
            destination: DestinationName::new("points"),
            topics: vec!["orders".into()],
            store: StoreName::new("orders-db").unwrap(),
            spans: Spans::default(),
            first_check: None,
            repair_every: Duration::from_mins(1),
            send_again: Duration::from_hours(36),
        };
        let finding_at = |minutes| {
            let oldest_unconfirmed = Some(Duration::from_mins(minutes));
            let finding = judge(&transaction, Ok(Standing { unconfirmed: 2, oldest_unconfirmed }));
            (finding.code, finding.severity)
        };

        assert_eq!(finding_at(29), ("transactions", Severity::Fine));
        assert_eq!(finding_at(30), ("transactions-late", Severity::Warning));
        assert_eq!(finding_at(36 * 60), ("transactions-unconfirmed", Severity::Error));
        assert_eq!(judge(&transaction, Ok(Standing::default())).severity, Severity::Fine);
        let missing = judge(&transaction, Err(StoreError::Schema("no consign_transaction".into())));
        assert_eq!((missing.code, missing.severity), ("transactions-unreadable", Severity::Error));
    }
}
