//! The transactions whose messages nobody has found in their topics yet.

use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::transaction::marker::Standing;

use crate::TransactionConfig;

/// A message that was committed is found within minutes: one that is not after this time was lost, or nobody looks.
const LATE: Duration = Duration::from_mins(30);

/// What `doctor` has to say about them.
pub fn judge(transaction: &TransactionConfig, standing: Result<Standing, StoreError>) -> Finding {
    let subject = format!("transactions of {:?}", transaction.store.as_str());
    let Standing { unconfirmed, oldest_unconfirmed } = match standing {
        Ok(standing) => standing,
        Err(error) => {
            let fix = "run consign migrate, and look whether the store answers";
            return Finding::error("transactions-unreadable", subject, error.to_string(), fix);
        }
    };
    let oldest = oldest_unconfirmed.unwrap_or_default();
    let found = format!(
        "{unconfirmed} committed transactions whose message was not found in its topic yet, the oldest is {} s old",
        oldest.as_secs()
    );
    if oldest >= transaction.send_again {
        Finding::error(
            "transactions-unconfirmed",
            subject,
            format!(
                "{found}: those older than send_again_hours are not sent again, because the broker may have delivered them"
            ),
            "ask the consumers for their effects, and decide about each: docs/guides/rocketmq.md says how",
        )
    } else if oldest >= LATE {
        Finding::warning(
            "transactions-late",
            subject,
            found,
            "see that run or relay is up with this config, that name_servers are configured, and what its log says",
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
    fn a_commit_without_a_message_is_late_first_and_then_peoples_business() {
        let transaction = TransactionConfig {
            destination: DestinationName::new("points"),
            topics: vec!["orders".into()],
            store: StoreName::new("orders-db").unwrap(),
            spans: Spans::default(),
            first_check: None,
            repair_every: Duration::from_mins(1),
            send_again: Duration::from_hours(36),
        };
        let told = |minutes| {
            let oldest_unconfirmed = Some(Duration::from_mins(minutes));
            let finding = judge(&transaction, Ok(Standing { unconfirmed: 2, oldest_unconfirmed }));
            (finding.code, finding.severity)
        };

        assert_eq!(told(29), ("transactions", Severity::Fine));
        assert_eq!(told(30), ("transactions-late", Severity::Warning));
        assert_eq!(told(36 * 60), ("transactions-unconfirmed", Severity::Error));
        assert_eq!(judge(&transaction, Ok(Standing::default())).severity, Severity::Fine);
        let missing = judge(&transaction, Err(StoreError::Schema("no consign_transaction".into())));
        assert_eq!((missing.code, missing.severity), ("transactions-unreadable", Severity::Error));
    }
}
