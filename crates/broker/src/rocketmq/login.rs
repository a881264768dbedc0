//! Tests a RocketMQ destination's credentials without sending a message, for the login check of a new relay. There
//! is one function for each way to publish: directly to the master brokers (*classic*), or through a proxy.

use consign_rocketmq::admin::Admin;
use consign_rocketmq::classic::link::accepts_login;
use consign_rocketmq::{CallError, Code, Options, Producer};
use tokio::time::Instant;

use super::Topic;
use crate::admin::LoginAnswer;

/// Asks the masters, because name servers check no credentials. One master that accepts them is enough.
pub async fn try_classic_login(admin: &Admin) -> anyhow::Result<LoginAnswer> {
    let mut answer = Err(anyhow::anyhow!("no master broker answers"));
    for master in admin.masters().await? {
        match accepts_login(admin, &master.address).await {
            Ok(true) => return Ok(LoginAnswer::Accepted),
            Ok(false) => answer = Ok(LoginAnswer::Refused),
            Err(_) => {}
        }
    }
    answer
}

/// Asks a proxy for the routes of the destination's topics. A proxy has one code for wrong credentials and for a
/// forbidden topic (`ResponseBuilder` in apache/rocketmq), so only the denial of all these topics is a refusal.
pub async fn try_proxy_login(options: &Options, topics: &[Topic]) -> anyhow::Result<LoginAnswer> {
    // Declare no topics. The proxy sends the checks of a topic's undecided transactions to any producer that
    // declares it, and this one would not answer them.
    let producer = Producer::start(options, []).await?;
    for topic in topics {
        // Allow one request timeout for each proxy address.
        let deadline = options.addresses.iter().fold(Instant::now(), |end, _| end + options.request_timeout);
        match Box::pin(producer.route(&topic.name, deadline)).await {
            Err(CallError::Answered { code, .. }) if code == Code::UNAUTHORIZED => {}
            Ok(_) | Err(CallError::Answered { .. }) => return Ok(LoginAnswer::Accepted),
            Err(error @ (CallError::NotSent { .. } | CallError::Unknown { .. })) => return Err(error.into()),
        }
    }
    Ok(if topics.is_empty() { LoginAnswer::Accepted } else { LoginAnswer::Refused })
}
