//! Holds back a source's first receive while its group's start is *undecided*: the group has no offset in a queue
//! with older messages, and an operator must choose whether it reads them (`topology/starts.rs`). A receive would
//! make the broker skip those messages.

use std::time::Duration;

use consign_core::finding::Finding;
use consign_rocketmq::Consumer;
use tokio::time::Instant;

use crate::rocketmq::topology::starts::find_undecided;
use crate::rocketmq::{Admin, AdminError, CONNECT_ADVICE, Group};

const ROUTE_WAIT: Duration = Duration::from_secs(10);

pub(super) struct StartCheck {
    group: Group,
    admin: Admin,
    /// Whether the last successful check found the start undecided. If so, a failed check does not end the wait.
    was_undecided: bool,
}

impl StartCheck {
    /// Returns `None` if this result of [`find_undecided`] allows receiving.
    pub fn unless_decided(
        group: Group,
        admin: &Admin,
        found: &Result<Option<Finding>, AdminError>,
    ) -> Option<Self> {
        (!matches!(found, Ok(None))).then(|| Self {
            group,
            admin: admin.clone(),
            was_undecided: found.is_ok(),
        })
    }

    /// Returns why the source must still wait.
    pub async fn find_obstacle(&mut self, consumer: &Consumer) -> Option<String> {
        // Query the topic's route at the proxy first, to distinguish an outage from a failure of only the admin
        // client.
        if let Err(error) = consumer.count_poll_targets(Instant::now() + ROUTE_WAIT).await {
            return Some(format!("{error}; {CONNECT_ADVICE}"));
        }
        match find_undecided(&self.group, &self.admin).await {
            Ok(found) => {
                self.was_undecided = found.is_some();
                found.map(|Finding { subject, text, fix, .. }| format!("{subject}: {text}; {fix}"))
            }
            Err(error) if self.was_undecided => {
                Some(format!("cannot check whether the group's missing offsets have been set: {error}"))
            }
            // The cluster is up, so this host or account may only be allowed to use the proxy.
            Err(error) => {
                tracing::warn!(group = self.group.name, %error, "cannot check the consumer group's offsets; receiving anyway");
                None
            }
        }
    }
}
