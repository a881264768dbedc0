//! Starts the emulators of Amazon SQS and SNS. Both keep their messages in memory only.

use std::process::Command;

use anyhow::Result;

use super::catalog::Service;
use super::program::Program;
use super::site::Site;
use super::{maven, python};

/// Dummy credentials for the emulators' clients. They also keep an AWS SDK from using a developer's real
/// credentials, and from asking the instance metadata service.
pub const CLIENT_VARIABLES: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test"), ("AWS_EC2_METADATA_DISABLED", "true")];

/// moto's default account. ElasticMQ is given the same one.
const ACCOUNT: &str = "123456789012";

pub fn elasticmq(site: &Site, program: &Program) -> Result<Command> {
    let port = Service::Sqs.port(site.port_base);
    let logging = site.data(Service::Sqs).join("logback.xml");
    std::fs::write(&logging, LOGGING)?;
    let mut command = site.command(maven::java()?, Service::Sqs);
    // `bench relay` leaves over 500,000 messages in its queue until it ends, and each takes about 1.6 kB.
    command.args(["-Xmx2g", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
    command.args(if site.flushes { &[] } else { maven::BRIEF_OPTIONS });
    command.args([
        format!("-Dlogback.configurationFile={}", logging.display()),
        format!("-Daws.accountId={ACCOUNT}"),
        format!("-Dnode-address.port={port}"),
        format!("-Drest-sqs.bind-port={port}"),
    ]);
    command.args(["-Dnode-address.host=127.0.0.1", "-Drest-sqs.bind-hostname=127.0.0.1"]);
    command.args(["-Drest-stats.enabled=false", "org.elasticmq.server.Main"]);
    command.env("CLASSPATH", maven::class_path(&program.folder)?);
    Ok(command)
}

/// By default, ElasticMQ logs every message.
const LOGGING: &str = r#"<configuration>
<appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%d %p %m%n</pattern></encoder></appender>
<root level="WARN"><appender-ref ref="out"/></root>
</configuration>"#;

/// moto has no locks, so two concurrent receives can get the same message. With a long switch interval, Python
/// changes threads only when one of them waits.
const START_MOTO: &str = "import sys, moto.server; sys.setswitchinterval(60); moto.server.main()";

pub fn moto(site: &Site, program: &Program) -> Command {
    let mut command = site.command(python::interpreter(&program.folder), Service::Sns);
    command.args(["-c", START_MOTO, "--host", "127.0.0.1", "--port"]);
    command.arg(Service::Sns.port(site.port_base).to_string()).envs(CLIENT_VARIABLES);
    command
}
