//! A minimal HTTP client for testing the dashboard without a browser.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use consign_dashboard::local_token;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Duration, Instant, sleep};

use crate::harness::{Child, WAIT_LIMIT};

/// The server address and the headers to send.
#[derive(Clone)]
pub struct Client {
    pub address: String,
    headers: Vec<(&'static str, String)>,
}

/// An HTTP request or response.
#[derive(Debug)]
pub struct Http {
    pub head: String,
    pub body: String,
}

impl Client {
    pub fn at(address: &str) -> Self {
        Self { address: address.into(), headers: vec![("host", address.into())] }
    }

    /// Returns a client for the program's dashboard. It is signed in, unless the config has tokens or a proxy.
    pub async fn of(program: &Child) -> Self {
        let token = local_token::read(&write_local_token(program.config())).unwrap();
        let client = Self::at(&program.dashboard_address().await);
        client.following(&local_token::sign_in_path(&token, Duration::from_hours(1))).await
    }

    /// Opens a printed sign-in link.
    pub async fn from_link(link: &str) -> Self {
        let (address, path) = link.strip_prefix("http://").unwrap().split_once('/').unwrap();
        Self::at(address).following(&format!("/{path}")).await
    }

    /// Requests `path`, and keeps the cookie of the response.
    async fn following(self, path: &str) -> Self {
        match self.get(path).await.header("set-cookie").split_once(';') {
            Some((cookie, _)) => self.with("cookie", cookie),
            None => self,
        }
    }

    pub fn with(&self, name: &'static str, value: &str) -> Self {
        let others = self.headers.iter().filter(|(other, _)| *other != name).cloned();
        Self { address: self.address.clone(), headers: others.chain([(name, value.into())]).collect() }
    }

    /// Adds the `origin` header that a browser sends from a dashboard page.
    pub fn on_a_page(&self) -> Self {
        self.with("origin", &format!("http://{}", self.address))
    }

    pub async fn get(&self, path: &str) -> Http {
        self.send("GET", path, "").await
    }

    pub async fn post(&self, path: &str, form: &str) -> Http {
        self.send("POST", path, form).await
    }

    pub async fn send(&self, method: &str, path: &str, body: &str) -> Http {
        let mut request = format!("{method} {path} HTTP/1.1\r\ncontent-length: {}\r\n", body.len());
        self.headers.iter().for_each(|(name, value)| write!(request, "{name}: {value}\r\n").unwrap());
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        stream.write_all(format!("{request}\r\n{body}").as_bytes()).await.unwrap();
        Http::read(&mut stream).await.expect("the connection closed without a response")
    }

    /// Polls a page until it contains `text`, and returns the page.
    pub async fn until(&self, path: &str, text: &str) -> String {
        const POLL_INTERVAL: Duration = Duration::from_millis(200);
        // The deadline is long because the dashboard's sampler pauses for 100 times as long as its last query took.
        let end = Instant::now() + 4 * WAIT_LIMIT;
        loop {
            let page = self.get(path).await.body;
            if page.contains(text) {
                return page;
            }
            assert!(Instant::now() < end, "{path} does not contain {text:?}: {page}");
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Gives the config a local token, unless it has one, and returns the token's file.
fn write_local_token(config: &Path) -> PathBuf {
    let folder = config.with_file_name(".consign");
    std::fs::create_dir_all(&folder).unwrap();
    let new = tempfile::NamedTempFile::new_in(&folder).unwrap();
    std::fs::write(&new, "5".repeat(64)).unwrap();

    let file = folder.join("dashboard.token");
    let _ = new.persist_noclobber(&file);
    file
}

impl Http {
    /// Reads one message, or returns `None` if the peer closes the connection first.
    pub async fn read(stream: &mut TcpStream) -> Option<Self> {
        let mut stream = BufReader::new(stream);
        let mut read = Self { head: String::new(), body: String::new() };
        while !read.head.ends_with("\r\n\r\n") {
            stream.read_line(&mut read.head).await.ok().filter(|bytes| *bytes > 0)?;
        }
        let mut body = vec![0; read.header("content-length").parse().unwrap_or(0)];
        stream.read_exact(&mut body).await.ok()?;
        Some(Self { body: String::from_utf8(body).unwrap(), ..read })
    }

    pub fn status(&self) -> u16 {
        self.head[9..12].parse().expect("the status line is invalid")
    }

    /// Returns a header's value, or an empty string if it is missing.
    pub fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(known, _)| known.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value.trim())
    }
}

/// Returns the quoted value that follows each occurrence of `before` in a page.
pub fn quoted(page: &str, before: &str) -> Vec<String> {
    page.split(before).skip(1).map(|rest| rest.split('"').nth(1).unwrap().replace("&amp;", "&")).collect()
}
