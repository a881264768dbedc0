//! [`Visit`] is one page request, which every page and action receives. It gives the user and their permissions,
//! the parameters, the language and the theme. It also builds links, and opens the store.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Mutex;
use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig, Permission};
use consign_core::ports::StoreError;
use consign_operations::trace::Contents;
use consign_store::record::Audit;
use hyper::StatusCode;
use hyper::header::ACCEPT_LANGUAGE;
use hyper::http::request::Parts;
use maud::{Markup, html};
use percent_encoding::percent_decode_str;
use sha2::{Digest, Sha256};

use super::Site;
use crate::access::{AuthMethod, AuthRefusal, Visitor, find_cookies};
use crate::reply::HttpReply;
use crate::{Deployment, HOME, lock, store_of};

/// The name and allowed values of a preference, which a link sets and a cookie stores.
type Preference = (&'static str, &'static [&'static str]);

const LANGUAGE: Preference = ("language", &["en", "zh"]);
const THEME: Preference = ("theme", &["system", "light", "dark"]);
const PREFERENCE_LIFETIME: Duration = Duration::from_hours(365 * 24);

pub type PageResult = Result<HttpReply, PageError>;

/// Why a page or action failed.
#[derive(Debug)]
pub struct PageError {
    pub status: StatusCode,
    pub text: String,
}

pub struct Visit<'v> {
    pub site: &'v Site,
    pub config: &'v Config,
    pub(super) deployment: &'v Deployment,
    pub peer: IpAddr,
    pub visitor: Result<Visitor, AuthRefusal>,
    /// The first path segment. `subject` is the rest of the path.
    pub page: &'v str,
    pub subject: Option<String>,
    pub language: &'static str,
    pub theme: &'static str,
    pub(super) head: &'v Parts,
    /// The query parameters, followed by the form fields.
    fields: Vec<(String, String)>,
    /// The values that the page's script refreshes, by name.
    pub live: Mutex<BTreeMap<String, String>>,
}

impl<'v> Visit<'v> {
    pub fn new(site: &'v Site, deployment: &'v Deployment, peer: IpAddr, head: &'v Parts) -> Self {
        let path = site.path(&head.uri).trim_start_matches('/');
        let (page, rest) = path.split_once('/').unwrap_or((path, ""));
        let preferred = head
            .headers
            .get(ACCEPT_LANGUAGE)
            .and_then(|languages| languages.to_str().ok())
            .unwrap_or_default();
        let preferred =
            preferred.split(',').find_map(|tag| find_allowed_value(LANGUAGE, tag.trim().get(..2)?));

        let mut visit = Self {
            site,
            config: &deployment.config,
            deployment,
            peer,
            visitor: site.gate.identify_visitor(peer, &head.headers),
            page,
            subject: (!rest.is_empty()).then(|| percent_decode_str(rest).decode_utf8_lossy().into_owned()),
            language: preferred.unwrap_or("en"),
            theme: "system",
            head,
            fields: parse_query(head).into_owned().collect(),
            live: Mutex::default(),
        };
        visit.language = visit.read_preference(LANGUAGE).unwrap_or(visit.language);
        visit.theme = visit.read_preference(THEME).unwrap_or(visit.theme);
        visit
    }

    pub fn add_form(&mut self, form: &[u8]) {
        self.fields.extend(form_urlencoded::parse(form).into_owned());
    }

    /// Picks the text for the user's language. Both are required, so no translation can be missing.
    pub fn say<T>(&self, english: T, chinese: T) -> T {
        if self.language == "zh" { chinese } else { english }
    }

    /// Returns the values of a query parameter or form field. An empty value counts as absent.
    pub fn fields(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.fields
            .iter()
            .filter(move |(field, value)| field == name && !value.is_empty())
            .map(|(_, value)| value.as_str())
    }

    pub fn field(&self, name: &'static str) -> Option<&str> {
        self.fields(name).next()
    }

    /// Returns a digest of the user, the path and all fields.
    pub fn digest(&self) -> [u8; 32] {
        let user = self.visitor.as_ref().ok().map(|visitor| &visitor.name);
        Sha256::digest(serde_json::json!([user, self.page, self.subject, self.fields]).to_string()).into()
    }

    pub fn parse_subject<T: FromStr>(&self) -> Result<T, PageError> {
        self.subject.as_ref().and_then(|subject| subject.parse().ok()).ok_or_else(|| self.not_found())
    }

    /// Returns the outbox that the request names, or else the first one.
    pub fn outbox(&self) -> Result<&'v OutboxConfig, PageError> {
        let named = self.field("outbox");
        self.config
            .outboxes
            .iter()
            .find(|outbox| named.is_none_or(|name| name == outbox.name))
            .ok_or_else(|| self.not_found())
    }

    /// Builds a link. Stored text belongs in `fields`, where `..` and `/` have no special meaning.
    pub fn link(&self, path: &str, fields: &[(&str, &str)]) -> String {
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        // Browsers treat two leading slashes or backslashes as the start of another host.
        let path = path.trim_start_matches(|first: char| !first.is_ascii_alphabetic() && first != '?');
        format!("{}/{path}{}{query}", self.site.prefix(), if fields.is_empty() { "" } else { "?" })
    }

    /// Returns the link to the current page, optionally with a changed preference.
    pub fn link_to_self(&self, choice: Option<(&str, &str)>) -> String {
        let fields: Vec<_> =
            parse_query(self.head).filter(|(name, _)| name != LANGUAGE.0 && name != THEME.0).collect();
        let fields: Vec<_> = fields.iter().map(|(name, value)| (&**name, &**value)).chain(choice).collect();
        self.link(self.site.path(&self.head.uri), &fields)
    }

    fn read_preference(&self, choice: Preference) -> Option<&'static str> {
        let cookie = format!("consign_{}", choice.0);
        self.fields(choice.0)
            .chain(find_cookies(&self.head.headers, &cookie))
            .find_map(|word| find_allowed_value(choice, word))
    }

    pub fn cookie(&self, name: &str, value: &str, lasts: Duration) -> String {
        self.site.gate.format_cookie(&self.head.headers, name, value, lasts)
    }

    /// Returns the cookie that stores a preference set by this request.
    pub fn preference_cookie(&self) -> Option<String> {
        [LANGUAGE, THEME].into_iter().find_map(|choice| {
            let word = find_allowed_value(choice, self.field(choice.0)?)?;
            Some(self.cookie(&format!("consign_{}", choice.0), word, PREFERENCE_LIFETIME))
        })
    }

    /// Renders a value that `assets/script.js` refreshes. The script polls `/live`, which renders the overview and
    /// returns the values that this method has collected. So `name` must be unique, and the same in each rendering.
    pub fn live_value(&self, name: impl Into<String>, text: impl Into<String>) -> Markup {
        let name = name.into();
        let text = text.into();
        let shown = html! { span data-live=(name) { (text) } };
        lock(&self.live).insert(name, text);
        shown
    }

    pub fn is_authenticated_by(&self, method: AuthMethod) -> bool {
        self.visitor.as_ref().is_ok_and(|visitor| visitor.by == method)
    }

    fn has_permission(&self, permission: Permission) -> bool {
        self.visitor.as_ref().is_ok_and(|visitor| visitor.permission >= permission)
    }

    /// Returns whether the user may change data.
    pub fn may_act(&self) -> bool {
        self.has_permission(Permission::Operator) && !self.site.gate.settings.readonly
    }

    pub fn sees_payloads(&self) -> bool {
        self.site.gate.settings.payloads.is_some_and(|needed| self.has_permission(needed))
    }

    /// Returns whether to show the business values that markers and conflicts store for comparison. They are hidden
    /// if any field is redacted, since a column name does not reveal which field its value came from. Only the pages of
    /// conflicts look that up in the config.
    pub fn contents(&self) -> Contents {
        if self.sees_payloads() && self.site.gate.settings.redact.is_empty() {
            Contents::Shown
        } else {
            Contents::Hidden
        }
    }

    pub fn audit(&self) -> Audit {
        let actor = self.visitor.as_ref().map(|visitor| visitor.name.clone()).unwrap_or_default();
        Audit {
            actor,
            detail: self.field("note").map(str::trim).filter(|note| !note.is_empty()).map(str::to_owned),
        }
    }

    pub fn audit_with_note(&self) -> Result<Audit, PageError> {
        Some(self.audit()).filter(|audit| audit.detail.is_some()).ok_or_else(|| {
            self.failure(
                StatusCode::BAD_REQUEST,
                "Nothing was changed, because this action requires a note. Go back and enter the reason in \
                 the Note field.",
                "未执行任何操作：请返回并在备注中写明原因。",
            )
        })
    }

    /// Returns the store, or fails fast if the database of `outbox` or `[store]` is known to be down.
    pub async fn store(&self, outbox: Option<&OutboxConfig>) -> Result<&'v Store, PageError> {
        let dashboard = &self.site.dashboard;
        if lock(&dashboard.outages).contains_key(&outbox.map_or_else(|| HOME.to_owned(), store_of)) {
            return Err(self.failure(
                StatusCode::SERVICE_UNAVAILABLE,
                "This page needs the database, which is unavailable.",
                "此页面需要访问数据库。",
            ));
        }
        Ok(self.deployment.store().await?)
    }

    pub fn failure(&self, status: StatusCode, english: &str, chinese: &str) -> PageError {
        PageError { status, text: self.say(english, chinese).to_owned() }
    }

    pub fn not_found(&self) -> PageError {
        self.failure(StatusCode::NOT_FOUND, "There is no such page or record.", "没有这个页面或记录。")
    }
}

fn parse_query(head: &Parts) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
}

fn find_allowed_value((_, words): Preference, word: &str) -> Option<&'static str> {
    words.iter().copied().find(|known| *known == word)
}

impl<E: Into<anyhow::Error>> From<E> for PageError {
    /// Maps database failures, which may be temporary, to 503, and rejected requests to 422.
    fn from(error: E) -> Self {
        let error = error.into();
        let status = match error.downcast_ref::<StoreError>() {
            Some(StoreError::Data(_)) | None => StatusCode::UNPROCESSABLE_ENTITY,
            Some(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self { status, text: format!("{error:#}") }
    }
}
