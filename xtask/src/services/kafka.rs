//! Configures and starts Kafka in KRaft mode. Every node is both a broker and a controller.

use std::fs;
use std::process::Command;

use anyhow::Result;

use super::catalog::{ACCOUNT, Service};
use super::program::Program;
use super::site::Site;
use super::{certificate, maven};

/// Any 16 bytes in Base64. All nodes of a cluster must be formatted with the same id.
const CLUSTER_ID: &str = "Y29uc2lnbi10ZXN0LWthZg";
const SETTINGS: &str = "server.properties";

/// Settings for a short-lived test server: few threads, and groups that form immediately.
const BRIEF_SETTINGS: &str = "\
num.network.threads=1
num.io.threads=4
background.threads=2
group.coordinator.threads=1
group.coordinator.append.linger.ms=0
group.initial.rebalance.delay.ms=0
metadata.max.idle.interval.ms=0
";

/// Returns the command that formats the data folder and creates the SCRAM user.
pub fn format(site: &Site, service: Service, program: &Program) -> Result<Command> {
    configure(site, service)?;
    site.chown_data_folder(service)?;
    let (user, secret) = ACCOUNT;
    let mut command = java(site, service, program, true)?;
    command.args(["kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config", SETTINGS]);
    command.arg("--add-scram").arg(format!("SCRAM-SHA-512=[name={user},password={secret}]"));
    Ok(command)
}

pub fn server(site: &Site, service: Service, program: &Program) -> Result<Command> {
    let mut command = java(site, service, program, !site.flushes)?;
    command.args(["kafka.Kafka", SETTINGS]);
    Ok(command)
}

fn java(site: &Site, service: Service, program: &Program, is_brief: bool) -> Result<Command> {
    let mut command = site.command(maven::java()?, service);
    command.args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
    // `xtask compare` subtracts the CPU time of these threads, which it cannot read after they exit.
    command.arg("-XX:-UseDynamicNumberOfCompilerThreads");
    command.args(if is_brief { maven::BRIEF_OPTIONS } else { &[] });
    command.args(
        ["defaultLogLevel=warn", "showDateTime=true"].map(|it| format!("-Dorg.slf4j.simpleLogger.{it}")),
    );
    command.env("CLASSPATH", maven::class_path(&program.folder)?);
    Ok(command)
}

/// Writes the configuration before every start, in case ports changed.
pub fn configure(site: &Site, service: Service) -> Result<()> {
    let base = site.port_base;
    let (nodes, availability): (&[Service], _) = if matches!(service, Service::Kafka | Service::Kafka36) {
        // A stall of ten seconds must not fence the only node. A restart after a kill waits this long.
        (&[service], "broker.session.timeout.ms=15000")
    } else {
        // A controlled shutdown needs a majority of the controllers, which the last nodes to stop lack.
        // A restarted node should soon lead its partitions again.
        (
            &Service::KAFKA_CLUSTER,
            "controlled.shutdown.enable=false\nleader.imbalance.check.interval.seconds=10",
        )
    };
    let controller = |node: Service| format!("127.0.0.1:{}", node.controller_port(base));
    let voters: Vec<_> = nodes.iter().map(|&node| format!("{}@{}", id(node), controller(node))).collect();
    let mut listeners = format!("PLAINTEXT://127.0.0.1:{}", service.port(base));
    let mut security = String::new();
    if let Some(port) = service.tls_port(base) {
        listeners = format!("{listeners},SASL_SSL://127.0.0.1:{port}");
        security = secure_listener(site, service)?;
    }
    // Retention and compaction run every second, so that tests can wait for them.
    let settings = format!(
        "process.roles=broker,controller\n\
         node.id={id}\n\
         controller.quorum.voters={voters}\n\
         controller.listener.names=CONTROLLER\n\
         listeners={listeners},CONTROLLER://{controller}\n\
         advertised.listeners={listeners}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT\n\
         log.dirs={folder}/data\n\
         auto.create.topics.enable=false\n\
         default.replication.factor={replicas}\n\
         min.insync.replicas={majority}\n\
         offsets.topic.replication.factor={replicas}\n\
         offsets.topic.num.partitions=1\n\
         transaction.state.log.replication.factor={replicas}\n\
         transaction.state.log.min.isr={majority}\n\
         transaction.state.log.num.partitions=1\n\
         group.min.session.timeout.ms=2000\n\
         log.initial.task.delay.ms=1000\n\
         log.retention.check.interval.ms=1000\n\
         log.cleaner.backoff.ms=1000\n\
         log.cleaner.dedupe.buffer.size=4194304\n\
         {availability}\n{security}{brief}",
        id = id(service),
        voters = voters.join(","),
        controller = controller(service),
        folder = site.data(service).display(),
        replicas = nodes.len(),
        majority = nodes.len() / 2 + 1,
        brief = if site.flushes { "" } else { BRIEF_SETTINGS },
    );
    Ok(fs::write(site.data(service).join(SETTINGS), settings)?)
}

/// Returns the node id: 1 for the single node, and the number in its name for a node of the cluster.
fn id(node: Service) -> usize {
    Service::KAFKA_CLUSTER.iter().position(|&other| other == node).unwrap_or(0) + 1
}

/// Returns the settings of the TLS listener, which accepts one user with SCRAM-SHA-512 or PLAIN, and unsigned
/// tokens with OAUTHBEARER. It verifies a client certificate if there is one. ACLs apply only to its users, and
/// only to resources that have one.
fn secure_listener(site: &Site, service: Service) -> Result<String> {
    const MODULES: &str = "org.apache.kafka.common.security";
    let folder = site.certificates(service);
    certificate::ensure(site, &folder)?;
    let keystore = folder.join("keystore.pem");
    fs::write(
        &keystore,
        [fs::read(folder.join("server.key"))?, fs::read(folder.join("server.pem"))?].concat(),
    )?;
    let (user, secret) = ACCOUNT;
    Ok(format!(
        "ssl.keystore.type=PEM\n\
         ssl.keystore.location={}\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.location={}\n\
         listener.name.sasl_ssl.ssl.client.auth=requested\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         allow.everyone.if.no.acl.found=true\n\
         super.users=User:ANONYMOUS\n\
         sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN,OAUTHBEARER\n\
         listener.name.sasl_ssl.oauthbearer.sasl.jaas.config={MODULES}.oauthbearer.OAuthBearerLoginModule required;\n\
         listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={MODULES}.scram.ScramLoginModule required;\n\
         listener.name.sasl_ssl.plain.sasl.jaas.config={MODULES}.plain.PlainLoginModule required \
         user_{user}=\"{secret}\";\n",
        keystore.display(),
        folder.join(certificate::AUTHORITY).display()
    ))
}
