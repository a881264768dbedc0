//! Commands that initialise and start MySQL, MariaDB, Redis and NATS.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::catalog::Service;
use super::program::Program;
use super::site::Site;
use super::{certificate, postgres};

/// Returns the command that initialises the data folder, if the service needs one.
pub fn initialisation(site: &Site, service: Service, program: &Program) -> Option<Command> {
    let data = site.data(service).join("data");
    match service {
        Service::Mysql | Service::Mysql80 => {
            let mut command = site.command(mysqld(service, program), service);
            command.args(["--no-defaults", "--initialize-insecure", "--innodb-redo-log-capacity=64M"]);
            mysql_paths(&mut command, program, &data);
            Some(command)
        }
        Service::Mariadb => {
            let mut command = site.command(program.path("usr/bin/mariadb-install-db"), service);
            let path = format!("{0}/usr/bin:{0}/usr/sbin:/usr/bin:/bin", program.folder.display());
            command.env("PATH", path);
            command
                .arg("--no-defaults")
                .arg(option("basedir", &program.path("usr")))
                .arg(option("datadir", &data));
            // With the default method, only the operating system's root user could log in as root.
            command.args([
                "--auth-root-authentication-method=normal",
                "--skip-test-db",
                "--skip-name-resolve",
            ]);
            Some(command)
        }
        Service::Postgres | Service::PostgresReplica => {
            Some(postgres::initialisation(site, service, program))
        }
        Service::Pgbouncer
        | Service::Pgpool
        | Service::Redis
        | Service::Nats
        | Service::Rabbitmq
        | Service::Rabbitmq4
        | Service::Rabbitmq4b
        | Service::Rabbitmq43
        | Service::Rabbitmqc1
        | Service::Rabbitmqc2
        | Service::Rabbitmqc3
        | Service::Rocketmq
        | Service::Rocketmqsync
        | Service::Rocketmqflush
        | Service::Rocketmqproxy
        | Service::Rocketmq4
        | Service::Rocketmq4b
        | Service::Kafka
        | Service::Kafka36
        | Service::Kafkac1
        | Service::Kafkac2
        | Service::Kafkac3
        | Service::Sqs
        | Service::Sns => None,
    }
}

pub fn mysql(site: &Site, service: Service, program: &Program) -> Command {
    let mut command = site.command(mysqld(service, program), service);
    command.arg("--no-defaults");
    mysql_paths(&mut command, program, &site.data(service).join("data"));
    let plugins = if service == Service::Mysql80 { "usr/lib/plugin" } else { "usr/lib/mysql/plugin" };
    command.arg(option("plugin-dir", &program.path(plugins)));
    if service == Service::Mysql80 {
        // This process list hides prepared statements, and consign must still find its abandoned writes.
        command.arg("--performance-schema-show-processlist=ON");
    }
    // The X protocol would need another port, and the default folder for file imports does not exist.
    command.args(["--mysqlx=OFF", "--secure-file-priv=", "--innodb-redo-log-capacity=128M"]);
    for (name, file) in
        [("ssl-ca", certificate::AUTHORITY), ("ssl-cert", "server.pem"), ("ssl-key", "server.key")]
    {
        command.arg(option(name, &site.certificates(service).join(file)));
    }
    mysql_service(&mut command, site, service);
    command
}

pub fn mariadb(site: &Site, program: &Program) -> Command {
    let mut command = site.command(program.path("usr/sbin/mariadbd"), Service::Mariadb);
    command.arg("--no-defaults");
    mysql_paths(&mut command, program, &site.data(Service::Mariadb).join("data"));
    command.arg(option("plugin-dir", &program.path("usr/lib/mysql/plugin")));
    mysql_service(&mut command, site, Service::Mariadb);
    command
}

pub fn redis(site: &Site, program: &Program) -> Command {
    let mut command = site.command(program.path("usr/bin/redis-server"), Service::Redis);
    command.args(["--port", &Service::Redis.port(site.port_base).to_string(), "--bind", "127.0.0.1"]);
    command.args(["--save", "", "--appendonly", "no", "--daemonize", "no"]);
    command.arg("--dir").arg(site.data(Service::Redis));
    if let Some(port) = Service::Redis.tls_port(site.port_base) {
        let folder = site.certificates(Service::Redis);
        command.args(["--tls-port", &port.to_string(), "--tls-auth-clients", "no"]);
        for (option, file) in [
            ("--tls-ca-cert-file", certificate::AUTHORITY),
            ("--tls-cert-file", "server.pem"),
            ("--tls-key-file", "server.key"),
        ] {
            command.arg(option).arg(folder.join(file));
        }
    }
    command
}

pub fn nats(site: &Site, program: &Program) -> Command {
    let mut command = site.command(program.path("usr/sbin/nats-server"), Service::Nats);
    command.args(["-a", "127.0.0.1", "-p", &Service::Nats.port(site.port_base).to_string()]);
    command.arg("-js").arg("-sd").arg(site.data(Service::Nats).join("js"));
    command
}

fn mysqld(service: Service, program: &Program) -> PathBuf {
    program.path(if service == Service::Mysql80 { "usr/bin/mysqld" } else { "usr/sbin/mysqld" })
}

fn mysql_paths(command: &mut Command, program: &Program, data: &Path) {
    command.arg(option("basedir", &program.path("usr")));
    command.arg(option("lc-messages-dir", &program.path("usr/share/mysql")));
    command.arg(option("character-sets-dir", &program.path("usr/share/mysql/charsets")));
    command.arg(option("datadir", data));
}

fn mysql_service(command: &mut Command, site: &Site, service: Service) {
    command.args(["--bind-address=127.0.0.1", &format!("--port={}", service.port(site.port_base))]);
    // Use relative paths, because the full path of a deep checkout may not fit into a socket address.
    command.args(["--socket=mysqld.sock", "--pid-file=mysqld.pid"]);
    command.args(["--innodb-buffer-pool-size=512M", "--max-connections=500"]);
    if site.flushes {
        command.arg("--innodb-flush-log-at-trx-commit=1");
    } else {
        command.args([
            "--innodb-flush-log-at-trx-commit=2",
            "--innodb-flush-method=nosync",
            "--sync-binlog=0",
            "--innodb-doublewrite=0",
            // Tests create about ten thousand tables, and a file per table would dominate their run time.
            "--innodb-file-per-table=0",
            // Spinning on a lock takes CPU time from the thread that holds the lock.
            "--innodb-sync-spin-loops=0",
            "--loose-innodb-log-writer-threads=0",
            // Small, because tests fill a packet, but above RabbitMQ's 16 MiB, which one test exceeds.
            "--max-allowed-packet=18M",
            // Tests inspect sessions, locks and rows read, but none of these instruments.
            "--performance-schema-instrument=memory/%=OFF",
            "--performance-schema-consumer-statements-digest=OFF",
            "--performance-schema-consumer-events-statements-history=OFF",
        ]);
    }
}

fn option(name: &str, value: &Path) -> String {
    format!("--{name}={}", value.display())
}
