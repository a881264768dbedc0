//! `aws_iam_region`: logins to RDS and MSK with IAM tokens.

use super::server::Tls;
use crate::checker::Checker;
use crate::url::ConnectionUrl;

/// Makes every connection to `url`, the server of `section`, use a new token as its password.
pub fn log_in_to_rds(
    checker: &mut Checker<'_>,
    section: &str,
    url: &mut ConnectionUrl,
    tls: &Tls,
    region: String,
) {
    let key = format!("{section}.aws_iam_region");
    check_region(checker, &key, &region);
    if !matches!(tls, Tls::Verified(_)) {
        let text =
            "an IAM token needs verified TLS: set tls_ca_file in [store] to the certificate bundle of RDS";
        checker.reject(&key, text);
    }
    if url.password.is_some() || url.parameter("password").is_some() {
        checker.reject(&key, "an IAM login has no password: remove the password or this key");
    }
    if url.user.is_none() {
        let text = "an IAM login needs a database account: write user@ before the host";
        checker.reject(&format!("{section}.url"), text);
    }

    #[cfg(feature = "aws")]
    {
        let login = consign_broker::aws::login::Login::Rds {
            region,
            host: url.host.clone(),
            port: url.port.unwrap_or(if url.is_postgres() { 5432 } else { 3306 }),
            user: url.user.clone().unwrap_or_default(),
        };
        url.password = Some(crate::Secret::generated(move || login.token()));
    }
    #[cfg(not(feature = "aws"))]
    drop(region);
}

/// Sets the login of the Kafka destination at `section`.
#[cfg(feature = "kafka")]
pub fn log_in_to_msk(
    checker: &mut Checker<'_>,
    section: &str,
    connect: &mut consign_broker::kafka::ConnectOptions,
    region: &str,
) {
    let key = format!("{section}.aws_iam_region");
    check_region(checker, &key, region);
    if connect.tls.is_none() {
        checker.reject(&key, "an IAM token needs TLS: write kafkas:// in url");
    }
    if connect.sasl.is_some() {
        checker.reject(&key, "the destination has another login: remove that login or this key");
    }
    #[cfg(feature = "aws")]
    {
        connect.sasl = Some(consign_broker::kafka::Sasl::with_aws_iam(region));
    }
}

#[cfg(feature = "aws")]
fn check_region(checker: &mut Checker<'_>, key: &str, region: &str) {
    checker.valid(key, consign_broker::aws::check_region(region));
}

#[cfg(not(feature = "aws"))]
fn check_region(checker: &mut Checker<'_>, key: &str, _: &str) {
    checker.reject(key, crate::broker::explain_missing_feature("IAM logins", "aws"));
}
