//! The config text of a temporary destination, for `consign bench` and `consign lab`.
//!
//! Each broker's module builds a [`Scratch`], and the parent module opens it through those brokers. The type has
//! its own file to avoid a cycle of imports.

use std::fmt::Write;

use serde::{Deserialize, Serialize};

use crate::connection::tls::TlsFiles;

/// A destination with one queue, or one topic and group, all called `name`. Contains secrets: never print it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Scratch {
    pub name: String,
    /// The URL, including its password.
    pub url: String,
    /// The other keys of the destination, as lines of TOML.
    keys: String,
}

impl Scratch {
    /// The environment variable from which [`Self::section`] reads the URL.
    pub const URL: &str = "CONSIGN_SCRATCH_URL";

    pub fn new(name: &str, url: String, tls: &TlsFiles, mut keys: String) -> Self {
        for (key, file) in
            [("ca", &tls.ca), ("client_cert", &tls.client_cert), ("client_key", &tls.client_key)]
        {
            if let Some(file) = file {
                let _ =
                    write!(keys, "\ntls_{key}_file = {}", toml::Value::String(file.display().to_string()));
            }
        }
        Self { name: name.into(), url, keys }
    }

    /// Returns the destination's section of a config file.
    pub fn section(&self) -> String {
        format!("[destination.{}]\nurl = \"${{{}}}\"\n{}\n", self.name, Self::URL, self.keys)
    }
}
