//! IAM tokens, compared with those of AWS's Python libraries for a fixed time and key.
//!
//! The expected values come from `generate_db_auth_token` of botocore 1.45.8, and from
//! aws-msk-iam-sasl-signer-python 1.0.2.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use consign_broker::aws::login::{Credentials, Login};

use crate::fixture::Kind;

const SESSION_TOKENS: [(Option<&str>, &str); 2] =
    [(None, ""), (Some("to/ken+="), "&X-Amz-Security-Token=to%2Fken%2B%3D")];

fn sign(login: &Login, session_token: Option<&str>) -> String {
    let credentials =
        Credentials::new("AKIDEXAMPLE", "secret/example", session_token.map(Into::into), None, "test");
    login.sign(&credentials, UNIX_EPOCH + Duration::from_secs(1_767_323_045)).unwrap()
}

/// The order of a URL's parameters has no meaning.
fn split(url: &str) -> (&str, BTreeSet<&str>) {
    let (address, query) = url.split_once('?').unwrap();
    (address, query.split('&').collect())
}

fn rds() -> Login {
    let host = "shop.abc.eu-west-1.rds.amazonaws.com".into();
    Login::Rds { region: "eu-west-1".into(), host, port: 5432, user: "app user@x".into() }
}

#[test]
fn an_rds_token_equals_that_of_botocore() {
    let signatures = [
        "0ba160811f9bc7bae8e2c8722e85eb18a79f2e738f3730eb928f6f85eed20c28",
        "b31d3538584373a07d7789e77912b74e0e29c9a5135e3a998dd49e1137749a13",
    ];
    for ((session_token, parameter), signature) in SESSION_TOKENS.into_iter().zip(signatures) {
        let expected = format!(
            "shop.abc.eu-west-1.rds.amazonaws.com:5432/?Action=connect&DBUser=app%20user%40x\
             &X-Amz-Algorithm=AWS4-HMAC-SHA256\
             &X-Amz-Credential=AKIDEXAMPLE%2F20260102%2Feu-west-1%2Frds-db%2Faws4_request\
             &X-Amz-Date=20260102T030405Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host{parameter}\
             &X-Amz-Signature={signature}"
        );

        assert_eq!(split(&sign(&rds(), session_token)), split(&expected));
    }
}

#[test]
fn an_msk_token_equals_that_of_the_python_signer_except_for_the_user_agent() {
    let signatures = [
        "4e62c1e8279133bfca628c9629dfbe71d1bd2cf98c65ebc8c260112a489a5fd9",
        "29e654f5b4eb2cae07f6134f50091845e0b426457ed446ec1d09d9a0171a5157",
    ];
    for ((session_token, parameter), signature) in SESSION_TOKENS.into_iter().zip(signatures) {
        let expected = format!(
            "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect\
             &X-Amz-Algorithm=AWS4-HMAC-SHA256\
             &X-Amz-Credential=AKIDEXAMPLE%2F20260102%2Feu-west-1%2Fkafka-cluster%2Faws4_request\
             &X-Amz-Date=20260102T030405Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host{parameter}\
             &X-Amz-Signature={signature}&User-Agent=consign"
        );

        let token = sign(&Login::Msk { region: "eu-west-1".into() }, session_token);

        let url = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).unwrap()).unwrap();
        assert_eq!(split(&url), split(&expected));
    }
}

#[tokio::test]
#[ignore = "needs the dummy credentials of SQS"]
async fn each_login_gets_a_current_token_from_the_default_credentials() {
    // This checks the variables. Signing makes no request.
    Kind::Standard.endpoint();

    let first = rds().token().unwrap();

    assert!(first.contains("X-Amz-Credential=test%2F"), "{first}");
    crate::events::eventually("a later token", || async { rds().token().unwrap() != first }).await;
}
