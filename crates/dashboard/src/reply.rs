//! HTTP responses with security headers.

use hyper::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, REFERRER_POLICY,
    RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};

use crate::access::{AuthRefusal, GUESSES};

/// Allows only the dashboard's own assets, and prevents scripts from turning text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
                      trusted-types 'none'";

pub struct HttpReply(pub Box<Response<String>>);

impl HttpReply {
    pub fn new(status: StatusCode, media_type: &str, body: impl Into<String>) -> Self {
        let mut response = Response::new(body.into());
        *response.status_mut() = status;
        Self(Box::new(response))
            .with_header(CONTENT_TYPE, &format!("{media_type}; charset=utf-8"))
            .with_header(CONTENT_SECURITY_POLICY, POLICY)
            .with_header(X_CONTENT_TYPE_OPTIONS, "nosniff")
            // With `no-referrer`, browsers would send `Origin: null` for our own forms (Fetch, "append a
            // request `Origin` header").
            .with_header(REFERRER_POLICY, "same-origin")
            .with_header(CACHE_CONTROL, "no-store")
    }

    pub fn text(status: StatusCode, line: &str) -> Self {
        Self::new(status, "text/plain", format!("{line}\n"))
    }

    /// Rejects an unauthenticated request. `body` explains what to do.
    pub fn refusal(refusal: AuthRefusal, media_type: &str, body: &str) -> Self {
        match refusal {
            AuthRefusal::Unknown => {
                Self::new(StatusCode::UNAUTHORIZED, media_type, body).with_header(WWW_AUTHENTICATE, "Bearer")
            }
            AuthRefusal::TooManyGuesses => Self::new(StatusCode::TOO_MANY_REQUESTS, media_type, body)
                .with_header(RETRY_AFTER, &GUESSES.1.as_secs().to_string()),
        }
    }

    pub fn see_other(link: &str) -> Self {
        Self::text(StatusCode::SEE_OTHER, link).with_header(LOCATION, link)
    }

    /// Adds a header, unless the value is invalid.
    pub fn with_header(mut self, name: HeaderName, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.0.headers_mut().insert(name, value);
        }
        self
    }
}
