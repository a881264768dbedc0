//! The unvalidated `[dashboard]` section.

/// The dashboard's default listen address.
pub const LISTEN: &str = "127.0.0.1:9185";

sections! {
    pub struct RawDashboard {
        pub listen: String = LISTEN.into(),
        pub url: Option<String>,
        pub token: Vec<RawToken>,
        pub proxy: Option<RawProxy>,
        pub readonly: bool,
        pub payloads: String = "operators".into(),
        pub redact: Vec<String>,
    }

    pub struct RawToken {
        pub name: Option<String>,
        pub file: Option<String>,
        pub role: Option<String>,
    }

    pub struct RawProxy {
        pub from: Vec<String>,
        pub user: String = "x-forwarded-user".into(),
        pub groups: String = "x-forwarded-groups".into(),
        pub operators: Vec<String>,
    }
}
