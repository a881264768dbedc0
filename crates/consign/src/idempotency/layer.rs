//! The tower layer that turns an HTTP request into a [`Call`].

use std::error::Error;
use std::task::{Context, Poll};

use bytes::Bytes;
use consign_core::idempotency::{Call, Fingerprint, Refusal};
use futures_util::future::BoxFuture;
use http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use http_body::Body;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use tower_layer::Layer;
use tower_service::Service;
use tracing::Instrument;

use super::respond::{internal_error, problem, refused};

/// Maximum size of a request body. The whole body is buffered to compute its fingerprint.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Reads the idempotency key and body of each request with an unsafe method (such as POST), and adds a
/// [`Call`] to its extensions. The handler runs in its own task, so a client disconnect cannot cancel it.
///
/// The request's fingerprint includes the path, so place this layer outside routers that strip a prefix.
#[derive(Clone, Debug)]
pub struct IdempotencyLayer<F> {
    caller: F,
    header: HeaderName,
    challenge: HeaderValue,
}

impl<F: Fn(&Parts) -> Option<String>> IdempotencyLayer<F> {
    /// Creates the layer. `caller` returns the authenticated client's id, or `None` to respond with 401.
    pub fn new(caller: F) -> Self {
        Self {
            caller,
            header: HeaderName::from_static("idempotency-key"),
            challenge: HeaderValue::from_static("Bearer realm=\"api\""),
        }
    }

    /// Reads the key from `header`, such as `webhook-id`, instead of `Idempotency-Key`.
    #[must_use]
    pub fn with_header(self, header: HeaderName) -> Self {
        Self { header, ..self }
    }

    /// Sets `WWW-Authenticate` of a 401 response, which must have one (RFC 9110, 15.5.2). The default is `Bearer realm="api"`.
    #[must_use]
    pub fn with_challenge(self, challenge: HeaderValue) -> Self {
        Self { challenge, ..self }
    }

    fn key(&self, head: &Parts) -> Result<String, Refusal> {
        let mut values = head.headers.get_all(&self.header).iter();
        let (Some(value), None) = (values.next(), values.next()) else {
            return Err(Refusal::Invalid(format!(
                "send exactly one {} header: use a new UUID for each operation, and the same UUID for its \
                 retries",
                self.header
            )));
        };
        let key = String::from_utf8_lossy(value.as_bytes());
        // The IETF Idempotency-Key draft requires quotes, but most clients omit them.
        match key.strip_prefix('"').and_then(|key| key.strip_suffix('"')) {
            Some(quoted) => unescape_string(quoted).ok_or_else(|| {
                Refusal::Invalid(
                    r#"the quoted key is malformed: inside the quotes, write " as \" and \ as \\"#.into(),
                )
            }),
            None => Ok(key.into_owned()),
        }
    }
}

/// The value of a structured-field string, given without its quotes; `None` if it is malformed (RFC 8941, 4.2.5).
fn unescape_string(quoted: &str) -> Option<String> {
    let mut key = String::new();
    let mut characters = quoted.chars();
    while let Some(character) = characters.next() {
        key.push(match character {
            '\\' => characters.next().filter(|escaped| matches!(escaped, '"' | '\\'))?,
            '"' => return None,
            plain => plain,
        });
    }
    Some(key)
}

impl<S, F: Clone> Layer<S> for IdempotencyLayer<F> {
    type Service = IdempotencyService<S, F>;

    fn layer(&self, inner: S) -> Self::Service {
        IdempotencyService { inner, layer: self.clone() }
    }
}

/// A service wrapped by [`IdempotencyLayer`].
#[derive(Clone, Debug)]
pub struct IdempotencyService<S, F> {
    inner: S,
    layer: IdempotencyLayer<F>,
}

impl<S, F, In, Out> Service<Request<In>> for IdempotencyService<S, F>
where
    S: Service<Request<In>, Response = Response<Out>, Future: Send, Error: Send> + Clone + Send + 'static,
    F: Fn(&Parts) -> Option<String>,
    In: Body<Data: Send, Error: Error + Send + Sync> + From<Bytes> + Send + 'static,
    Out: From<Bytes> + Send + 'static,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Out>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        if request.method().is_safe() {
            return Box::pin(self.inner.call(request));
        }

        // Call the instance that `poll_ready` reported as ready, not its clone.
        let spare = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, spare);

        let (mut head, body) = request.into_parts();
        let caller = (self.layer.caller)(&head);
        let key = self.layer.key(&head);
        let caller = caller.ok_or_else(|| self.layer.challenge.clone());
        let reading = Limited::new(body, BODY_BYTES_MAX).collect();
        let reading: BoxFuture<'static, _> = Box::pin(reading);

        Box::pin(async move {
            let caller = match caller {
                Ok(caller) => caller,
                Err(challenge) => {
                    let mut response = problem(
                        StatusCode::UNAUTHORIZED,
                        "the request is not authenticated: send credentials",
                    );
                    response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
                    return Ok(response);
                }
            };

            let body = match reading.await {
                Ok(body) => body.to_bytes(),
                Err(error) if error.is::<LengthLimitError>() => {
                    return Ok(problem(
                        StatusCode::PAYLOAD_TOO_LARGE,
                        "the request body exceeds 1 MiB: upload the content separately and send its digest",
                    ));
                }
                Err(_) => {
                    return Ok(problem(
                        StatusCode::BAD_REQUEST,
                        "the request body is incomplete: retry the request",
                    ));
                }
            };

            match key.and_then(|key| Call::new(caller, key, fingerprint(&head, &body))) {
                Ok(call) => head.extensions.insert(call),
                Err(refusal) => return Ok(refused(&refusal)),
            };
            let handling = tokio::spawn(inner.call(Request::from_parts(head, body.into())).in_current_span());
            handling.await.unwrap_or_else(|_| Ok(internal_error()))
        })
    }
}

fn fingerprint(head: &Parts, body: &[u8]) -> Fingerprint {
    let media = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    Fingerprint::of(
        head.method.as_str(),
        head.uri.path_and_query().map_or("/", |target| target.as_str()),
        media,
        body,
    )
}
