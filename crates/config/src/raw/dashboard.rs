//! The unvalidated `[dashboard]` section.

/// The dashboard's default listen address.
pub const LISTEN: &str = "127.0.0.1:9185";

sections! {
    pub struct RawDashboard {
        /// An IP address and port. Port 0 picks a free port and logs it.
        pub listen: String = LISTEN.into(),
        /// The public URL, such as `"https://ops.example.com/consign/"`. It determines the accepted host and
        /// origin, the prefix of all links, and whether cookies are `Secure`.
        pub url: Option<String>,
        /// [Access tokens](#token). Without tokens or a proxy, metrics need no token, and pages need the
        /// link that `consign dashboard` prints. Health checks need no token.
        pub token: Vec<RawToken>,
        /// An [authenticating proxy](#proxy).
        pub proxy: Option<RawProxy>,
        /// Disable all actions that change data.
        pub readonly: bool,
        /// Who can see payloads, headers and compared values: `"viewers"` (including operators),
        /// `"operators"` or `"nobody"`.
        pub payloads: String = "operators".into(),
        /// Names of JSON fields, at any depth, and of headers to mask for all users. Case-insensitive.
        pub redact: Vec<String>,
    }

    pub struct RawToken {
        /// Required. The user's name in the audit log.
        pub name: Option<String>,
        /// Required. A file with the secret, read once at startup. At least 16 characters:
        /// `openssl rand -hex 32 > metrics.token`.
        pub file: Option<String>,
        /// Required. A `"viewer"` can read metrics and pages. An `"operator"` can also run actions.
        pub role: Option<String>,
    }

    pub struct RawProxy {
        /// Required. The proxy's addresses or networks, such as `["10.0.0.7", "10.1.0.0/24"]`. These headers
        /// are ignored from any other address.
        pub from: Vec<String>,
        /// The header with the user's name.
        pub user: String = "x-forwarded-user".into(),
        /// The header with the user's groups, separated by commas.
        pub groups: String = "x-forwarded-groups".into(),
        /// The groups whose members are operators. All other users are viewers.
        pub operators: Vec<String>,
    }
}
