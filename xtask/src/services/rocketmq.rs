//! Configures and starts RocketMQ as two processes: a name server, and a combined broker and proxy.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::fs::statvfs;
use serde_json::{Map, Value, json};

use super::catalog::{ACCOUNT, RocketmqPorts, Service};
use super::maven::{self, BRIEF_OPTIONS};
use super::program::Program;
use super::site::Site;

/// The predefined topics, as (name, message type).
pub const TOPICS: [(&str, &str); 4] =
    [("t_normal", "NORMAL"), ("t_fifo", "FIFO"), ("t_delay", "DELAY"), ("t_txn", "TRANSACTION")];
/// The predefined consumer groups, as (name, whether it consumes in order).
const GROUPS: [(&str, bool); 4] =
    [("g_normal", false), ("g_fifo", true), ("g_delay", false), ("g_txn", false)];

/// JVM options for both processes. The broker needs access to the JDK's internal buffer classes.
const JAVA_OPTIONS: &[&str] = &[
    "-XX:+UseSerialGC",
    "-XX:-UsePerfData",
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-exports=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED",
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/java.util=ALL-UNNAMED",
];

/// JVM options for a broker. Build machines often have full disks, so it gets the highest ratios that it accepts.
pub const BROKER_OPTIONS: &str = "-Xmx512m -XX:MaxDirectMemorySize=512m \
    -Drocketmq.broker.diskSpaceWarningLevelRatio=0.90 -Drocketmq.broker.diskSpaceCleanForciblyRatio=0.85";

/// A broker's storage settings. Small files make startup and recovery fast.
pub const SMALL_STORE: &str = "mappedFileSizeCommitLog=16777216\n\
    mappedFileSizeConsumeQueue=600000\n\
    maxHashSlotNum=10000\n\
    maxIndexNum=40000\n\
    diskMaxUsedSpaceRatio=95\n\
    cleanFileForciblyEnable=false\n\
    fileReservedTime=12\n";

/// The disk usage above which a 5.5.0 broker rejects every message, regardless of its configuration
/// (`DefaultMessageStore.getDiskSpaceWarningLevelRatio`). Checking it first avoids many confusing test
/// failures.
const FULL_PERCENT: u64 = 90;

/// Fails if the data disk is so full that the broker would reject every message.
pub fn ensure_disk_space(site: &Site) -> Result<()> {
    let disk = statvfs(&site.folder)
        .with_context(|| format!("cannot read the disk usage of {}", site.folder.display()))?;
    let used = disk.f_blocks.saturating_sub(disk.f_bfree);
    let percent = used_percent(used, disk.f_bavail);
    ensure!(
        percent < FULL_PERCENT,
        "the disk of {} is {percent} % full, and RocketMQ rejects every message above {FULL_PERCENT} %: \
         free some space, or set CONSIGN_SERVICES_DIR to a folder on another disk",
        site.folder.display()
    );
    Ok(())
}

/// Computes disk usage as the broker does: excluding space reserved for root, and rounding up.
fn used_percent(used: u64, available: u64) -> u64 {
    (used * 100).div_ceil((used + available).max(1))
}

/// Writes the configuration before every start, in case ports changed. Writes topics and groups only once.
pub fn configure(site: &Site, service: Service) -> Result<()> {
    let data = site.data(service);
    let ports = service.rocketmq_ports(site.port_base).context("not a RocketMQ service")?;
    fs::create_dir_all(data.join("conf"))?;
    let name_server = format!("bindAddress=127.0.0.1\nlistenPort={}\n", ports.name_server);
    fs::write(data.join("namesrv.conf"), name_server)?;
    fs::write(data.join("broker.conf"), broker(site, service, ports, &data))?;
    let proxy = proxy(site, service, ports);
    fs::write(data.join("proxy.json"), format!("{proxy:#}\n"))?;
    let store = data.join("store/config");
    if !store.join("topics.json").exists() {
        fs::create_dir_all(&store)?;
        fs::write(store.join("topics.json"), topics().to_string())?;
        fs::write(store.join("subscriptionGroup.json"), groups().to_string())?;
    }
    Ok(())
}

/// Writes the configuration of a standalone proxy for the service `backend`.
pub fn configure_proxy(site: &Site, service: Service, backend: Service) -> Result<()> {
    let data = site.data(service);
    let ports = backend.rocketmq_ports(site.port_base).context("not a RocketMQ service")?;
    let ports = RocketmqPorts { proxy_remoting: service.remoting_port(site.port_base), ..ports };
    let mut settings = proxy(site, service, ports);
    settings["proxyMode"] = json!("CLUSTER");
    fs::create_dir_all(data.join("conf"))?;
    fs::write(data.join("proxy.json"), format!("{settings:#}\n"))?;
    Ok(())
}

/// Returns a command that starts both processes in one group, led by the broker so that its exit is detected.
pub fn server(site: &Site, service: Service, program: &Program) -> Result<Command> {
    let data = site.data(service);
    let ports = service.rocketmq_ports(site.port_base).context("not a RocketMQ service")?;
    let java = maven::java()?.display().to_string();
    let options = format!("{} {}", java_options(site), encryption(site, service));
    let folder = data.display();
    // Each process writes its logs below its `user.home`.
    let name_server = format!(
        "{java} -Xmx128m {options} -Duser.home={folder}/name-server \
         org.apache.rocketmq.namesrv.NamesrvStartup -c {folder}/namesrv.conf"
    );
    let broker = format!(
        "{java} {BROKER_OPTIONS} {options} -Duser.home={folder}/broker \
         org.apache.rocketmq.proxy.ProxyStartup -n 127.0.0.1:{} -pm local -bc {folder}/broker.conf \
         -pc {folder}/proxy.json",
        ports.name_server
    );
    let mut command = site.command("/bin/sh", service);
    command.arg("-c").arg(format!("{name_server} & exec {broker}"));
    command.env("CLASSPATH", maven::class_path(&program.folder)?);
    command.env("ROCKETMQ_HOME", &data).env("RMQ_PROXY_HOME", &data);
    Ok(command)
}

/// Returns the JVM options that a name server and a broker share.
pub fn java_options(site: &Site) -> String {
    // `xtask compare` subtracts the CPU time of the compiler threads, which it cannot read after they exit.
    let compilers = if site.flushes { &["-XX:-UseDynamicNumberOfCompilerThreads"] } else { BRIEF_OPTIONS };
    [JAVA_OPTIONS, compilers].concat().join(" ")
}

/// Returns the TLS options for the name server and broker. Both still accept plain connections.
fn encryption(site: &Site, service: Service) -> String {
    if service.tls_port(0).is_none() {
        return String::new();
    }
    let certificates = site.certificates(service).display().to_string();
    format!(
        "-Dtls.test.mode.enable=false -Dtls.server.keyPath={certificates}/server.key \
         -Dtls.server.certPath={certificates}/server.pem"
    )
}

/// Returns the command that starts a standalone proxy.
pub fn standalone_proxy(site: &Site, service: Service, program: &Program) -> Result<Command> {
    let data = site.data(service);
    let mut command = site.command(maven::java()?, service);
    command.args(["-Xmx128m", "-XX:MaxDirectMemorySize=64m"]).args(BRIEF_OPTIONS).args(JAVA_OPTIONS);
    command.arg(format!("-Duser.home={}", data.display()));
    command.args(["org.apache.rocketmq.proxy.ProxyStartup", "-pm", "cluster", "-pc"]);
    command.arg(data.join("proxy.json"));
    command.env("CLASSPATH", maven::class_path(&program.folder)?);
    command.env("ROCKETMQ_HOME", &data).env("RMQ_PROXY_HOME", &data);
    Ok(command)
}

/// Reduces the CPU time that an idle broker takes from the tests.
pub fn reduce_idle_cpu(site: &Site, broker: i32) -> Result<()> {
    // See `transaction_batching`. The kernel truncates thread names to fifteen characters.
    const SPINNING: &str = "TransactionalOp";
    // These threads poll for work every few milliseconds.
    const POLLING: [&str; 6] =
        ["BrokerFastFail", "GroupTransfer", "Pop", "ScheduleMessage", "Timer", "TransactionFlus"];
    // This thread polls every millisecond, and messages are unreadable until it has indexed them.
    const INDEXING: &str = "ReputMessage";
    for thread in fs::read_dir(format!("/proc/{broker}/task"))? {
        let thread = thread?;
        // The thread may have exited since the folder was listed.
        let name = fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        if site.flushes {
            if name.trim_end() == SPINNING {
                let reniced =
                    Command::new("renice").args(["-n", "19", "-p"]).arg(thread.file_name()).output()?;
                ensure!(reniced.status.success(), "renice: {}", String::from_utf8_lossy(&reniced.stderr));
            }
            continue;
        }
        let late = if name.starts_with(INDEXING) {
            Duration::from_millis(4)
        } else if POLLING.iter().any(|polling| name.starts_with(polling)) {
            Duration::from_millis(20)
        } else {
            continue;
        };
        // Only root can set another process's timer slack. Without it, the tests are slightly slower.
        let slack = Path::new("/proc").join(thread.file_name()).join("timerslack_ns");
        let _ = fs::write(slack, late.as_nanos().to_string());
    }
    Ok(())
}

/// Returns the settings for batching transaction results. In 5.5.0, `TransactionalOpBatchService` busy-loops
/// once a full interval has passed since its last write.
const fn transaction_batching(site: &Site) -> &'static str {
    if site.flushes {
        // Benchmarks need batching, so let the thread spin at the lowest priority.
        "transactionOpBatchInterval=200\n"
    } else {
        // Tests would starve that thread. Use an endless interval, and write each result as a full batch.
        "transactionOpBatchInterval=2000000000\ntransactionOpMsgMaxSize=1\n"
    }
}

fn broker(site: &Site, service: Service, ports: RocketmqPorts, data: &Path) -> String {
    let safety = match service {
        // SYNC_MASTER alone would not wait, because since 5.0 the broker counts itself as an in-sync replica.
        Service::Rocketmqsync => {
            "brokerRole=SYNC_MASTER\nflushDiskType=ASYNC_FLUSH\ninSyncReplicas=2\nslaveTimeout=100\n"
        }
        Service::Rocketmqflush => {
            "brokerRole=ASYNC_MASTER\nflushDiskType=SYNC_FLUSH\nsyncFlushTimeout=0\nindexFileWriteEnable=false\n"
        }
        _ => "brokerRole=ASYNC_MASTER\nflushDiskType=ASYNC_FLUSH\n",
    };
    let accounts = accounts(service, data).iter().fold(String::new(), |lines, (key, value)| {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        lines + &format!("{key}={value}\n")
    });
    // Transactions are checked every second to speed up tests. The merge buffer prevents message loss when a
    // consumer crashes, and the checksums detect a torn message after a broker crash; `doctor` checks both.
    // The default send queue timeout of 200 ms is too short for a build machine. Flushing the timer wheel
    // every second, the default, uses a fifth of a core when idle.
    // `TransactionMetricsFlushService` busy-loops during its first interval.
    format!(
        "brokerClusterName=DefaultCluster\n\
         brokerName=broker-a\n\
         brokerId=0\n\
         brokerIP1=127.0.0.1\n\
         bindAddress=127.0.0.1\n\
         listenPort={port}\n\
         namesrvAddr=127.0.0.1:{name_server}\n\
         storePathRootDir={folder}/store\n\
         autoCreateTopicEnable=false\n\
         autoCreateSubscriptionGroup={creates_groups}\n\
         {safety}\
         {SMALL_STORE}\
         mappedFileSizeTimerLog=1048576\n\
         transactionTimeOut=1000\n\
         transactionCheckInterval=1000\n\
         transactionCheckMax=5\n\
         {transaction_batching}\
         transactionMetricFlushInterval=1000\n\
         timerWheelEnable=true\n\
         timerPrecisionMs=100\n\
         timerFlushIntervalMs=600000\n\
         sendMessageThreadPoolNums=2\n\
         waitTimeMillsInSendQueue=10000\n\
         registerNameServerPeriod=10000\n\
         enableControllerMode=false\n\
         enablePopBufferMerge=true\n\
         enabledAppendPropCRC=true\n\
         forceVerifyPropCRC=true\n\
         {accounts}",
        transaction_batching = transaction_batching(site),
        port = ports.broker,
        name_server = ports.name_server,
        folder = data.display(),
        creates_groups = service != Service::Rocketmqflush,
    )
}

fn proxy(site: &Site, service: Service, ports: RocketmqPorts) -> Value {
    let port = service.port(site.port_base);
    let data = &site.data(service);
    let mut settings = json!({
        "rocketMQClusterName": "DefaultCluster",
        "proxyMode": "LOCAL",
        "namesrvAddr": format!("127.0.0.1:{}", ports.name_server),
        "grpcServerPort": port,
        "remotingListenPort": ports.proxy_remoting,
        "localServeAddr": "127.0.0.1",
        "tlsTestModeEnable": true,
        "grpcShutdownTimeSeconds": 1,
        "useEndpointPortFromRequest": true,
        "enableTopicMessageTypeCheck": true,
        "minInvisibleTimeMillsForRecv": 1000,
        "transactionDataExpireMillis": 30000,
        "topicRouteServiceCacheRefreshSeconds": 2,
        "metadataThreadPoolNums": 1,
        "transactionHeartbeatPeriodSecond": 2,
    });
    if service.tls_port(0).is_some() {
        let certificates = site.certificates(service);
        settings["tlsTestModeEnable"] = json!(false);
        settings["tlsKeyPath"] = json!(certificates.join("server.key"));
        settings["tlsCertPath"] = json!(certificates.join("server.pem"));
    }
    for (key, value) in accounts(service, data) {
        settings[key] = value;
    }
    settings
}

/// Returns the authentication settings for broker and proxy, if any. The one user has all permissions.
fn accounts(service: Service, data: &Path) -> Vec<(&'static str, Value)> {
    const PROVIDERS: &str = "org.apache.rocketmq.auth.authentication.provider";
    if service != Service::Rocketmqflush {
        return Vec::new();
    }
    let (user, secret) = ACCOUNT;
    let provider = |name: &str| json!(format!("{PROVIDERS}.{name}"));
    vec![
        ("authenticationEnabled", json!(true)),
        ("authenticationProvider", provider("DefaultAuthenticationProvider")),
        ("authenticationMetadataProvider", provider("LocalAuthenticationMetadataProvider")),
        // Both values are JSON objects encoded as strings. The account is created at startup.
        ("initAuthenticationUser", json!(json!({ "username": user, "password": secret }).to_string())),
        (
            "innerClientAuthenticationCredentials",
            json!(json!({ "accessKey": user, "secretKey": secret }).to_string()),
        ),
        // The broker always stores accounts here, and the proxy in the same process opens the same store.
        ("authConfigPath", json!(data.join("store/config"))),
    ]
}

/// Returns the broker's topics file. Writing it in advance avoids calls to the admin tool.
fn topics() -> Value {
    let table: Map<_, _> = TOPICS
        .iter()
        .map(|&(name, kind)| {
            let topic = json!({
                "topicName": name, "readQueueNums": 4, "writeQueueNums": 4, "perm": 6, "topicFilterType": "SINGLE_TAG",
                "topicSysFlag": 0, "order": kind == "FIFO", "attributes": { "message.type": kind },
            });
            (name.to_owned(), topic)
        })
        .collect();
    json!({ "dataVersion": first_version(), "topicConfigTable": table })
}

fn groups() -> Value {
    let table: Map<_, _> = GROUPS
        .iter()
        .map(|&(name, in_order)| {
            let group = json!({
                "groupName": name, "consumeEnable": true, "consumeFromMinEnable": true, "consumeBroadcastEnable": true,
                "consumeMessageOrderly": in_order, "retryQueueNums": 1, "retryMaxTimes": 16, "brokerId": 0,
                "groupRetryPolicy": { "type": "CUSTOMIZED" }, "groupSysFlag": 0, "consumeTimeoutMinute": 15,
                "whichBrokerWhenConsumeSlowly": 1, "notifyConsumerIdsChangedEnable": true, "attributes": {},
            });
            (name.to_owned(), group)
        })
        .collect();
    json!({ "dataVersion": first_version(), "forbiddenTable": {}, "subscriptionGroupTable": table })
}

fn first_version() -> Value {
    json!({ "counter": 1, "stateVersion": 0, "timestamp": 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_usage_is_rounded_up() {
        assert_eq!(used_percent(0, 10), 0);
        assert_eq!(used_percent(900, 100), 90);
        assert_eq!(used_percent(9001, 999), 91);
        assert_eq!(used_percent(0, 0), 0);
    }
}
