//! Fixtures for sending and reading queue messages, building configs from text, and running short commands.

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consign_amqp::{Connection, ConsumeOptions, FieldTable, FieldValue, Properties, Publication, Verdict};
use consign_testkit::waiting::poll;
use futures_util::StreamExt;
use serde_json::Value;
use sqlx::AssertSqlSafe;
use tokio::time::Instant;

use crate::harness::{self, Broker, World, connect, consign};

/// The usual deadline for a condition. It is long enough for an overloaded machine.
pub const SOON: Duration = Duration::from_secs(40);

/// A message that was read from a queue.
#[derive(Clone, Debug)]
pub struct Taken {
    pub id: String,
    pub kind: Option<String>,
    pub headers: FieldTable,
    pub body: Vec<u8>,
}

impl Taken {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(FieldValue::as_text)
    }
}

/// A test's own connection to RabbitMQ.
pub struct Post(Connection);

impl Post {
    pub async fn open(broker: Broker) -> Self {
        Self(connect(broker).await)
    }

    /// Publishes to one queue and waits for the confirm.
    pub async fn send(&self, queue: &str, id: &str, kind: &str, body: &str) {
        self.send_all(queue, kind, [(id.into(), body.into())]).await;
    }

    /// Publishes many messages to one queue, in order, and waits for all confirms.
    pub async fn send_all(
        &self,
        queue: &str,
        kind: &str,
        messages: impl IntoIterator<Item = (String, String)>,
    ) {
        const IN_FLIGHT: usize = 256;
        let publisher = self.0.open_publisher().await.unwrap();
        let confirms = futures_util::stream::iter(messages).map(|(id, body)| {
            let publication = Publication {
                exchange: String::new(),
                routing_key: queue.into(),
                properties: Properties {
                    message_id: Some(id),
                    kind: Some(kind.into()),
                    delivery_mode: Some(2),
                    ..Properties::default()
                },
                body: body.into(),
            };
            publisher.publish(publication, Instant::now() + SOON)
        });
        let mut confirms = confirms.buffered(IN_FLIGHT);
        while let Some(verdict) = confirms.next().await {
            assert!(matches!(verdict, Verdict::Acked { .. }), "{queue}: {verdict:?}");
        }
    }

    /// Returns the number of messages that are waiting in a queue.
    pub async fn ready(&self, queue: &str) -> u32 {
        self.0.open_channel().await.unwrap().queue_declare_passive(queue).await.unwrap().messages
    }

    /// Removes and returns the next message of a queue.
    pub async fn take(&self, queue: &str) -> Option<Taken> {
        let channel = self.0.open_channel().await.unwrap();
        let delivery = channel.get(queue).await.unwrap()?;
        let properties = delivery.properties.unwrap();
        let taken = Taken {
            id: properties.message_id.unwrap_or_default(),
            kind: properties.kind,
            headers: properties.headers,
            body: delivery.body.to_vec(),
        };
        delivery.handle.ack().unwrap();
        Some(taken)
    }

    /// Removes and returns all messages of a queue.
    pub async fn take_all(&self, queue: &str) -> Vec<Taken> {
        let mut all = Vec::new();
        while let Some(taken) = self.take(queue).await {
            all.push(taken);
        }
        all
    }

    pub async fn bind(&self, queue: &str, exchange: &str, key: &str) {
        let channel = self.0.open_channel().await.unwrap();
        channel.queue_bind(queue, exchange, key, &FieldTable::new()).await.unwrap();
    }

    pub async fn delete(&self, queues: &[String], exchanges: &[String]) {
        for queue in queues {
            let channel = self.0.open_channel().await.unwrap();
            channel.queue_delete(queue, false, false).await.unwrap();
        }
        for exchange in exchanges {
            let channel = self.0.open_channel().await.unwrap();
            channel.exchange_delete(exchange, false).await.unwrap();
        }
    }

    /// Waits for the first `count` messages of a stream and returns their ids.
    pub async fn stream_ids(&self, queue: &str, count: usize) -> Vec<String> {
        let mut options = ConsumeOptions::new(NonZeroU16::new(100).unwrap());
        options.arguments.insert("x-stream-offset", "first");
        let mut consumer = self.0.open_consumer(queue, options).await.unwrap();
        let mut ids = Vec::new();
        while ids.len() < count {
            let next = tokio::time::timeout(SOON, consumer.next()).await;
            let delivery = next.expect("timed out waiting for a stream message").unwrap();
            ids.push(delivery.properties.unwrap().message_id.unwrap());
            delivery.handle.ack().unwrap();
        }
        ids
    }
}

/// Returns the start of a config: the store, and short polling and retry intervals. The lease and the publish deadline
/// are long, because their expiry on a slow machine would publish duplicates and count extra attempts.
pub fn beginning(store: &str) -> String {
    format!(
        "[store]\nurl = \"{store}\"\n\n\
         [relay]\nlease_seconds = 60\npublish_deadline_seconds = 40\nmargin_seconds = 2\npoll_max_milliseconds = 50\n\
         sweep_seconds = 1\nsweep_delay_seconds = 1\n\n[retry]\nbase_seconds = 1\ncap_seconds = 1\n\n"
    )
}

/// Writes a config into the world's folder.
pub fn write(world: &World, file: &str, text: &str) -> PathBuf {
    let path = world.folder.path().join(file);
    std::fs::write(&path, text).unwrap();
    path
}

/// The exit code and output of a command.
pub struct Ended {
    /// The arguments, for failure messages.
    command: String,
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Ended {
    /// Asserts the exit code, and that standard output contains each of `parts`.
    #[track_caller]
    pub fn assert_stdout(&self, code: i32, parts: &[&str]) {
        self.assert_output(code, &self.stdout, parts);
    }

    /// Asserts the exit code, and that standard error contains each of `parts`.
    #[track_caller]
    pub fn assert_stderr(&self, code: i32, parts: &[&str]) {
        self.assert_output(code, &self.stderr, parts);
    }

    /// Like [`Ended::assert_stderr`], and also asserts that standard output is empty.
    #[track_caller]
    pub fn assert_rejected(&self, code: i32, parts: &[&str]) {
        self.assert_stderr(code, parts);
        assert_eq!(self.stdout, "", "consign {}", self.command);
    }

    #[track_caller]
    fn assert_output(&self, wanted: i32, text: &str, parts: &[&str]) {
        let Self { command, code, stdout, stderr } = self;
        assert_eq!(*code, wanted, "consign {command}:\n{stdout}{stderr}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is missing after consign {command}:\n{stdout}{stderr}");
        }
    }
}

/// Runs a short command and waits for it to exit.
pub fn call(arguments: &[&str]) -> Ended {
    let output = consign(arguments);
    Ended {
        command: arguments.join(" "),
        code: output.status.code().expect("the command was killed by a signal"),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Runs a short command with a config.
pub fn run(arguments: &[&str], config: &Path) -> Ended {
    call(&[arguments, &["--config", harness::text(config)]].concat())
}

/// Runs a short command that must succeed.
pub fn must(arguments: &[&str], config: &Path) {
    run(arguments, config).assert_stdout(0, &[]);
}

/// Runs `migrate` and `topology apply`.
pub fn set_up(config: &Path) {
    must(&["migrate"], config);
    must(&["topology", "apply"], config);
}

/// Runs a command with `--json`, asserts its exit code, and returns the parsed output.
pub fn document(arguments: &[&str], config: &Path, code: i32) -> Value {
    let ended = run(&[arguments, &["--json"]].concat(), config);
    ended.assert_stdout(code, &[]);
    crate::commands::json(&ended)
}

/// Returns the config of the consumer `points-award`, which adds an order's amount to the user's points. `keys` are extra
/// keys of the consumer. Keys appended to the result belong to its SQL statement.
pub fn points_consumer(queue: &str, keys: &str) -> String {
    format!(
        r#"
[[consumer]]
name = "points-award"
source = "main"
queue = "{queue}"
{keys}
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}
bind.amount = {{ pointer = "/amount", type = "integer" }}

[[consumer.statement]]
sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id"
"#
    )
}

/// The usual `keys` of [`points_consumer`].
pub const BY_ORDER: &str = "key = \"order:{order_id}:paid\"\ncompare = [\"user_id\", \"amount\"]";

/// Returns a config that routes every event to the queue `<name>-audit`. `extra` adds keys to the destination.
pub fn catch_all(world: &World, broker: &str, extra: &str) -> String {
    let name = &world.name;
    format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}\" }}\n{extra}\n\
         [[destination.main.queue]]\nname = \"{name}-audit\"\ntype = \"classic\"\nbindings = [\"#\"]\n\n\
         [[route]]\nevent_type = \"*\"\ndestination = \"main\"\n",
        beginning(&world.store_url())
    )
}

/// Writes [`catch_all`] for the world's broker, declares its exchange and queue, and returns its path.
pub fn prepare_relay(world: &World, extra: &str) -> PathBuf {
    let config = write(world, "relay.toml", &catch_all(world, &harness::url(world.broker), extra));
    must(&["topology", "apply"], &config);
    config
}

/// Empties the queue of [`catch_all`] and returns the message ids, sorted.
pub async fn published_ids(world: &World) -> Vec<String> {
    let taken = Post::open(world.broker).await.take_all(&format!("{}-audit", world.name)).await;
    let mut ids: Vec<String> = taken.into_iter().map(|taken| taken.id).collect();
    ids.sort();
    ids
}

/// Returns the text that a query selects, or an empty string for NULL.
pub async fn cell(world: &World, sql: &str) -> String {
    let cell: Option<String> =
        sqlx::query_scalar(AssertSqlSafe(sql.to_owned())).fetch_one(&world.pool).await.unwrap();
    cell.unwrap_or_default()
}

/// Returns `doctor`'s first error or warning with this code.
pub fn complaint(config: &Path, code: &str) -> Option<Value> {
    let ended = run(&["doctor", "--json"], config);
    let report: Value = serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{}", ended.stderr));
    let mut findings = report["findings"].as_array().unwrap().iter();
    findings.find(|finding| finding["code"] == code && finding["severity"] != "fine").cloned()
}

/// Waits until `status` shows a problem of a running process with this code, and returns its text.
pub async fn until_problem(config: &Path, code: &str) -> String {
    let find = async || {
        let status = document(&["status"], config, 0);
        let problem = status["problems"].as_array()?.iter().find(|problem| problem["code"] == code)?;
        Some(problem["error"].as_str()?.to_owned())
    };
    poll(2 * SOON, Duration::from_secs(1), find)
        .await
        .unwrap_or_else(|| panic!("status does not show {code}"))
}

/// Waits until `status` shows no problem of a running process.
pub async fn until_no_problem(config: &Path) {
    let is_clear = async || document(&["status"], config, 0)["problems"].as_array()?.is_empty().then_some(());
    poll(2 * SOON, Duration::from_secs(1), is_clear).await.expect("status still shows a problem");
}
