//! Waits for a process's state through its health checks and metrics, which keep their form when a log message
//! is reworded.

use std::path::Path;

use consign_testkit::waiting::{PATIENCE, QUICKLY, poll, wait_for, wait_until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::Child;

impl Child {
    /// Like [`Child::start`], and serves the endpoints that the methods of this module need.
    pub fn monitored(command: &str, config: &Path, environment: &[(&str, &str)]) -> Self {
        Self::start(
            command,
            config,
            &[environment, &[("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0")]].concat(),
        )
    }

    /// Returns the address of the endpoints. The system chooses the port, so only the log has it.
    pub async fn dashboard_address(&self) -> String {
        let find =
            async || Some(self.log().split_once("listening address=")?.1.split_once('\n')?.0.to_owned());
        wait_for("the address of the dashboard; use Child::monitored", find).await
    }

    /// Waits until the process has started its relays and consumers.
    pub async fn until_started(&self) {
        let has_started =
            async || self.get("/readyz").await.is_some_and(|body| !body.contains("process: starting"));
        wait_until("consign has started", has_started).await;
    }

    /// Waits until the process is shutting down, or has exited.
    pub async fn until_draining(&self) {
        let is_draining =
            async || self.get("/readyz").await.is_none_or(|body| body.contains("process: draining"));
        wait_until("consign is draining", is_draining).await;
    }

    /// Waits until the relay's only destination accepts events.
    pub async fn until_destination_available(&self) {
        self.until_metric("consign_destination_accepting", "", |accepting| accepting > 0).await;
    }

    pub async fn until_destination_unavailable(&self) {
        self.until_metric("consign_destination_accepting", "", |accepting| accepting == 0).await;
    }

    /// Waits until the relay has given an event back without counting an attempt.
    pub async fn until_event_released(&self) {
        self.until_metric("consign_settles_total", "result=\"released\"", |released| released > 0).await;
    }

    /// Waits until `count` deliveries have had this result, such as `duplicate`, and asserts that no more have.
    pub async fn until_deliveries(&self, result: &str, count: usize) {
        assert_eq!(self.until_deliveries_at_least(result, count).await, count, "{result} deliveries");
    }

    /// Returns the number of deliveries that have had this result so far.
    pub async fn deliveries(&self, result: &str) -> usize {
        self.until_deliveries_at_least(result, 0).await
    }

    pub async fn until_deliveries_at_least(&self, result: &str, count: usize) -> usize {
        self.until_metric("consign_deliveries_total", &format!("result=\"{result}\""), |sum| sum >= count)
            .await
    }

    /// Waits until the sum of a metric's series that have `label` meets the condition, and returns that sum.
    pub async fn until_metric(&self, name: &str, label: &str, condition: impl Fn(usize) -> bool) -> usize {
        let mut last = None;
        let found = poll(2 * PATIENCE, 10 * QUICKLY, async || {
            let page = self.get("/metrics").await?;
            let series = page.lines().filter(|line| line.starts_with(name) && line.contains(label));
            let values = series.map(|line| line.rsplit(' ').next().unwrap().parse::<usize>().unwrap());
            last = values.reduce(|sum, value| sum + value);
            last.filter(|&sum| condition(sum))
        });
        found.await.unwrap_or_else(|| panic!("timed out waiting for {name}{{{label}}}, which is {last:?}"))
    }

    /// Returns the body of the response, or `None` if the process does not answer.
    pub async fn get(&self, path: &str) -> Option<String> {
        let address = self.dashboard_address().await;
        let mut stream = TcpStream::connect(&address).await.ok()?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\nhost: {address}\r\n\r\n").as_bytes()).await.ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.ok()?;
        Some(response.split_once("\r\n\r\n")?.1.to_owned())
    }
}
