//! The Kafka client for the operator's commands and the metrics. `inspect.rs` and `topology.rs` add most of its
//! operations.
//!
//! librdkafka's calls block, so `Admin::run` gives each operation an `AdminSession` on one of tokio's blocking
//! threads. A session has a deadline, and a librdkafka consumer that never subscribes. Failures are [`Finding`]s,
//! so that `doctor` can show them with their fix.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::finding::Finding;
use rdkafka::admin::{AdminClient, AdminOptions};
use rdkafka::client::{DefaultClientContext, OAuthToken};
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::metadata::Metadata;
use rdkafka::{ClientConfig, ClientContext};
use tokio::runtime::Handle;

use super::connection::{PASSWORD_ADVICE, Sasl, read_token};
use super::{ConnectOptions, KafkaError};
use crate::admin::LoginAnswer;

const TIMEOUT: Duration = Duration::from_secs(15);
/// A request gives up once all brokers have been reported down this often. One report is not enough: a name
/// with several addresses may refuse the first connection and accept the next.
const DOWN_REPORTS_MAX: usize = 3;
const UNREACHABLE_FIX: &str =
    "start the cluster, or correct url: a TLS port needs kafkas://, and a SASL port needs a user";
const TLS_FILES_FIX: &str = "tls_ca_file, tls_client_cert_file and tls_client_key_file must be PEM files, and the key \
    must match the certificate and have no passphrase; convert PKCS#12 with `openssl pkcs12 -in FILE -nodes`, and \
    decrypt a key with `openssl pkey -in FILE`";
const CLIENT_CERTIFICATE_FIX: &str = "the broker wants a client certificate that it trusts: set \
    tls_client_cert_file and tls_client_key_file, or renew them";
/// A placeholder group for reading records, because librdkafka requires a group's name for that. The client
/// never uses the group, so it needs no permission for it.
pub(super) const NO_GROUP: &str = "consign.trace";

/// Inspects and changes a cluster. It never joins a consumer group, and only `Topology::apply` creates topics.
#[derive(Clone, Debug)]
pub struct Admin {
    connect: ConnectOptions,
    timeout: Duration,
    idle: Arc<IdleClients>,
}

/// The clients between requests, by group, so that polling for metrics opens no new connections.
#[derive(Debug, Default)]
struct IdleClients(Mutex<BTreeMap<String, BaseConsumer<ConnectionErrors>>>);

/// A client for the duration of one operation. Its methods block, and describe a failure as a finding.
pub(super) struct AdminSession {
    pub consumer: BaseConsumer<ConnectionErrors>,
    pub deadline: Instant,
    pub connect: ConnectOptions,
}

/// The client context that collects connection errors. They give the real cause when a request fails, because
/// the request itself reports only a transport failure.
#[derive(Debug)]
pub(super) struct ConnectionErrors {
    errors: Mutex<Vec<(Code, String)>>,
    /// False for `NO_GROUP`, whose authorization errors are ignored.
    uses_group: bool,
}

impl ClientContext for ConnectionErrors {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, file: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        read_token(file)
    }

    /// Discards librdkafka's log, because the finding reports the same failures.
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}

    fn error(&self, error: rdkafka::error::KafkaError, reason: &str) {
        let code = match error.rdkafka_error_code() {
            // librdkafka has this code also if the connection fails during the handshake, before any password is sent
            // (`rd_kafka_broker_handle_SaslHandshake`). A broker's own refusal begins with "Broker:".
            Some(Code::Authentication) if reason.contains("handshake failed: Local: ") => {
                Code::BrokerTransportFailure
            }
            code => code.unwrap_or(Code::Fail),
        };
        if self.uses_group || code != Code::GroupAuthorizationFailed {
            lock(&self.errors).push((code, reason.to_owned()));
        }
    }
}

impl ConsumerContext for ConnectionErrors {}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for IdleClients {
    fn drop(&mut self) {
        // Dropping a client waits for its threads.
        if let Ok(runtime) = Handle::try_current() {
            let clients = std::mem::take(&mut *lock(&self.0));
            runtime.spawn_blocking(move || drop(clients));
        }
    }
}

impl From<Finding> for KafkaError {
    fn from(Finding { subject, text, fix, .. }: Finding) -> Self {
        Self::new(format!("{subject}: {text}; {fix}"))
    }
}

impl KafkaError {
    /// Returns whether an [`Admin`] got no answer, which waiting may fix, unlike a wrong password or certificate.
    pub fn is_unreachable(&self) -> bool {
        self.0.ends_with(UNREACHABLE_FIX)
    }
}

impl Admin {
    /// Checks the settings, without connecting. Each operation has 15 seconds.
    pub fn new(connect: ConnectOptions) -> Result<Self, KafkaError> {
        let checked = connect.client_config("consign").create_native_config();
        checked.map_err(|error| KafkaError::failed("configure the client", &error))?;
        Ok(Self { connect, timeout: TIMEOUT, idle: Arc::default() })
    }

    /// Sets the time that each operation may take.
    #[must_use]
    pub fn within(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Deletes a topic with all its records. A missing topic is not an error.
    pub async fn delete_topic(&self, name: &str) -> Result<(), KafkaError> {
        let name = name.to_owned();
        let deleted = self.run("", move |session| {
            let results =
                session.administer(async |client, options| client.delete_topics(&[&name], options).await);
            all_done("topic", results?, Code::UnknownTopicOrPartition)
        });
        Ok(deleted.await?)
    }

    /// Deletes the offsets of a group that has no members. A missing group is not an error.
    pub async fn delete_group(&self, name: &str) -> Result<(), KafkaError> {
        let name = name.to_owned();
        let deleted = self.run("", move |session| {
            let results =
                session.administer(async |client, options| client.delete_groups(&[&name], options).await);
            all_done("group", results?, Code::GroupIdNotFound)
        });
        Ok(deleted.await?)
    }

    /// Runs blocking requests with a client for `group`, or for no group if the name is empty. The client sees
    /// the records of open transactions, so that its offsets are those of Kafka's own tools.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        group: &str,
        work: impl FnOnce(&AdminSession) -> Result<T, Finding> + Send + 'static,
    ) -> Result<T, Finding> {
        let admin = self.clone();
        let group = group.to_owned();
        let task = tokio::task::spawn_blocking(move || {
            let idle = lock(&admin.idle.0).remove(&group);
            let consumer = idle
                .and_then(reuse)
                .map_or_else(|| client(&admin.connect, &group, "read_uncommitted"), Ok)?;
            let session =
                AdminSession { consumer, deadline: Instant::now() + admin.timeout, connect: admin.connect };
            // A new client gets its OAUTHBEARER token only when it is polled.
            while session.consumer.poll(Duration::ZERO).is_some() {}
            let answer = work(&session)?;
            lock(&admin.idle.0).insert(group, session.consumer);
            Ok(answer)
        });
        task.await.unwrap_or_else(|error| Err(unreachable_finding(&self.connect, error.to_string())))
    }
}

/// Requests the cluster's metadata, which needs a login but no permission.
pub async fn try_login(admin: Admin) -> anyhow::Result<LoginAnswer> {
    // A process cannot exit during a request, so a silent cluster must not get the usual timeout.
    let admin = admin.within(Duration::from_secs(5));
    let answer = admin.run("", |session| {
        let Err(finding) = session.metadata(None) else { return Ok(LoginAnswer::Accepted) };
        let is_refused =
            lock(&session.consumer.context().errors).iter().any(|(code, _)| *code == Code::Authentication);
        if is_refused { Ok(LoginAnswer::Refused) } else { Err(finding) }
    });
    Ok(answer.await.map_err(KafkaError::from)?)
}

/// Makes an idle client forget its errors, which are usually about connections that the brokers have closed.
///
/// Returns `None` if the client was denied a permission. librdkafka does not report the same denial again (`rkcg_last_err` in
/// `rdkafka_cgrp.c`), so only a new client can tell whether it still applies.
fn reuse(idle: BaseConsumer<ConnectionErrors>) -> Option<BaseConsumer<ConnectionErrors>> {
    while idle.poll(Duration::ZERO).is_some() {}
    let was_denied = lock(&idle.context().errors).drain(..).any(|(code, _)| is_denial(code));
    (!was_denied).then_some(idle)
}

/// Creates a client that can read a group's offsets. It never subscribes, so it is no member of the group.
pub(super) fn client(
    connect: &ConnectOptions,
    group: &str,
    isolation: &str,
) -> Result<BaseConsumer<ConnectionErrors>, Finding> {
    let mut config = quiet_config(connect);
    config
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("auto.offset.reset", "error")
        .set("isolation.level", isolation)
        // librdkafka reports at most once in this period that all brokers are down.
        .set("reconnect.backoff.max.ms", "500")
        .set("fetch.wait.max.ms", "20")
        .set("fetch.queue.backoff.ms", "20")
        .set("queued.max.messages.kbytes", "4096");
    if !group.is_empty() {
        config.set("group.id", group);
    }
    let created = config
        .create_with_context(ConnectionErrors { errors: Mutex::default(), uses_group: group != NO_GROUP });
    // Creating a client does not connect. It fails if OpenSSL cannot load a file.
    created.map_err(|error| Finding {
        fix: TLS_FILES_FIX.into(),
        ..unreachable_finding(connect, KafkaError::failed("create the client", &error).to_string())
    })
}

fn quiet_config(connect: &ConnectOptions) -> ClientConfig {
    let mut config = connect.client_config("consign");
    config.set_log_level(RDKafkaLogLevel::Emerg);
    config
}

impl AdminSession {
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Repeats a request until the deadline. The first tries are short, because librdkafka would wait out the
    /// whole timeout even after a wrong password.
    pub fn request<T>(&self, mut request: impl FnMut(Duration) -> KafkaResult<T>) -> Result<T, Finding> {
        const PAUSE: Duration = Duration::from_millis(20);
        let mut timeout = Duration::from_millis(250);
        loop {
            let error = match request(timeout.min(self.remaining())) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };

            // Polling runs the callback that collects the connection errors.
            while self.consumer.poll(PAUSE).is_some() && !self.remaining().is_zero() {}
            let failures = lock(&self.consumer.context().errors);
            let find = |wanted: &dyn Fn(Code) -> bool| failures.iter().rfind(|(code, _)| wanted(*code));

            // Give up at once on errors that a retry cannot fix: permissions, certificates and the login.
            let mut codes = failures.iter().map(|(code, _)| *code).chain(error.rdkafka_error_code());
            if let Some(code) = codes.find(|code| is_denial(*code)) {
                return Err(denial_finding(&cluster(&self.connect), code));
            }
            if let Some((_, reason)) = failures.iter().rfind(|(_, reason)| is_certificate_alert(reason)) {
                let fix = CLIENT_CERTIFICATE_FIX.into();
                return Err(Finding { fix, ..unreachable_finding(&self.connect, reason.clone()) });
            }
            if let Some((code, reason)) = find(&|code| matches!(code, Code::Authentication | Code::SSL)) {
                let fix = if *code == Code::SSL {
                    "set tls_ca_file to the authority of the brokers' certificates, use a host name that they \
                     contain, and use kafkas:// only for a TLS port"
                } else {
                    self.connect.sasl.as_ref().map_or(PASSWORD_ADVICE, Sasl::advice)
                };
                return Err(Finding {
                    fix: fix.into(),
                    ..unreachable_finding(&self.connect, reason.clone())
                });
            }

            // Otherwise retry with a longer timeout, unless the cluster is down or the time is up.
            let down_reports = failures.iter().filter(|(code, _)| *code == Code::AllBrokersDown).count();
            if down_reports >= DOWN_REPORTS_MAX || self.remaining().is_zero() {
                let cause = find(&|code| code != Code::AllBrokersDown).map(|(_, reason)| reason.clone());
                let sign =
                    if down_reports > 0 { "the server closed the connection" } else { "no answer in time" };
                return Err(unreachable_finding(
                    &self.connect,
                    cause.unwrap_or_else(|| format!("{sign} ({error})")),
                ));
            }
            timeout = (timeout * 2).min(self.remaining());
        }
    }

    /// Returns the brokers, and one topic or all topics.
    pub fn metadata(&self, topic: Option<&str>) -> Result<Metadata, Finding> {
        self.request(|timeout| self.consumer.fetch_metadata(topic, timeout))
    }

    /// Makes a request of the admin API, which needs a client of its own.
    pub fn administer<T>(
        &self,
        request: impl AsyncFnOnce(&AdminClient<DefaultClientContext>, &AdminOptions) -> KafkaResult<T>,
    ) -> Result<T, Finding> {
        // The admin client of rdkafka 0.40 never handles the event that asks for a token (`start_poll_thread`).
        if self.connect.uses_token() {
            let text = "with OAUTHBEARER, consign cannot create topics or read their settings";
            let fix = "use Kafka's own tools, or run this command with a config that has another login";
            return Err(Finding::error("broker-rights", cluster(&self.connect), text, fix));
        }
        let timeout = Some(self.remaining());
        let options = AdminOptions::new().request_timeout(timeout).operation_timeout(timeout);
        let client = quiet_config(&self.connect).create();
        let answer = client.and_then(|client| Handle::current().block_on(request(&client, &options)));
        answer.map_err(|error| {
            unreachable_finding(
                &self.connect,
                KafkaError::failed("administer the cluster", &error).to_string(),
            )
        })
    }
}

/// Returns the first error of an admin request, other than `harmless`.
pub(super) fn all_done(
    kind: &str,
    results: Vec<Result<String, (String, Code)>>,
    harmless: Code,
) -> Result<(), Finding> {
    let Some((name, code)) = results.into_iter().filter_map(Result::err).find(|(_, code)| *code != harmless)
    else {
        return Ok(());
    };
    let subject = format!("{kind} {name:?}");
    let fix = match code {
        code if is_denial(code) => return Err(denial_finding(&subject, code)),
        Code::InvalidReplicationFactor => "lower replicas to the number of brokers, or start more brokers",
        Code::NonEmptyGroup => "stop the group's consumers first",
        _ => "see the broker's log for the details",
    };
    Err(Finding::error(
        "broker-unreachable",
        subject,
        format!("the cluster refused the request: {code}"),
        fix,
    ))
}

/// Returns whether the broker has rejected the client's certificate, or its absence. In TLS 1.3 that happens after
/// the handshake, so librdkafka reports a transport failure, and only OpenSSL's text names the alert.
fn is_certificate_alert(reason: &str) -> bool {
    reason
        .split_once(" alert ")
        .is_some_and(|(_, alert)| alert.contains("certificate") || alert.contains("unknown ca"))
}

pub(super) const fn is_denial(code: Code) -> bool {
    matches!(
        code,
        Code::TopicAuthorizationFailed | Code::GroupAuthorizationFailed | Code::ClusterAuthorizationFailed
    )
}

pub(super) fn denial_finding(subject: &str, code: Code) -> Finding {
    let fix = "with kafka-acls.sh, allow this user Write on the topics that it publishes to, Read on the topics and \
               groups that it consumes, and Create on the topics that `consign topology apply` creates";
    Finding::error("broker-rights", subject, format!("the user lacks a permission: {code}"), fix)
}

pub(super) fn cluster(connect: &ConnectOptions) -> String {
    format!("Kafka at {}", connect.servers.join(","))
}

fn unreachable_finding(connect: &ConnectOptions, text: String) -> Finding {
    Finding::error("broker-unreachable", cluster(connect), text, UNREACHABLE_FIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_fails_during_the_handshake_is_no_refused_login() {
        let context = ConnectionErrors { errors: Mutex::default(), uses_group: false };

        for cause in ["Local: Timed out in queue", "Broker: Unsupported SASL mechanism"] {
            let reason = format!("SASL SCRAM-SHA-512 mechanism handshake failed: {cause}");
            context.error(rdkafka::error::KafkaError::Global(Code::Authentication), &reason);
        }

        let codes: Vec<Code> = lock(&context.errors).iter().map(|(code, _)| *code).collect();
        assert_eq!(codes, [Code::BrokerTransportFailure, Code::Authentication]);
    }
}
