//! The Redis password never appears in `Debug` output or in the log.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use consign_core::filter::Hint;
use consign_filter::{FilterOptions, RedisFilter};
use consign_socket::password::Password;
use consign_testkit::waiting::wait_until;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tracing::subscriber::DefaultGuard;

use crate::operations::{hint, options, points, remember, works};
use crate::server::{PrivateServer, connect};

const PASSWORD: &str = "s3cret-one";

#[tokio::test]
#[ignore = "needs Redis"]
async fn wrong_password_is_unknown_and_shown_nowhere() {
    let server = PrivateServer::start();
    let mut connection = connect(&server.url()).await;
    let locked = redis::cmd("CONFIG").arg("SET").arg("requirepass").arg("right-one").to_owned();
    let () = locked.query_async(&mut connection).await.unwrap();

    assert_password_is_hidden(server.address(), "authentication failed").await;

    let right = format!("redis://:right-one@{}/", server.address());
    let filter = RedisFilter::new(options(&right)).unwrap();
    let operation = points("order-1", "1");
    remember(&filter, std::slice::from_ref(&operation)).await;
    assert_eq!(hint(&filter, &operation).await, Hint::Repeat);
}

/// Some servers and proxies echo the command in their error messages.
#[tokio::test]
async fn password_that_the_server_echoes_is_shown_nowhere() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let echo = format!("-NOPE you are not allowed to do this as 'AUTH app {PASSWORD}'\r\n");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut answer = "+OK\r\n";
            let mut request = [0; 1024];
            while stream.read(&mut request).await.is_ok_and(|bytes| bytes > 0) {
                let _ = stream.write_all(answer.as_bytes()).await;
                answer = &echo;
            }
        }
    });

    assert_password_is_hidden(address, "the error NOPE").await;
}

/// Requests hints until the circuit opens, then checks that the log has `reason` but not the password.
async fn assert_password_is_hidden(address: SocketAddr, reason: &str) {
    let (log, _scope) = Log::begin();
    let url = format!("redis://app:{PASSWORD}@{address}/");
    let settings = options(&url);
    let filter = RedisFilter::new(settings.clone()).unwrap();

    for _ in 0..4 {
        assert_eq!(hint(&filter, &points("order-1", "1")).await, Hint::Unknown);
    }

    assert_eq!((filter.totals().errors, filter.totals().skipped), (3, 1));
    let output = format!("{filter:?} {settings:?} {}", log.text());
    assert!(
        output.contains("circuit opened for the duplicate filter") && output.contains(reason),
        "{output}"
    );
    assert!(!output.contains(PASSWORD), "{output}");
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    /// Captures the log of this thread, which runs the whole test.
    fn begin() -> (Self, DefaultGuard) {
        let log = Self::default();
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_max_level(tracing::Level::TRACE)
            .with_writer(move || writer.clone())
            .finish();
        (log, tracing::subscriber::set_default(subscriber))
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap()).into_owned()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn a_new_connection_uses_the_password_that_the_file_has_then() {
    let server = PrivateServer::start();
    let locked = redis::cmd("CONFIG").arg("SET").arg("requirepass").arg("rotated").to_owned();
    let () = locked.query_async(&mut connect(&server.url()).await).await.unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    let password = Some(Password::from_file(file.path().into(), "initial"));
    let filter = RedisFilter::new(FilterOptions { password, ..options(&server.url()) }).unwrap();
    let operation = points("order-1", "1");
    assert_eq!(hint(&filter, &operation).await, Hint::Unknown);

    std::fs::write(file.path(), "rotated").unwrap();

    wait_until("the filter answers", async || works(&filter, &operation).await).await;
}
