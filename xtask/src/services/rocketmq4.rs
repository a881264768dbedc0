//! Configures and starts RocketMQ 4, which has no proxy: a name server with one master, and a second master.
//!
//! This series has no setting for its bind address, so it listens on every address.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};

use super::catalog::Service;
use super::maven;
use super::program::Program;
use super::rocketmq::{BROKER_OPTIONS, SMALL_STORE, java_options};
use super::site::Site;

/// Neither process starts without a logging configuration. This one prints errors to the service's log.
const LOGBACK: &str = r#"<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%d %p %c %m%n</pattern></encoder>
  </appender>
  <root level="ERROR"><appender-ref ref="out"/></root>
</configuration>
"#;

/// Returns the name of the service's broker, which also registers a topic of that name.
pub fn broker_name(service: Service) -> &'static str {
    if service == Service::Rocketmq4 { "broker-a" } else { "broker-b" }
}

/// Returns a command whose process group is led by the broker.
pub fn server(site: &Site, service: Service, program: &Program) -> Result<Command> {
    let data = site.data(service);
    let folder = data.display();
    let java = format!("{} {} -Duser.home={folder}", maven::java()?.display(), java_options(site));
    let name_server =
        format!("{java} -Xmx128m org.apache.rocketmq.namesrv.NamesrvStartup -c {folder}/namesrv.conf");
    let broker = format!(
        "exec {java} {BROKER_OPTIONS} --add-opens=java.base/jdk.internal.misc=ALL-UNNAMED \
         org.apache.rocketmq.broker.BrokerStartup -c {folder}/broker.conf"
    );
    let script = if service == Service::Rocketmq4 { format!("{name_server} & {broker}") } else { broker };
    let mut command = site.command("/bin/sh", service);
    command.arg("-c").arg(script);
    command.env("CLASSPATH", maven::class_path(&program.folder)?).env("ROCKETMQ_HOME", &data);
    Ok(command)
}

pub fn configure(site: &Site, service: Service) -> Result<()> {
    let data = site.data(service);
    let name_server = Service::Rocketmq4.port(site.port_base);
    // Topics are created automatically, as by default, so that a test can show that consign creates none.
    // This series has no timer, but reports the unknown key `timerWheelEnable` among its settings.
    let broker = format!(
        "brokerClusterName=DefaultCluster\n\
         brokerName={name}\n\
         brokerIP1=127.0.0.1\n\
         brokerIP2=127.0.0.1\n\
         listenPort={port}\n\
         namesrvAddr=127.0.0.1:{name_server}\n\
         storePathRootDir={folder}/store\n\
         autoCreateTopicEnable=true\n\
         timerWheelEnable=true\n\
         {SMALL_STORE}\
         sendMessageThreadPoolNums=2\n\
         waitTimeMillsInSendQueue=10000\n\
         registerNameServerPeriod=10000\n",
        name = broker_name(service),
        port = service.rocketmq4_broker_port(site.port_base).context("not a RocketMQ 4 service")?,
        folder = data.display(),
    );
    fs::write(data.join("broker.conf"), broker)?;
    fs::write(data.join("namesrv.conf"), format!("listenPort={name_server}\n"))?;
    fs::create_dir_all(data.join("conf"))?;
    for process in ["namesrv", "broker"] {
        fs::write(data.join(format!("conf/logback_{process}.xml")), LOGBACK)?;
    }
    Ok(())
}
