//! Standard Webhooks 1.0 signatures, and a second signature for the headers, which that specification leaves out.

use std::str::FromStr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use ring::hmac;
use ring::signature::Ed25519KeyPair;

/// A webhook signing key: `whsec_…` for HMAC-SHA256, or `whsk_…` for Ed25519.
#[derive(Clone)]
pub struct SigningKey(Arc<KeyMaterial>);

enum KeyMaterial {
    Shared(hmac::Key),
    Private(Ed25519KeyPair),
}

impl FromStr for SigningKey {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (kind, encoded) = text.trim().split_once('_').unwrap_or_default();
        // `openssl rand -base64` and `base64` wrap long lines.
        let encoded = encoded.replace(['\r', '\n'], "");
        let bytes = STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).unwrap_or_default();
        let key = match (kind, bytes.len()) {
            ("whsec", 24..) => Some(KeyMaterial::Shared(hmac::Key::new(hmac::HMAC_SHA256, &bytes))),
            ("whsk", 32) => Ed25519KeyPair::from_seed_unchecked(&bytes).ok().map(KeyMaterial::Private),
            ("whsk", 64) => Ed25519KeyPair::from_seed_and_public_key(&bytes[..32], &bytes[32..])
                .ok()
                .map(KeyMaterial::Private),
            _ => None,
        };
        key.map(|key| Self(key.into())).ok_or(
            "has no signing key: use whsec_ followed by 24 or more random bytes in base64, or whsk_ \
             followed by an Ed25519 key",
        )
    }
}

/// Returns the `webhook-signature` header. It has one signature per key, so receivers can rotate keys.
pub(super) fn sign(keys: &[SigningKey], id: &str, seconds: u64, body: &[u8]) -> String {
    sign_content(keys, &[format!("{id}.{seconds}.").as_bytes(), body].concat())
}

/// Returns the `consign-signature` header, which ties the event's type and headers to the request's id and time.
///
/// No header value has a line feed. So the parts cannot shift, and the content is never that of a `webhook-signature`.
pub(super) fn sign_headers(
    keys: &[SigningKey],
    id: &str,
    seconds: u64,
    [event_type, headers]: [&[u8]; 2],
) -> String {
    sign_content(
        keys,
        &[format!("consign\n{id}\n{seconds}\n").as_bytes(), event_type, b"\n", headers].concat(),
    )
}

fn sign_content(keys: &[SigningKey], content: &[u8]) -> String {
    let signatures = keys.iter().map(|key| match &*key.0 {
        KeyMaterial::Shared(key) => format!("v1,{}", STANDARD.encode(hmac::sign(key, content))),
        KeyMaterial::Private(key) => format!("v1a,{}", STANDARD.encode(key.sign(content))),
    });
    signatures.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_of_the_headers_is_that_of_the_client_packages() {
        let vectors = include_str!("../../../../clients/conformance/vectors.json");
        let vectors: serde_json::Value = serde_json::from_str(vectors).unwrap();
        let vector = &vectors["header_signature"];
        let text = |name: &str| vector[name].as_str().unwrap();

        let keys = [text("secret").parse().unwrap()];
        let covered = [text("type"), text("headers")].map(str::as_bytes);
        let seconds = vector["timestamp"].as_u64().unwrap();

        assert_eq!(sign_headers(&keys, text("id"), seconds, covered), text("signature"));
    }

    #[test]
    fn line_breaks_in_a_key_are_ignored_but_two_keys_are_not_joined() {
        let key = format!("whsec_{}", STANDARD.encode([7; 64]));
        let signature = |text: &str| text.parse().map(|key| sign(&[key], "id", 1, b"{}"));

        assert_eq!(
            signature(&format!("{}\r\n{}\n", &key[..70], &key[70..])).unwrap(),
            signature(&key).unwrap()
        );
        assert!(signature(&format!("{0}\n{0}", &key[..70])).is_err());
    }
}
