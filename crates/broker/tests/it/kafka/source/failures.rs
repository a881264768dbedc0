//! A source that cannot read reports its client's error, and recovers without a restart.

use std::fs::File;
use std::future::ready;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use consign_broker::kafka::{ConnectOptions, KafkaSource};
use consign_core::ports::Source;
use consign_testkit::process::output;
use consign_testkit::servers::environment;
use rdkafka::consumer::{BaseConsumer, Consumer};

use super::{Log, expect};
use crate::events::eventually;
use crate::kafka::fixture::client;

async fn until_failure(source: &KafkaSource, cause: &str) {
    let failure = source.failure().unwrap();
    eventually(cause, || ready(failure.get().is_some_and(|error| error.contains(cause)))).await;
}

async fn until_recovered(source: &KafkaSource) {
    let failure = source.failure().unwrap();
    eventually("the end of the failure", || ready(failure.get().is_none())).await;
}

/// `MassTransit/MassTransit#4699`: the old service, with librdkafka's default assignors, is still in the group.
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_source_that_cannot_join_its_group_reports_that_until_it_can() {
    let log = Log::with(&[&["waiting"]]).await;
    let old: BaseConsumer =
        client().set("group.id", &log.group).set("enable.auto.commit", "false").create().unwrap();
    old.subscribe(&[&log.topic.name]).unwrap();
    eventually("the old service's assignment", || {
        old.poll(Duration::from_millis(50));
        ready(old.assignment().unwrap().count() == 1)
    })
    .await;

    let mut source = log.source(|_| {});

    until_failure(&source, "Inconsistent group protocol").await;
    drop(old);
    expect(&mut source, &["waiting"]).await;
    until_recovered(&source).await;
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_corrupted_record_is_neither_delivered_nor_skipped() {
    let log = Log::with(&[&["before", "amount 100", "after"]]).await;
    let data = PathBuf::from(environment("CONSIGN_TEST_KAFKA_DATA"));
    let segment = data.join(format!("{}-0/{:020}.log", log.topic.name, 0));
    let at = std::fs::read(&segment).unwrap().windows(10).position(|bytes| bytes == b"amount 100").unwrap();
    let file = File::options().write(true).open(segment).unwrap();
    file.write_all_at(b"amount 900", at as u64).unwrap();

    let mut source = log.source(|_| {});

    expect(&mut source, &["before"]).await;
    until_failure(&source, "at offset 1 ").await;
    log.committed(0, 1).await;
    file.write_all_at(b"amount 100", at as u64).unwrap();
    expect(&mut source, &["amount 100", "after"]).await;
    until_recovered(&source).await;
}

/// `confluentinc/confluent-kafka-go#692`.
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_source_with_an_expired_certificate_uses_the_renewed_one() {
    let log = Log::with(&[&["waiting"]]).await;
    let folder = tempfile::tempdir().unwrap();
    let authority = PathBuf::from(environment("CONSIGN_TEST_KAFKA_TLS_CA"));
    let certificate = folder.path().join("client.pem");
    // The server's key and signing request serve as the client's too.
    let issue = |days: &str| {
        let mut openssl = Command::new("openssl");
        openssl.args("x509 -req -in server.csr -CA ca.pem -CAkey ca.key -set_serial 7 -days".split(' '));
        output(openssl.args([days, "-out"]).arg(&certificate).current_dir(authority.parent().unwrap()))
            .unwrap();
    };
    issue("0");
    let has_expired = || {
        let mut openssl = Command::new("openssl");
        ready(output(openssl.args(["x509", "-checkend", "0", "-in"]).arg(&certificate)).is_err())
    };
    eventually("the end of the certificate", has_expired).await;
    let mut connect = ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_TLS_URL")).unwrap();
    let tls = connect.tls.as_mut().unwrap();
    tls.ca_file = Some(authority.clone());
    tls.client_cert = Some(certificate.clone());
    tls.client_key = Some(authority.with_file_name("server.key"));
    let mut source = log.source(|options| options.connect = connect);
    let early = tokio::time::timeout(Duration::from_secs(2), source.next()).await;
    assert!(early.is_err(), "the broker accepted the expired certificate");

    issue("1");

    expect(&mut source, &["waiting"]).await;
    until_recovered(&source).await;
}
