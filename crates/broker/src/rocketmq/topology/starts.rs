//! Where a consumer group starts in a queue in which it has no offset.
//!
//! Left alone, the broker starts the group at the last stored message, or at the first if that is still in memory
//! (`PopMessageProcessor.getInitOffset` in apache/rocketmq). So `Topology::apply` stores an offset:
//!
//! - A new group starts at the end.
//! - An existing group lacks an offset if a queue was added, or if the broker crashed before it saved the offset. It
//!   starts at the queue's first message.
//! - If that message has expired and others are stored, the start is *undecided*, and is left to an operator. The group
//!   may need those messages, or may replace a consumer that has applied them.

use consign_core::finding::{Finding, counted};
use consign_core::printed::shell_word;
use consign_rocketmq::Subscription;
use consign_rocketmq::admin::{Admin, AdminError, Broker, GroupConfig};

use super::Group;

/// Marks a new group as *unfinished*: created, but still without its offsets. If `apply` is interrupted then, the
/// next run must still treat the group as new. RocketMQ 5 accepts no offset before the group exists, and no custom
/// attribute. So the mark is this improbable `retryMaxTimes`, together with `consumeEnable=false`.
const UNFINISHED_RETRIES: u32 = 1_000_000_007;

pub(super) fn unfinished(group: &Group) -> GroupConfig {
    GroupConfig { enabled: false, retries: UNFINISHED_RETRIES, ..group.config() }
}

pub(super) const fn is_finished(group: &GroupConfig) -> bool {
    group.enabled || group.retries != UNFINISHED_RETRIES
}

/// A queue in which a group has no offset.
struct Unstarted {
    queue: u32,
    /// The offset of the oldest stored message.
    first: u64,
    /// The queue's end offset, which is the number of messages ever stored.
    end: u64,
}

impl Unstarted {
    /// Returns where an existing group starts: at 0 if no message has expired, or at the end if all have. Otherwise
    /// the start is undecided, and the result is `None`.
    fn start_of_existing(&self) -> Option<u64> {
        (self.first == 0 || self.first >= self.end).then_some(self.first.min(self.end))
    }
}

/// Sets the group's missing offsets, except the undecided ones, and returns their number.
pub(super) async fn record(
    group: &Group,
    is_new: bool,
    admin: &Admin,
    broker: &Broker,
) -> Result<usize, AdminError> {
    let mut recorded = 0;
    for Subscription { topic, .. } in &group.subscriptions {
        let queues = find_unstarted(group, topic, admin, broker).await?;
        for unstarted in &queues {
            let start = if is_new { Some(unstarted.end) } else { unstarted.start_of_existing() };
            // Check again that there is no offset. Another process may have set one meanwhile, and overwriting it
            // with a later `end` would skip messages.
            if let Some(start) = start
                && admin.group_offset(&broker.address, &group.name, topic, unstarted.queue).await?.is_none()
            {
                admin.put_group_offset(&broker.address, &group.name, topic, unstarted.queue, start).await?;
                recorded += 1;
            }
        }

        if !is_new
            && let Some(Finding { subject, text, fix, .. }) = undecided(group, topic, admin, broker, &queues)
        {
            tracing::warn!(fix, "{subject}: {text}");
        }
    }
    Ok(recorded)
}

/// Warns about the queues in which an existing group has no offset.
pub(super) async fn check(group: &Group, admin: &Admin, broker: &Broker) -> Result<Vec<Finding>, AdminError> {
    let mut findings = Vec::new();
    for Subscription { topic, .. } in &group.subscriptions {
        let mut queues = find_unstarted(group, topic, admin, broker).await?;
        findings.extend(undecided(group, topic, admin, broker, &queues));
        queues.retain(|queue| queue.start_of_existing().is_some());
        if queues.is_empty() {
            continue;
        }
        let messages: u64 = queues.iter().map(|queue| queue.end).sum();
        findings.push(Finding::warning(
            "group-start-unset",
            subject(group, topic, broker),
            format!(
                "it has no start offset in {} of the topic's queues (messages sent to them: {messages}): \
                 messages sent before its first receive may never be delivered to it",
                queues.len()
            ),
            "run `consign topology apply` before sending messages: it sets the start offset",
        ));
    }
    Ok(findings)
}

/// Returns the finding of the first master on which the group's start is undecided. A master that cannot be queried is
/// an error only if there is no such finding.
pub(in crate::rocketmq) async fn find_undecided(
    group: &Group,
    admin: &Admin,
) -> Result<Option<Finding>, AdminError> {
    let mut result = Ok(None);
    for broker in admin.masters().await? {
        match find_undecided_on(group, admin, &broker).await {
            Ok(None) => {}
            Ok(finding) => return Ok(finding),
            Err(error) => result = Err(error),
        }
    }
    result
}

async fn find_undecided_on(
    group: &Group,
    admin: &Admin,
    broker: &Broker,
) -> Result<Option<Finding>, AdminError> {
    for Subscription { topic, .. } in &group.subscriptions {
        let queues = find_unstarted(group, topic, admin, broker).await?;
        if let Some(finding) = undecided(group, topic, admin, broker, &queues) {
            let exists = admin.group(&broker.address, &group.name).await?.as_ref().is_some_and(is_finished);
            return Ok(exists.then_some(finding));
        }
    }
    Ok(None)
}

/// Returns a warning if the start is undecided in any of `queues`.
fn undecided(
    group: &Group,
    topic: &str,
    admin: &Admin,
    broker: &Broker,
    queues: &[Unstarted],
) -> Option<Finding> {
    let undecided_queues = queues.iter().filter(|queue| queue.start_of_existing().is_none());
    let ids: Vec<String> = undecided_queues.map(|it| it.queue.to_string()).collect();

    // Without -b and -q, the command would also move the offsets that the group has.
    (!ids.is_empty()).then(|| {
        Finding::warning(
            "group-start-undecided",
            subject(group, topic, broker),
            format!(
                "it has no offset in {} with older messages, which it may or may not need, so consign's consumers of \
                 this group wait",
                counted(ids.len(), "queue")
            ),
            format!(
                "to read the stored messages, run `for q in {}; do mqadmin resetOffsetByTime -n {} -b {} -g {} \
                 -t {} -q $q -s 0; done`; to skip them, write -s now",
                ids.join(" "),
                shell_word(&admin.options().name_servers.join(";")),
                broker.address,
                shell_word(&group.name),
                shell_word(topic)
            ),
        )
    })
}

fn subject(group: &Group, topic: &str, broker: &Broker) -> String {
    format!("group {:?} in topic {topic:?} on broker {:?}", group.name, broker.name)
}

async fn find_unstarted(
    group: &Group,
    topic: &str,
    admin: &Admin,
    broker: &Broker,
) -> Result<Vec<Unstarted>, AdminError> {
    let queues = admin.topic(&broker.address, topic).await?.map_or(0, |found| found.read_queues);
    let mut unstarted = Vec::new();
    for queue in 0..queues {
        if admin.group_offset(&broker.address, &group.name, topic, queue).await?.is_none() {
            let first = admin.first_offset(&broker.address, topic, queue).await?;
            let end = admin.end_offset(&broker.address, topic, queue).await?;
            unstarted.push(Unstarted { queue, first, end });
        }
    }
    Ok(unstarted)
}
