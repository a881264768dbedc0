//! The unvalidated sections for HTTP destinations.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::raw::word::Word;

sections! {
    pub struct Keys {
        /// Required. The endpoint. Its path and query can contain `{event_id}`, `{event_type}`,
        /// `{aggregate_id}`, `{business_key}` and `{key}`, the idempotency key.
        pub url: Option<String>,
        /// Required. How the provider treats a duplicate request: `"recognised"` (it deduplicates by
        /// idempotency key), `"harmful"` (it acts twice) or `"harmless"`.
        pub duplicates: Option<String>,
        /// Required with `"recognised"`: how long the provider guarantees to remember an idempotency key.
        pub key_hours: Option<f64>,
        /// The header for the idempotency key. Default: `Idempotency-Key`.
        pub key_header: Option<String>,
        /// Send the key in double quotes, as the IETF draft specifies.
        pub key_quoted: bool,
        /// The value of the `Authorization` header, such as `"Bearer ${PAY_KEY}"`.
        pub auth: Option<String>,
        /// A file with that value, instead of `auth`.
        pub auth_file: Option<String>,
        /// The header to use instead of `Authorization`, such as `X-API-Key`.
        pub auth_header: Option<String>,
        /// Additional headers for every request and lookup.
        pub headers: BTreeMap<String, String>,
        /// Files with Standard Webhooks signing keys, newest first: `whsec_…` (HMAC) or `whsk_…` (Ed25519).
        pub signing_files: Vec<String>,
        /// `"json"` (the default) sends the payload unchanged. `"cloudevents"` adds `ce-…` headers. `"form"`
        /// sends a flat JSON object as form fields, with numbers spelled as stored; a MySQL `JSON` column
        /// rewrites numbers, so store amounts as strings there.
        pub encode: Option<String>,
        /// The timeout for connection, request and response together. Default: `publish_deadline_seconds`.
        /// This plus `margin_seconds` must fit in the lease. `doctor` warns if it exceeds `drain_seconds`.
        pub deadline_seconds: Option<u64>,
        /// Maximum concurrent requests per process. Default: 8.
        pub concurrency: Option<u64>,
        /// How many bytes of a response body are stored, 0 to 65536. Default: 4096. With 0, errors do not
        /// quote the body either.
        pub answer_bytes: Option<u64>,
        /// Networks that the relay may reach although they are not public, or over plain `http://`, such as
        /// `"10.1.0.0/16"`.
        pub allow_networks: Vec<String>,
        /// How to use the [proxy](../guides/http-calls.md#proxies) of `HTTPS_PROXY` or `HTTP_PROXY`.
        /// `"checked"` (the default) first resolves the host and checks it against `allow_networks`.
        /// `"trusted"` leaves host names to the proxy. `"none"` ignores the variables.
        pub proxy: Option<String>,
        /// Certificate authorities to trust instead of the system's.
        pub tls_ca_file: Option<String>,
        /// The client certificate.
        pub tls_client_cert_file: Option<String>,
        /// The client's private key.
        pub tls_client_key_file: Option<String>,
        /// [Rules](#destinationnameanswer) that classify responses.
        pub answer: Vec<RawAnswer>,
        /// [How to query](#destinationnamelookup) whether the provider executed a call.
        pub lookup: Option<RawLookup>,
    }

    pub struct RawAnswer {
        /// Required. The HTTP statuses to match, such as `[402]` or `["2xx"]`.
        pub status: Vec<Word>,
        /// A condition on the body: `{ pointer = "/status", is = ["succeeded"] }`, or
        /// `{ pointer = "", is = ["ok"] }` for plain text. A response that fails the condition of a
        /// `"confirmed"` rule and matches no other rule is `"unknown"`.
        pub when: Option<RawWhen>,
        /// Required. `"confirmed"`: mark the event SENT. `"rejected"`: mark it DEAD immediately. `"refused"`
        /// or `"unroutable"`: the call was certainly not executed. `"unknown"`: it may have been executed.
        pub outcome: Option<String>,
        /// The type of the follow-up event that reports the result. Its route must not lead back to this
        /// destination.
        pub event: Option<String>,
        /// A JSON pointer to the provider's id for the operation, such as a refund id.
        pub reference: Option<String>,
    }

    pub struct RawWhen {
        /// Required. A JSON pointer into the response body, or `""` for a body of plain text.
        pub pointer: Option<String>,
        /// Required. The values that match.
        pub is: Vec<Value>,
    }

    pub struct RawLookup {
        /// Required. The URL to query. It needs one of the placeholders of the destination's `url`.
        pub url: Option<String>,
        /// Required. The response that shows that the call was executed:
        /// `{ status = [200], pointer = "/messages/0/sid", event = "SmsSent" }`. `pointer` locates the
        /// provider's id. `equals` is optional.
        pub found: Option<RawFound>,
        /// Required. The response that shows that it was not: `{ status = [404] }`, or
        /// `{ status = [200], equals = { "/messages" = [] } }`.
        pub absent: Option<RawAbsent>,
        /// Required. How long after the last request an `absent` response can be trusted: the provider's
        /// longest processing time plus the lag of its reads.
        pub settled_seconds: Option<u64>,
    }

    pub struct RawFound {
        /// Required. The HTTP statuses to match.
        pub status: Vec<Word>,
        /// JSON pointers into the response body, each with the value that it must have.
        pub equals: BTreeMap<String, Value>,
        /// A JSON pointer to the provider's id for the operation.
        pub pointer: Option<String>,
        /// The type of the follow-up event.
        pub event: Option<String>,
    }

    pub struct RawAbsent {
        /// Required. The HTTP statuses to match.
        pub status: Vec<Word>,
        /// JSON pointers into the response body, each with the value that it must have.
        pub equals: BTreeMap<String, Value>,
    }
}
