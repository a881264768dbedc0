//! Where a relay finds its AWS credentials, and what it advises when they do not suffice.
//! A local mock stands in for every service, and rejects every request.

use std::sync::{Arc, Mutex};

use consign_testkit::waiting::{PATIENCE, wait_until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::command::run_command;
use crate::harness::{Broker, Child, Deployment, path_text};

/// Records the bytes of all requests.
struct Mock {
    url: String,
    received: Arc<Mutex<String>>,
}

impl Mock {
    /// Answers with this error code.
    async fn start(code: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let received = Arc::<Mutex<String>>::default();
        let shared = Arc::clone(&received);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(reject(stream, code, Arc::clone(&shared)));
            }
        });
        Self { url, received }
    }

    async fn until_received(&self, text: &str) {
        wait_until(text, async || self.received.lock().unwrap().contains(text)).await;
    }
}

async fn reject(mut stream: TcpStream, code: &str, received: Arc<Mutex<String>>) -> std::io::Result<()> {
    let mut request = Vec::new();
    let is_complete = |text: &str| {
        let (head, body) = text.split_once("\r\n\r\n")?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "))?;
        Some(body.len() >= length.parse().ok()?)
    };
    while is_complete(&String::from_utf8_lossy(&request)) != Some(true) {
        if stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    received.lock().unwrap().push_str(&String::from_utf8_lossy(&request));
    let body = format!(r#"{{"__type": "{code}"}}"#);
    let head = format!("HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await
}

/// Starts a relay that has no keys in its variables, and whose only profile file is the deployment's `credentials`.
fn start_relay(deployment: &Deployment, mock: &Mock, variables: &[(&str, &str)]) -> Child {
    deployment.write_config(&format!(
        "store.url = '{}'\nroute = [{{ event_type = '*', destination = 'main', key = 'orders' }}]\n\
         [destination.main]\ntype = 'sqs'\nurl = 'sqs://us-east-1/123456789012?endpoint={}'\n\
         queue = [{{ name = 'orders' }}]",
        deployment.store_url(),
        mock.url
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    let file = deployment.folder.path().join("credentials");
    let file = path_text(&file);
    let isolated = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", file),
        ("AWS_ENDPOINT_URL", &mock.url),
    ];
    Child::start("relay", &deployment.config, &[&isolated, variables].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewritten_credentials_file_is_read_when_its_keys_have_expired() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let mock = Mock::start("ExpiredToken").await;
    let write_key = |id: &str| {
        deployment.write_file(
            "credentials",
            &format!("[default]\naws_access_key_id = {id}\naws_secret_access_key = x\n"),
        );
    };
    write_key("OLD");
    let _relay = start_relay(&deployment, &mock, &[]);
    mock.until_received("Credential=OLD/").await;

    write_key("NEW");

    mock.until_received("Credential=NEW/").await;
}

/// `aws/aws-msk-iam-sasl-signer-js#27`. IAM logins use the same provider as this relay.
#[tokio::test(flavor = "multi_thread")]
async fn a_web_identity_has_a_fixed_session_name_unless_a_variable_names_one() {
    for (named, expected) in [(None, "RoleSessionName=consign&"), (Some("pod-7"), "RoleSessionName=pod-7&")] {
        let deployment = Deployment::on_sqlite(Broker::Embedded);
        let mock = Mock::start("ExpiredToken").await;
        let token = deployment.write_file("token", "dummy");
        let mut variables = vec![
            ("AWS_WEB_IDENTITY_TOKEN_FILE", path_text(&token)),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/relay"),
            ("AWS_ENDPOINT_URL_STS", &mock.url),
        ];
        variables.extend(named.map(|name| ("AWS_ROLE_SESSION_NAME", name)));

        let _relay = start_relay(&deployment, &mock, &variables);

        mock.until_received(expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kms_denial_advises_the_keys_policy_and_no_binding() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let mock = Mock::start("KmsAccessDenied").await;
    deployment.write_file("credentials", "[default]\naws_access_key_id = x\naws_secret_access_key = x\n");
    let relay = start_relay(&deployment, &mock, &[]);

    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    relay.until_logged(PATIENCE, "message was unroutable").await;
    let log = relay.log();
    assert!(log.contains("kms:Decrypt in the key's policy") && !log.contains("add the binding"), "{log}");
}
