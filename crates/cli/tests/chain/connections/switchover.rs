//! A PostgreSQL primary is switched over and back, and its certificates are renewed, while two processes run.
//!
//! The test starts its own primary and standby, with the programs and the system account of the shared server.

use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use consign_testkit::process::output;
use consign_testkit::sql::Sql;
use consign_testkit::waiting::wait_until;
use sqlx::PgPool;
use tempfile::TempDir;

use super::{INVOICES, MovableName, insert_orders, until_applied_in_order, write_config};
use crate::harness::child::drain;
use crate::harness::command::run_with_variables;
use crate::harness::{Broker, Child, Database, Deployment, path_text};

/// The address of each server, which also names its data folder.
const NODES: [&str; 2] = ["127.0.0.21", "127.0.0.22"];

const ACCESS: &str =
    "host all,replication postgres 127.0.0.0/8 trust\nhostssl all consign 127.0.0.0/8 cert\n";

const SETTINGS: &str = "
unix_socket_directories = ''
jit = off
fsync = off
shared_buffers = 16MB
wal_keep_size = 256MB
ssl = on
ssl_ca_file = '../authority.pem'
ssl_cert_file = '../localhost.pem'
ssl_key_file = '../localhost.key'
";

const CERTIFICATES: &str = "
[req]
distinguished_name = name
[name]
[authority]
basicConstraints = critical, CA:TRUE
[localhost]
subjectAltName = DNS:localhost
[consign]
extendedKeyUsage = clientAuth
";

struct Cluster {
    folder: TempDir,
    programs: PathBuf,
    port: u16,
    /// Keeps other tests from choosing the port.
    _reservation: TcpListener,
}

impl Cluster {
    async fn start(shared_server: &Sql) -> Self {
        let programs =
            shared_server.lines("SELECT setting FROM pg_config WHERE name = 'BINDIR'").await.remove(0).into();
        let owner = fs::metadata(&shared_server.lines("SHOW data_directory").await[0]).unwrap();
        // The server's account may have no access to this process's temporary folder.
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        chown(&folder, Some(owner.uid()), Some(owner.gid())).unwrap();
        let reservation = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = reservation.local_addr().unwrap().port();
        let cluster = Self { folder, programs, port, _reservation: reservation };

        cluster.write("openssl.cnf", CERTIFICATES);
        cluster.issue_certificates();

        let [primary, standby] = NODES;
        cluster.run("initdb", &format!("-D {primary} -U postgres -A trust -E UTF8 --no-locale --no-sync"));
        cluster.write(&format!("{primary}/pg_hba.conf"), ACCESS);
        cluster.start_node(primary, standby);
        cluster.sql(primary).run("CREATE ROLE consign LOGIN IN ROLE postgres").await;

        cluster.run(
            "pg_basebackup",
            &format!("-D {standby} -h {primary} -p {port} -U postgres -c fast --no-sync"),
        );
        cluster.start_standby(standby, primary).await;
        cluster
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.folder.path().join(file);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o666)).unwrap();
    }

    fn command(&self, program: &Path, arguments: &str) -> Command {
        let owner = fs::metadata(&self.folder).unwrap();
        let mut command = Command::new(program);
        command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", self.folder.path());
        command.current_dir(&self.folder).uid(owner.uid()).gid(owner.gid()).args(arguments.split(' '));
        command
    }

    fn run(&self, program: &str, arguments: &str) {
        let result = output(&mut self.command(&self.programs.join(program), arguments));
        let log = || fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
        result.unwrap_or_else(|error| panic!("{error}\n{}", log()));
    }

    /// Replaces the authority, the servers' certificate and the client's.
    fn issue_certificates(&self) {
        let signed = " -CA authority.pem -CAkey authority.key";
        for (name, issuer) in [("authority", ""), ("localhost", signed), ("consign", signed)] {
            let arguments = format!(
                "req -x509 -config openssl.cnf -extensions {name} -subj /CN={name} -newkey ec -pkeyopt \
                 ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name}.pem{issuer}"
            );
            output(&mut self.command("openssl".as_ref(), &arguments)).unwrap();
        }
    }

    fn start_node(&self, node: &str, other: &str) {
        let port = self.port;
        let settings = format!(
            "{SETTINGS}listen_addresses = '{node}'\nport = {port}\n\
             primary_conninfo = 'host={other} port={port} user=postgres sslmode=disable'\n"
        );
        self.write(&format!("{node}/postgresql.auto.conf"), &settings);
        self.run("pg_ctl", &format!("start -D {node} -l log"));
    }

    async fn start_standby(&self, node: &str, primary: &str) {
        self.write(&format!("{node}/standby.signal"), "");
        self.start_node(node, primary);

        let sql = self.sql(primary);
        let streaming = "SELECT COUNT(*) FROM pg_stat_replication WHERE state = 'streaming'";
        wait_until("the standby streams", async || sql.number(streaming).await == 1).await;
    }

    /// A clean shutdown first sends all commits to the standby.
    fn stop_node(&self, node: &str) {
        self.run("pg_ctl", &format!("stop -D {node} -m fast"));
    }

    fn sql(&self, node: &str) -> Sql {
        let url = format!("postgres://postgres@{node}:{}/postgres?sslmode=disable", self.port);
        Sql::Postgres(PgPool::connect_lazy(&url).unwrap())
    }

    fn url(&self) -> String {
        let folder = path_text(self.folder.path());
        format!(
            "postgres://consign@localhost:{}/postgres?sslmode=verify-full&sslrootcert={folder}/authority.pem\
             &sslcert={folder}/consign.pem&sslkey={folder}/consign.key",
            self.port
        )
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in NODES {
            let _ =
                self.command(&self.programs.join("pg_ctl"), &format!("stop -D {node} -m immediate")).output();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, RabbitMQ and openssl (--full)"]
async fn a_switchover_and_renewed_certificates_need_no_operator() {
    const SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity WHERE usename = 'consign'";
    let deployment = Deployment::new(Database::Postgres, Broker::RabbitMq4).await;
    let cluster = Cluster::start(deployment.sql()).await;
    let [first, second] = NODES;
    let name = MovableName::new(&deployment, first);
    write_config(&deployment, &cluster.url(), &deployment.broker.url());
    for command in [&["migrate"][..], &["topology", "apply"]] {
        run_with_variables(command, &deployment.config, &name.variables()).assert_success();
    }
    cluster.sql(first).run(INVOICES).await;
    let programs = [(); 2].map(|()| Child::start("run", &deployment.config, &name.variables()));
    insert_orders(&cluster.sql(first), 1..=100).await;
    until_applied_in_order(&cluster.sql(first), 100, &programs[0]).await;

    for (old, new, applied) in [(first, second, 100), (second, first, 300)] {
        // The lock keeps the consumer's transactions open until the primary stops.
        let Sql::Postgres(pool) = cluster.sql(old) else { unreachable!() };
        let _lock = pool.begin_with("BEGIN; LOCK TABLE invoices IN SHARE MODE").await.unwrap();
        let sql = cluster.sql(old);
        insert_orders(&sql, applied + 1..=applied + 100).await;
        let blocked = format!("{SESSIONS} AND wait_event = 'relation'");
        wait_until("a handler waits", async || sql.number(&blocked).await > 0).await;

        cluster.stop_node(old);
        cluster.run("pg_ctl", &format!("promote -D {new}"));
        cluster.start_standby(old, new).await;
        insert_orders(&cluster.sql(new), applied + 101..=applied + 200).await;

        // The name moves only after consign has connected to the old primary, which is now read-only.
        let sql = cluster.sql(old);
        wait_until("consign connects to the standby", async || sql.number(SESSIONS).await > 0).await;
        name.move_to(new);
        until_applied_in_order(&cluster.sql(new), applied + 200, &programs[0]).await;
    }

    cluster.issue_certificates();
    cluster.stop_node(first);
    cluster.start_node(first, second);
    insert_orders(&cluster.sql(first), 501..=600).await;

    until_applied_in_order(&cluster.sql(first), 600, &programs[0]).await;
    for program in programs {
        drain(program).await;
    }
}
