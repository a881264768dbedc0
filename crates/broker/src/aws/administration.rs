//! Implements the traits of [`crate::admin`] for SQS and SNS: checks and creates queues, topics and subscriptions,
//! and reads the depth of queues.
//!
//! SNS confirms a message even if no queue receives it. Most checks therefore look for causes of such a silent
//! loss: a missing subscription, a filter, an access policy or an encryption key.

mod policy;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use aws_sdk_sns::types::Subscription;
use aws_sdk_sqs::types::QueueAttributeName as Attribute;
use consign_core::finding::{Finding, counted};
use consign_core::route::DestinationName;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::connection::AwsClient;
use super::failure::{AwsFailure, AwsFailureKind};
use super::{AwsBroker, Queue, Service, is_fifo};
use crate::admin::{
    BrokerAdmin, CONSUMERS_UNKNOWN, Depth, DepthCounter, Inspector, LoginAnswer, Lookup, Request,
};

/// The longest retention that SQS allows, in seconds. It deletes older messages even if they are unread.
const RETENTION_SECONDS: u32 = 14 * 24 * 60 * 60;
/// SQS refuses the name of a deleted queue for a minute.
const RECREATE_WAIT: Duration = Duration::from_secs(75);
const RECREATE_INTERVAL: Duration = Duration::from_secs(5);
/// The documentation of CreateQueue says that a new queue can be used after this time.
const NEW_QUEUE_DELAY: Duration = Duration::from_secs(1);
/// The policy of this KMS key cannot be changed, and does not admit SNS (aws/aws-cdk#11122).
const AWS_MANAGED_KEY: &str = "alias/aws/sqs";
/// The default `maxReceiveCount` of SQS. With less, a few restarts use up the receives of a healthy message.
const RECEIVES_ADVISED_MIN: u64 = 10;
const APPLY: &str = "run `consign topology apply`";

/// The client for the operator's commands. Clones share its connections.
#[derive(Clone, Debug)]
pub struct Administration {
    broker: AwsBroker,
    client: Arc<OnceCell<AwsClient>>,
    /// The URLs that the depth counter has looked up.
    urls: HashMap<String, String>,
}

struct QueueState {
    url: String,
    attributes: HashMap<Attribute, String>,
}

/// The approximate numbers of a queue's messages.
struct MessageCounts {
    ready: u64,
    delayed: u64,
    /// Received and not deleted yet.
    hidden: u64,
}

/// A queue's redrive policy, by which SQS moves a message away that was received too often.
struct Redrive {
    receives_max: u64,
    /// The dead-letter queue. SQS requires it to be in the same account and region.
    target: String,
}

impl QueueState {
    fn redrive(&self) -> Option<Redrive> {
        let policy: Value = serde_json::from_str(self.attributes.get(&Attribute::RedrivePolicy)?).ok()?;
        // The count is a number or a string, as the policy's author wrote it.
        let count = &policy["maxReceiveCount"];
        Some(Redrive {
            receives_max: count.as_u64().or_else(|| count.as_str()?.parse().ok())?,
            target: policy["deadLetterTargetArn"].as_str()?.rsplit(':').next()?.to_owned(),
        })
    }

    fn counts(&self) -> Result<MessageCounts, AwsFailure> {
        let count = |name: Attribute| {
            let count = self.attributes.get(&name).and_then(|count| count.parse().ok());
            count.ok_or_else(|| {
                AwsFailure::new(AwsFailureKind::Server, format!("the response has no number for {name}"))
            })
        };
        Ok(MessageCounts {
            ready: count(Attribute::ApproximateNumberOfMessages)?,
            delayed: count(Attribute::ApproximateNumberOfMessagesDelayed)?,
            hidden: count(Attribute::ApproximateNumberOfMessagesNotVisible)?,
        })
    }

    /// Returns whether the queue is encrypted with `AWS_MANAGED_KEY`. Only the alias and its ARN are recognized,
    /// because the key's id looks like that of any other key.
    fn has_aws_managed_key(&self) -> bool {
        self.attributes.get(&Attribute::KmsMasterKeyId).is_some_and(|key| key.ends_with(AWS_MANAGED_KEY))
    }

    fn policy(&self) -> Option<&str> {
        self.attributes.get(&Attribute::Policy).map(String::as_str).filter(|policy| !policy.is_empty())
    }
}

/// Turns the failure for a missing queue or topic into `None`.
fn if_exists<T>(result: Result<T, AwsFailure>) -> Result<Option<T>, AwsFailure> {
    match result {
        Err(failure) if failure.kind == AwsFailureKind::Missing => Ok(None),
        result => result.map(Some),
    }
}

impl Administration {
    /// Describes the topology. Does not connect.
    pub fn new(broker: AwsBroker) -> Self {
        Self { broker, client: Arc::default(), urls: HashMap::new() }
    }

    /// Deletes a queue with its messages, if it exists.
    pub async fn delete_queue(&self, name: &str) -> anyhow::Result<()> {
        let client = self.client().await;
        if let Some(url) = if_exists(client.queue_url(name).await)? {
            if_exists(client.send(|| client.sqs.delete_queue().queue_url(&url).send()).await)?;
        }
        Ok(())
    }

    async fn client(&self) -> &AwsClient {
        let open =
            || async { AwsClient { makes_lookups: true, ..AwsClient::new(&self.broker.connect).await } };
        self.client.get_or_init(open).await
    }

    /// Looks up one queue or topic, and returns the failure.
    async fn probe(&self) -> Option<AwsFailure> {
        let client = self.client().await;
        let name = self.broker.route_keys().first().copied().unwrap_or("consign");
        match self.broker.connect.service {
            Service::Sqs => client.queue_url(name).await.err(),
            Service::Sns => client.subscriptions(name, |_| true).await.err(),
        }
    }

    fn arn(&self, service: Service, name: &str) -> String {
        self.broker.connect.arn(service, name)
    }

    async fn read_queue(&self, name: &str) -> Result<QueueState, AwsFailure> {
        let client = self.client().await;
        let url = match self.urls.get(name) {
            Some(url) => url.clone(),
            None => client.queue_url(name).await?,
        };
        let read = client.sqs.get_queue_attributes().queue_url(&url).attribute_names(Attribute::All);
        let attributes = client.send(|| read.clone().send()).await?.attributes.unwrap_or_default();
        Ok(QueueState { url, attributes })
    }

    /// Returns the queue's configured topics that lack the permission to send to it.
    fn topics_without_access<'a>(&self, queue: &'a Queue, state: &QueueState) -> Vec<&'a String> {
        let is_admitted = |topic: &str| {
            let send = policy::Delivery {
                account: &self.broker.connect.account,
                topic_arn: &self.arn(Service::Sns, topic),
                queue_arn: &self.arn(Service::Sqs, &queue.name),
            };
            state.policy().is_some_and(|policy| send.is_allowed_by(policy))
        };
        queue.topics.iter().filter(|topic| !is_admitted(topic)).collect()
    }

    async fn check_queue(&self, queue: &Queue, subject: &str) -> Result<Vec<Finding>, AwsFailure> {
        let Some(state) = if_exists(self.read_queue(&queue.name).await)? else {
            return Ok(vec![Finding::error("queue-missing", subject, "the queue does not exist", APPLY)]);
        };

        let retention =
            state.attributes.get(&Attribute::MessageRetentionPeriod).and_then(|it| it.parse::<u64>().ok());
        let text = retention.map_or_else(
            || "exists".to_owned(),
            |seconds| format!("exists, and keeps unread messages for {}", counted(seconds / 3600, "hour")),
        );
        let mut findings = vec![Finding::fine("queue-as-configured", subject, text)];

        for topic in self.topics_without_access(queue, &state) {
            findings.push(Finding::warning(
                "queue-policy-missing",
                subject,
                format!(
                    "its access policy does not let topic {topic:?} send to it, and SNS drops what it may not deliver"
                ),
                APPLY,
            ));
        }

        if let Some(Redrive { receives_max, target }) = state.redrive()
            && receives_max < RECEIVES_ADVISED_MIN
        {
            findings.push(Finding::warning(
                "queue-redrive-low",
                subject,
                format!(
                    "its redrive policy moves a message to queue {target:?} after {}, and each stop or pause of a \
                     consumer counts as a receive of the healthy messages that it holds",
                    counted(receives_max, "receive")
                ),
                "raise maxReceiveCount to 100, or remove the redrive policy: consign keeps its own dead letters",
            ));
        }

        if !queue.topics.is_empty() && state.has_aws_managed_key() {
            // Only a warning, because aws/aws-cdk#26719 reports such a setup that works.
            findings.push(Finding::warning(
                "queue-key-unusable",
                subject,
                format!("it is encrypted with {AWS_MANAGED_KEY}, which SNS may not use, so SNS drops its messages"),
                "use SQS-managed encryption (SSE-SQS), or a KMS key whose policy allows kms:GenerateDataKey and \
                 kms:Decrypt for sns.amazonaws.com",
            ));
        }
        Ok(findings)
    }

    async fn check_topic(&self, topic: &str, subject: &str) -> Result<Vec<Finding>, AwsFailure> {
        let client = self.client().await;
        let Some(subscriptions) = if_exists(client.subscriptions(topic, |_| false).await)? else {
            return Ok(vec![Finding::error("topic-missing", subject, "the topic does not exist", APPLY)]);
        };

        let unsubscribed = self.broker.unsubscribed_queues(topic, &subscriptions);
        let missing = |text: String, fix: &str| Finding::error("subscription-missing", subject, text, fix);
        let mut findings: Vec<_> = unsubscribed
            .into_iter()
            .map(|queue| missing(format!("queue {:?} is not subscribed", queue.name), APPLY))
            .collect();
        if !findings.is_empty() {
            return Ok(findings);
        }
        if subscriptions.is_empty() {
            let text = "the topic has no confirmed subscription, so the relay holds back its events".into();
            return Ok(vec![missing(text, &format!("add a queue with topics = [{topic:?}], and {APPLY}"))]);
        }

        findings.push(Finding::fine(
            "topic-subscribed",
            subject,
            format!(
                "has {}; SNS also confirms a message that a filter, a denying policy or a KMS key keeps from a queue, \
                 and only `consign reconcile` finds such a loss",
                counted(subscriptions.len(), "subscription")
            ),
        ));

        // One subscription without a filter receives every event, so warn only if there is none.
        for arn in subscriptions.iter().filter_map(Subscription::subscription_arn) {
            let read = client.sns.get_subscription_attributes().subscription_arn(arn);
            let attributes = client.send(|| read.clone().send()).await?.attributes.unwrap_or_default();
            if attributes.get("FilterPolicy").is_none_or(|policy| matches!(policy.trim(), "" | "{}")) {
                return Ok(findings);
            }
        }
        findings.push(Finding::warning(
            "subscriptions-filtered",
            subject,
            "every subscription has a filter policy, so an event that matches none becomes SENT and is dropped",
            format!("add a queue with topics = [{topic:?}] and {APPLY}, unless the filters cover all events"),
        ));
        Ok(findings)
    }

    /// Creates the queue if it is missing, and allows its topics to send to it. Returns the number of changes.
    async fn apply_queue(&self, queue: &Queue) -> anyhow::Result<usize> {
        let existing = if_exists(self.read_queue(&queue.name).await)?;
        let created = usize::from(existing.is_none());
        let state = match existing {
            Some(state) => state,
            None => self.create_queue(&queue.name).await?,
        };
        let topics = self.topics_without_access(queue, &state);
        let topics: Vec<_> = topics.into_iter().map(|topic| self.arn(Service::Sns, topic)).collect();
        if topics.is_empty() {
            return Ok(created);
        }
        let policy = policy::extend(state.policy(), &self.arn(Service::Sqs, &queue.name), &topics)?;
        let client = self.client().await;
        let set =
            client.sqs.set_queue_attributes().queue_url(state.url).attributes(Attribute::Policy, policy);
        client.send(|| set.clone().send()).await?;
        Ok(created + 1)
    }

    async fn create_queue(&self, name: &str) -> anyhow::Result<QueueState> {
        let client = self.client().await;
        let mut create = client.sqs.create_queue().queue_name(name);
        create = create.attributes(Attribute::MessageRetentionPeriod, RETENTION_SECONDS.to_string());
        if is_fifo(name) {
            create = create.attributes(Attribute::FifoQueue, "true");
        }
        let deadline = Instant::now() + RECREATE_WAIT;
        while let Err(failure) = client.send(|| create.clone().send()).await {
            if !failure.text.contains("QueueDeletedRecently") || Instant::now() >= deadline {
                return Err(failure.into());
            }
            tokio::time::sleep(RECREATE_INTERVAL).await;
        }
        if let Some(state) = if_exists(self.read_queue(name).await)? {
            return Ok(state);
        }
        tokio::time::sleep(NEW_QUEUE_DELAY).await;
        let account = &self.broker.connect.account;
        if_exists(self.read_queue(name).await)?.with_context(|| {
            format!("the queue was created, but not in account {account}: use that account's credentials")
        })
    }

    /// Creates the topic if it is missing, and subscribes its queues. Returns the number of changes.
    async fn apply_topic(&self, topic: &str) -> anyhow::Result<usize> {
        let client = self.client().await;
        let arn = self.arn(Service::Sns, topic);
        let existing = if_exists(client.subscriptions(topic, |_| false).await)?;
        let mut changes = usize::from(existing.is_none());
        if existing.is_none() {
            let fifo = is_fifo(topic).then(|| HashMap::from([("FifoTopic".into(), "true".into())]));
            let create = client.sns.create_topic().name(topic).set_attributes(fifo);
            let created = client.send(|| create.clone().send()).await?.topic_arn.unwrap_or_default();
            anyhow::ensure!(
                created == arn,
                "created {created} instead of {arn}: use that account's credentials"
            );
        }
        let subscriptions = existing.unwrap_or_default();
        for queue in self.broker.unsubscribed_queues(topic, &subscriptions) {
            let subscribe = (client.sns.subscribe().topic_arn(&arn).protocol("sqs"))
                .endpoint(self.arn(Service::Sqs, &queue.name))
                .attributes("RawMessageDelivery", "true");
            client.send(|| subscribe.clone().send()).await?;
            changes += 1;
        }
        Ok(changes)
    }
}

/// Makes one signed request, because AWS has no sessions. A process that gets no credentials counts as refused.
pub async fn try_login(broker: AwsBroker) -> anyhow::Result<LoginAnswer> {
    let administration = Administration::new(broker);
    match Box::pin(administration.probe()).await {
        Some(failure) if failure.kind == AwsFailureKind::Credentials => Ok(LoginAnswer::Refused),
        Some(failure) if failure.is_unavailable() => Err(failure.into()),
        Some(_) | None => Ok(LoginAnswer::Accepted),
    }
}

/// Adds the findings of one queue or topic. Returns false if the others cannot be checked either.
fn record(
    findings: &mut Vec<Finding>,
    name: &DestinationName,
    subject: &str,
    result: Result<Vec<Finding>, AwsFailure>,
) -> bool {
    match result {
        Ok(found) => findings.extend(found),
        Err(failure) if failure.kind == AwsFailureKind::Denied => findings.push(Finding::warning(
            "inspection-denied",
            subject,
            format!("cannot be checked: {failure}"),
            "allow the action in the IAM policy of this process; docs/guides/aws.md lists the actions",
        )),
        Err(failure) => {
            findings.push(Finding::error(
                "broker-unreachable",
                format!("destination {name}"),
                failure.text,
                format!("check the network, the credentials, and url in [destination.{name}]"),
            ));
            return false;
        }
    }
    true
}

impl BrokerAdmin for Administration {
    fn check_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async move {
            let mut findings = Vec::new();
            for queue in &self.broker.queues {
                let subject = format!("queue {:?}", queue.name);
                if !record(&mut findings, name, &subject, self.check_queue(queue, &subject).await) {
                    return Ok(findings);
                }
            }
            for topic in &self.broker.topics {
                let subject = format!("topic {topic:?}");
                if !record(&mut findings, name, &subject, self.check_topic(topic, &subject).await) {
                    break;
                }
            }
            Ok(findings)
        })
    }

    fn apply_topology<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async move {
            let AwsBroker { queues, topics, .. } = &self.broker;
            let mut changes = 0;
            // A queue's policy must exist before its subscription, or SNS drops the first messages.
            for queue in queues {
                changes += self
                    .apply_queue(queue)
                    .await
                    .with_context(|| format!("cannot set up queue {:?}", queue.name))?;
            }
            for topic in topics {
                changes += self
                    .apply_topic(topic)
                    .await
                    .with_context(|| format!("cannot set up topic {topic:?}"))?;
            }
            let [queues, topics, changes] =
                [(queues.len(), "queue"), (topics.len(), "topic"), (changes, "change")]
                    .map(|(count, noun)| counted(count, noun));
            Ok(Some(format!("{queues} and {topics}, {changes}")))
        })
    }

    fn probe_connection<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(
            async move { Ok(self.probe().await.filter(AwsFailure::is_outage).map(|failure| failure.text)) },
        )
    }
}

impl Inspector for Administration {
    fn create_counter(&self) -> Option<Box<dyn DepthCounter>> {
        Some(Box::new(self.clone()))
    }

    /// A queue that cannot be read has an `error` and no counts, so that `status` still shows the rest. The dead-letter
    /// queues of redrive policies follow the configured queues.
    fn describe_queues<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Value>> {
        Box::pin(async move {
            let mut queues: Vec<String> = self.broker.queues.iter().map(|queue| queue.name.clone()).collect();
            let mut rows = Vec::new();
            let mut outage: Option<AwsFailure> = None;
            // `queues` grows during the loop, and each pass adds one row.
            while let Some(queue) = queues.get(rows.len()).cloned() {
                // In an outage, each further request would wait for its own timeout.
                let state = match &outage {
                    Some(failure) => Err(failure.clone()),
                    None => self.read_queue(&queue).await,
                };

                let mut row = json!({
                    "destination": name.as_str(), "queue": queue, "ready": null, "delayed": null, "leased": null,
                });
                if let Some(Redrive { target, .. }) = state.as_ref().ok().and_then(QueueState::redrive) {
                    row["redrive_to"] = target.as_str().into();
                    if !queues.contains(&target) {
                        queues.push(target);
                    }
                }

                match state.and_then(|state| state.counts()) {
                    Ok(MessageCounts { ready, delayed, hidden }) => {
                        row["ready"] = ready.into();
                        row["delayed"] = delayed.into();
                        row["leased"] = hidden.into();
                    }
                    Err(failure) => {
                        row["error"] = failure.to_string().into();
                        outage = Some(failure).filter(AwsFailure::is_outage);
                    }
                }
                rows.push(row);
            }
            Ok(rows)
        })
    }

    /// SQS cannot be searched without receiving, which would hide messages and raise their receive count.
    fn find_event<'a>(&'a self, queue: &'a str, _: &'a str) -> Request<'a, Lookup> {
        Box::pin(async move {
            let Some(state) = if_exists(self.read_queue(queue).await)? else { return Ok(Lookup::Hidden) };
            let MessageCounts { ready, delayed, hidden } = state.counts()?;
            let messages = (ready + delayed + hidden).try_into().unwrap_or(u32::MAX);
            Ok(Lookup::Depth { messages, consumers: CONSUMERS_UNKNOWN })
        })
    }
}

impl DepthCounter for Administration {
    fn read_depth<'a>(&'a mut self, queue: &'a str) -> Request<'a, Option<Depth>> {
        Box::pin(async move {
            let Some(state) = if_exists(self.read_queue(queue).await)? else { return Ok(None) };
            let MessageCounts { ready, hidden, .. } = state.counts()?;
            self.urls.insert(queue.to_owned(), state.url);
            // A consumer that is stuck keeps its messages hidden, and a short queue would then look empty.
            Ok(Some(Depth::new(ready + hidden)))
        })
    }
}
