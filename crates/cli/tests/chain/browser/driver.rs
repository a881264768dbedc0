//! Chromium, driven through WebDriver.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use consign_conformance::waiting::eventually;
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Duration, Instant, sleep};

use crate::harness::WAIT_LIMIT;
use crate::web::Client;

pub struct Browser {
    driver: Child,
    client: Client,
    session: String,
    _folder: TempDir,
}

impl Browser {
    /// Starts a browser that resolves only `consign.test`, a non-loopback name for this machine.
    pub async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("driver.log");
        let mut driver = Command::new("chromedriver");
        driver
            .arg("--port=0")
            .env("TMPDIR", folder.path())
            .stdout(File::create(&log).unwrap())
            .process_group(0);
        let driver =
            driver.spawn().expect("chromedriver is installed, as by `cargo xtask test --only browser`");
        let port = || {
            Some(
                std::fs::read_to_string(&log)
                    .ok()?
                    .split_once("successfully on port ")?
                    .1
                    .split_once('.')?
                    .0
                    .to_owned(),
            )
        };
        eventually(3 * WAIT_LIMIT, || async { port().is_some() }).await;
        let client = Client::at(&format!("127.0.0.1:{}", port().unwrap()));
        let mut browser = Self { driver, client, session: "/session".into(), _folder: folder };
        let mut arguments = vec![
            "--headless",
            "--disable-gpu",
            "--disable-quic",
            "--disable-background-networking",
            "--disable-component-update",
            "--no-proxy-server",
            "--hide-scrollbars",
            "--host-resolver-rules=MAP consign.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ];
        arguments.extend(geteuid().is_root().then_some("--no-sandbox"));
        let wishes =
            json!({ "goog:chromeOptions": { "args": arguments }, "goog:loggingPrefs": { "browser": "ALL" } });
        let begun = browser.call("", json!({ "capabilities": { "alwaysMatch": wishes } })).await;
        browser.session = format!("/session/{}", begun["sessionId"].as_str().unwrap());
        browser
    }

    /// Sends a WebDriver command and panics if it fails. Every command fails while a dialog is open.
    pub async fn call(&self, command: &str, body: Value) -> Value {
        self.attempt(command, body).await.unwrap_or_else(|error| panic!("{command}: {error}"))
    }

    async fn attempt(&self, command: &str, body: Value) -> Result<Value, Value> {
        let answer = self.client.post(&format!("{}{command}", self.session), &body.to_string()).await;
        let value = answer.body.parse::<Value>().unwrap()["value"].take();
        if answer.status() == 200 { Ok(value) } else { Err(value) }
    }

    pub async fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.call("/goog/cdp/execute", json!({ "cmd": command, "params": parameters })).await
    }

    pub async fn open(&self, url: &str) {
        self.call("/url", json!({ "url": url })).await;
    }

    /// Evaluates a JavaScript expression until its value is truthy, and returns the value.
    pub async fn until(&self, expression: &str) -> Value {
        const LOOK_EVERY: Duration = Duration::from_millis(200);
        let script = json!({ "script": format!("return document.readyState == 'complete' && ({expression})"), "args": [] });
        let end = Instant::now() + 4 * WAIT_LIMIT;
        loop {
            match self.attempt("/execute/sync", script.clone()).await {
                Ok(value) if value != false && !value.is_null() => return value,
                Err(error) if error["error"] == "unexpected alert open" => panic!("{error}"),
                other => assert!(Instant::now() < end, "{expression} gives {other:?}"),
            }
            sleep(LOOK_EVERY).await;
        }
    }

    pub async fn shows(&self, text: &str) {
        self.until(&format!("document.body.innerText.includes({})", json!(text))).await;
    }

    pub async fn click(&self, selector: &str) {
        let found = self.until(&format!("document.querySelector({})", json!(selector))).await;
        let element = found.as_object().unwrap().values().next().unwrap().as_str().unwrap();
        self.call(&format!("/element/{element}/click"), json!({})).await;
    }

    /// Presses a key for each character; a line break is Enter.
    pub async fn press(&self, keys: &str) {
        let keys = keys.replace('\n', "\u{E007}");
        let strokes: Value = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })))
            .collect();
        self.call("/actions", json!({ "actions": [{ "type": "key", "id": "keys", "actions": strokes }] }))
            .await;
    }

    pub async fn resize(&self, width: u32, height: u32) {
        let screen = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", screen).await;
    }

    pub async fn photograph(&self, name: &str) {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("screenshots");
        std::fs::create_dir_all(&folder).unwrap();
        let picture = self.devtools("Page.captureScreenshot", json!({})).await;
        let file = folder.join(name).with_extension("png");
        std::fs::write(&file, BASE64_STANDARD.decode(picture["data"].as_str().unwrap()).unwrap()).unwrap();
        eprintln!("screenshot: {}", file.display());
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.driver), Signal::KILL);
        let _ = self.driver.wait();
    }
}
