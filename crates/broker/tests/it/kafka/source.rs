//! Offsets, rebalances, lost records, records of other producers, and changes to a topic under a consumer.

mod failures;

use std::ffi::OsStr;
use std::num::NonZeroU16;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consign_broker::kafka::{KafkaSource, OnLostRecords, SourceOptions};
use consign_core::delivery::{Message, OFFSET_HEADER, Receipt};
use consign_core::ports::Source;
use consign_testkit::process::output;
use consign_testkit::random::unique;
use rdkafka::admin::{AdminOptions, NewPartitions};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};

use super::fixture::{ADMIN, TestTopic, client, connect};
use crate::events::{PATIENCE, ack, eventually, header, next, retry};

/// A topic with a consumer group of its own.
struct Log {
    topic: TestTopic,
    group: String,
    observer: BaseConsumer,
}

impl Log {
    fn on(topic: TestTopic) -> Self {
        let group = unique("group");
        Self { topic, observer: client().set("group.id", &group).create().unwrap(), group }
    }

    /// Creates a topic with these values in each partition.
    async fn with(partitions: &[&[&str]]) -> Self {
        let log = Self::on(TestTopic::new(partitions.len().try_into().unwrap(), &[]).await);
        for (partition, values) in (0..).zip(partitions) {
            log.put(partition, values).await;
        }
        log
    }

    async fn put(&self, partition: i32, values: &[&str]) {
        let producer = client().create().unwrap();
        for value in values {
            send(&producer, self.record().partition(partition).payload(value.as_bytes())).await;
        }
    }

    fn record(&self) -> FutureRecord<'_, [u8], [u8]> {
        FutureRecord::to(&self.topic.name)
    }

    fn source(&self, change: impl FnOnce(&mut SourceOptions)) -> KafkaSource {
        let mut options = SourceOptions::new(connect(), &self.topic.name, &self.group);
        change(&mut options);
        KafkaSource::new(options).unwrap()
    }

    fn at(&self, partition: i32, offset: i64) -> TopicPartitionList {
        let mut list = TopicPartitionList::new();
        list.add_partition_offset(&self.topic.name, partition, Offset::Offset(offset)).unwrap();
        list
    }

    async fn committed(&self, partition: i32, offset: i64) {
        eventually(&format!("the commit of offset {offset} in partition {partition}"), || {
            let list = self.observer.committed_offsets(self.at(partition, 0), PATIENCE);
            std::future::ready(list.is_ok_and(|list| list.elements()[0].offset() == Offset::Offset(offset)))
        })
        .await;
    }
}

async fn send(producer: &FutureProducer, record: FutureRecord<'_, [u8], [u8]>) {
    producer.send(record, PATIENCE).await.unwrap();
}

async fn take(source: &mut KafkaSource) -> Message {
    let delivery = next(source).await;
    let message = delivery.message.clone();
    ack(delivery).await.unwrap();
    message
}

async fn expect(source: &mut KafkaSource, values: &[&str]) {
    for value in values {
        assert_eq!(take(source).await.body, value);
    }
}

fn lost_ranges(source: &KafkaSource) -> u64 {
    source.lost_ranges().unwrap().load(Ordering::Relaxed)
}

fn one_at_a_time(options: &mut SourceOptions) {
    options.prefetch = NonZeroU16::MIN;
}

/// <https://github.com/robinhood/faust/issues/682>
#[tokio::test]
#[ignore = "needs Kafka"]
async fn no_commit_passes_a_record_that_is_running_retried_or_dropped() {
    let log = Log::with(&[&["done", "slow", "fast"]]).await;
    let mut source = log.source(|_| {});
    let done = next(&mut source).await;
    let slow = next(&mut source).await;
    expect(&mut source, &["fast"]).await;
    ack(done).await.unwrap();
    log.committed(0, 1).await;

    retry(slow, Duration::from_millis(10)).await.unwrap();
    for _ in ["retried", "dropped"] {
        let again = next(&mut source).await.message;
        assert!(again.redelivered && again.body == "slow", "{again:?}");
    }
    source.close().await;

    let mut source = log.source(|_| {});
    expect(&mut source, &["slow", "fast"]).await;
    source.close().await;
    log.committed(0, 3).await;
}

/// <https://github.com/robinhood/faust/issues/401>
#[tokio::test]
#[ignore = "needs Kafka"]
async fn commits_pass_aborted_records_and_the_markers_of_transactions() {
    let log = Log::with(&[&[]]).await;
    let producer: FutureProducer = client().set("transactional.id", unique("producer")).create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    for value in ["first", "aborted", "last"] {
        producer.begin_transaction().unwrap();
        send(&producer, log.record().payload(value.as_bytes())).await;
        let end = if value == "aborted" { Producer::abort_transaction } else { Producer::commit_transaction };
        end(&producer, PATIENCE).unwrap();
    }

    let mut source = log.source(|_| {});

    expect(&mut source, &["first", "last"]).await;
    log.committed(0, 6).await;
}

/// <https://github.com/eclipse-hono/hono/issues/2921>
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_full_consumer_stays_in_its_group_beyond_the_poll_interval() {
    // This is also the poll interval. A stalled machine can end so short a session, hence the retries.
    const SESSION: Duration = Duration::from_secs(6);
    for _ in 0..4 {
        let log = Log::with(&[&["held", "behind"]]).await;
        let mut source = log.source(|options| (options.held_bytes, options.session_timeout) = (1, SESSION));
        let held = next(&mut source).await;

        let beyond = tokio::time::timeout(SESSION + Duration::from_secs(2), source.next()).await;
        if beyond.is_ok() || ack(held).await.is_err() {
            continue;
        }
        let behind = next(&mut source).await;
        if behind.message.body == "behind" && ack(behind).await.is_ok() {
            return log.committed(0, 2).await;
        }
    }
    panic!("the consumer exceeded its limit, or lost its partition, every time");
}

/// <https://github.com/akka/alpakka-kafka/issues/118>
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_receipt_of_a_moved_partition_commits_nothing() {
    let log = Log::with(&[&["a"], &["b"]]).await;
    let mut first = log.source(|_| {});
    let mut moved = next(&mut first).await;
    let mut kept = next(&mut first).await;

    let mut second = log.source(|_| {});
    let copy = next(&mut second).await;
    if copy.message.body != moved.message.body {
        std::mem::swap(&mut moved, &mut kept);
    }
    let [gone, own] = [&moved, &kept].map(|delivery| delivery.message.position().unwrap().partition);

    assert!(moved.receipt.is_stale() && !kept.receipt.is_stale());
    assert!(ack(moved).await.is_err());
    ack(kept).await.unwrap();
    log.committed(own, 1).await;
    log.committed(gone, 0).await;
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn deleted_records_stop_their_partition_unless_the_consumer_may_continue() {
    let log = Log::with(&[&["read", "lost", "lost too", "kept"], &[]]).await;
    let mut source = log.source(one_at_a_time);
    let read = next(&mut source).await;
    source.stop().await;
    ack(read).await.unwrap();
    log.committed(0, 1).await;
    source.close().await;
    ADMIN.delete_records(&log.at(0, 3), &AdminOptions::new()).await.unwrap();

    let mut stopping = log.source(|_| {});
    eventually("the report", || std::future::ready(lost_ranges(&stopping) == 1)).await;
    log.put(1, &["other partition"]).await;
    expect(&mut stopping, &["other partition"]).await;
    log.committed(1, 1).await;
    stopping.close().await;
    log.committed(0, 1).await;

    let mut continuing = log.source(|options| options.on_lost_records = OnLostRecords::Continue);
    expect(&mut continuing, &["kept"]).await;
    assert!(lost_ranges(&continuing) > 0);
    log.committed(0, 4).await;
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn deleted_records_are_reported_in_a_partition_that_was_empty_when_the_group_last_ran() {
    let log = Log::with(&[&["read"], &[]]).await;
    let mut source = log.source(|_| {});
    expect(&mut source, &["read"]).await;
    log.committed(1, 0).await;
    source.close().await;
    log.put(1, &["lost", "kept"]).await;
    ADMIN.delete_records(&log.at(1, 1), &AdminOptions::new()).await.unwrap();

    let source = log.source(|_| {});

    eventually("the report", || std::future::ready(lost_ranges(&source) == 1)).await;
}

/// MirrorMaker 2 translates a group's offsets, and copies their metadata with the old cluster's topic id.
#[tokio::test]
#[ignore = "needs Kafka"]
async fn mirrored_offsets_restart_a_partition_at_its_oldest_record() {
    let log = Log::with(&[&["deleted", "oldest", "next"]]).await;
    ADMIN.delete_records(&log.at(0, 1), &AdminOptions::new()).await.unwrap();
    let mirrored = log.at(0, 2);
    mirrored.elements()[0].set_metadata("consign-topic-id=b3RoZXItY2x1c3Rlci0wMQ");
    let commit = || std::future::ready(log.observer.commit(&mirrored, CommitMode::Sync).is_ok());
    eventually("the mirrored commit", commit).await;

    let mut source = log.source(|_| {});

    expect(&mut source, &["oldest", "next"]).await;
    log.committed(0, 3).await;
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_consumer_follows_its_topic_through_creation_growth_and_replacement() {
    let log = Log::on(TestTopic { name: unique("topic") });
    let name = log.topic.name.as_str();
    let admin = AdminOptions::new();
    let mut source = log.source(one_at_a_time);
    assert!(tokio::time::timeout(Duration::from_millis(500), source.next()).await.is_err());
    log.topic.create(1, &[]).await;
    log.put(0, &["created"]).await;
    expect(&mut source, &["created"]).await;
    log.committed(0, 1).await;

    ADMIN.create_partitions([&NewPartitions::new(name, 2)], &admin).await.unwrap();
    let ends_at = |partition, end| {
        let watermarks = log.observer.fetch_watermarks(name, partition, PATIENCE);
        std::future::ready(watermarks == Ok((0, end)))
    };
    eventually("the new partition", || ends_at(1, 0)).await;
    log.put(1, &["grown"]).await;
    let held = next(&mut source).await;
    assert_eq!((&held.message.body[..], lost_ranges(&source)), (&b"grown"[..], 0));

    // The new log is longer than the old position, so no offset is out of range.
    ADMIN.delete_topics(&[name], &admin).await.unwrap();
    log.topic.create(1, &[]).await;
    eventually("the new topic", || ends_at(0, 0)).await;
    log.put(0, &["new 0", "new 1", "new 2"]).await;
    // This fails if the consumer has already seen the topic missing.
    let _ = ack(held).await;
    expect(&mut source, &["new 0", "new 1", "new 2"]).await;
    assert_eq!(lost_ranges(&source), 1);
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn records_of_other_producers_are_all_delivered() {
    let log = Log::with(&[&["bare"]]).await;
    let headers = |pairs: &[(&str, Option<&[u8]>)]| {
        pairs.iter().fold(OwnedHeaders::new(), |all, &(key, value)| all.insert(Header { key, value }))
    };
    let debezium = headers(&[("id", Some(b"old")), ("id", Some(b"d-1")), ("eventType", Some(b"Paid"))]);
    let odd = headers(&[("ce_id", None), ("", Some(b"")), ("b", Some(b"\xff")), (OFFSET_HEADER, Some(b"9"))]);
    let producer = client().create().unwrap();
    send(&producer, log.record().key(b"42").headers(debezium)).await;
    send(&producer, log.record().key(b"\0\x07").payload(b"").headers(odd)).await;
    // rdkafka cannot write a header name that is not UTF-8.
    let servers = connect().servers.join(",");
    let value = tempfile::NamedTempFile::new().unwrap();
    let mut kcat = Command::new("kcat");
    std::fs::write(&value, "x").unwrap();
    kcat.args(["-P", "-m", "60", "-b", &servers, "-t", &log.topic.name, "-H"]);
    output(kcat.arg(OsStr::from_bytes(b"\xff=1")).args(["-H", "ce_id=k-1"]).arg(value.path())).unwrap();
    let codecs = ["gzip", "snappy", "lz4", "zstd"];
    let text = "compressible ".repeat(100);
    for codec in codecs {
        let producer = client().set("compression.type", codec).create().unwrap();
        send(&producer, log.record().payload(text.as_bytes())).await;
    }

    let mut source = log.source(|_| {});

    let bare = take(&mut source).await;
    assert!(bare.id.as_ref().unwrap().starts_with(&format!("{}:0:0:", log.topic.name)), "{bare:?}");
    assert_eq!((bare.key(), &bare.message_type), (None, &None));
    let null = take(&mut source).await;
    assert_eq!((null.id.as_deref(), null.message_type.as_deref()), (Some("d-1"), Some("Paid")));
    assert_eq!((null.key(), header(&null, "consign-null")), (Some("42"), Some("1")));
    let odd = take(&mut source).await;
    assert_eq!((odd.key(), odd.position().unwrap().offset), (Some("0x0007"), 2));
    assert_eq!(["b", "ce_id", "consign-null"].map(|name| header(&odd, name)), [Some("0xff"), None, None]);
    assert_eq!(take(&mut source).await.id.as_deref(), Some("k-1"));
    expect(&mut source, &codecs.map(|_| text.as_str())).await;
}
