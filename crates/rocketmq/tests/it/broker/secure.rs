//! TLS connections to a real cluster.

use consign_rocketmq::admin::{Admin, AdminError, AdminOptions};
use consign_rocketmq::{CallError, Options, Producer, Readiness, TopicKind};
use tokio::time::timeout;

use super::{NAME_SERVERS, PATIENCE, connected, environment, message, options_from, soon, topic};

const TLS_URL: &str = "CONSIGN_TEST_ROCKETMQ_TLS_URL";
const TLS_CA: &str = "CONSIGN_TEST_ROCKETMQ_TLS_CA";

fn secure(ca_file: &str) -> Options {
    let mut options = options_from(TLS_URL);
    let tls = options.tls.as_mut().expect("the URL should use rocketmqs://");
    tls.ca_file = Some(ca_file.into());
    // The route has the proxy's IP address, but the certificate has its host name.
    tls.server_name = Some("localhost".to_owned());
    options
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn own_authority_is_trusted_and_another_one_is_not() {
    let topic = topic("tls", TopicKind::Normal).await;
    let right = Producer::start(&secure(&environment(TLS_CA)), [topic.clone()]).await.unwrap();
    let untrusted_ca = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/untrusted-ca.pem");
    let wrong = Producer::start(&secure(untrusted_ca), [topic.clone()]).await.unwrap();

    connected(right.readiness()).await;
    right.send(message(&topic, "1"), soon()).await.unwrap();
    let error = wrong.send(message(&topic, "2"), soon()).await.unwrap_err();

    assert!(matches!(&error, CallError::NotSent { reason } if reason.contains("tls failed")), "{error}");
    let mut readiness = wrong.readiness();
    let waited = readiness.wait_for(|readiness| matches!(readiness, Readiness::NotConnected(_)));
    drop(timeout(PATIENCE, waited).await.expect("readiness should report the failure").unwrap());
}

mod administration {
    use super::*;

    /// Without TLS, the access key, commands and messages would reach name servers and brokers in plain text.
    #[tokio::test]
    #[ignore = "needs RocketMQ"]
    async fn administration_is_encrypted_and_trusts_its_own_authority_alone() {
        let admin = |ca_file: &str| {
            let plain = AdminOptions::new(&environment(NAME_SERVERS)).unwrap();
            Admin::new(AdminOptions { tls: secure(ca_file).tls, deadline: PATIENCE, ..plain })
        };
        let right = admin(&environment(TLS_CA));
        let untrusted_ca = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/untrusted-ca.pem");

        let masters = right.masters().await.unwrap();
        let settings = right.settings(&masters[0].address).await.unwrap();
        let error = admin(untrusted_ca).masters().await.unwrap_err();

        assert_eq!(settings.text("brokerName"), Some(masters[0].name.as_str()));
        assert!(matches!(&error, AdminError::Insecure { .. }), "{error}");
    }
}
