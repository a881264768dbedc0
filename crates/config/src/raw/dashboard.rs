//! The unvalidated `[dashboard]` section.

use serde::{Deserialize, Serialize};

/// The dashboard's default listen address.
pub const LISTEN: &str = "127.0.0.1:9185";

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawDashboard {
    pub listen: String,
    pub url: Option<String>,
    pub token: Vec<RawToken>,
    pub proxy: Option<RawProxy>,
    pub readonly: bool,
    pub payloads: String,
    pub redact: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawToken {
    pub name: Option<String>,
    pub file: Option<String>,
    pub role: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawProxy {
    pub from: Vec<String>,
    pub user: String,
    pub groups: String,
    pub operators: Vec<String>,
}

impl Default for RawDashboard {
    fn default() -> Self {
        Self {
            listen: LISTEN.into(),
            url: None,
            token: Vec::new(),
            proxy: None,
            readonly: false,
            payloads: "operators".into(),
            redact: Vec::new(),
        }
    }
}

impl Default for RawProxy {
    fn default() -> Self {
        Self {
            from: Vec::new(),
            user: "x-forwarded-user".into(),
            groups: "x-forwarded-groups".into(),
            operators: Vec::new(),
        }
    }
}
