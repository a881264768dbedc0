//! Configures PostgreSQL, its synchronous replica and PgBouncer.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};

use super::catalog::Service;
use super::process::until;
use super::program::{self, Program};
use super::site::{PREPARED_MAX, Site, WAL_LEVEL};

/// The folder of the programs, inside the unpacked package.
pub const BIN: &str = "usr/lib/postgresql/17/bin";

/// Roles other than `postgres` need a password, so that tests can check authentication.
const ACCESS: &str = "\
host all,replication postgres 127.0.0.1/32 trust
host all all 127.0.0.1/32 scram-sha-256
";

/// The hardest case for a client: consecutive transactions run in different sessions, and prepared statements
/// are not tracked. Idle sessions close quickly, because every test has its own database.
const POOLER: &str = "\
[pgbouncer]
listen_addr = 127.0.0.1
unix_socket_dir =
auth_type = trust
auth_file = users.txt
admin_users = postgres
pool_mode = transaction
max_prepared_statements = 0
default_pool_size = 4
server_round_robin = 1
max_client_conn = 900
server_idle_timeout = 2
autodb_idle_timeout = 30
server_login_retry = 1
server_tls_sslmode = disable
log_connections = 0
log_disconnections = 0
";

/// Returns the command that creates the data folder: empty for the primary, and as a copy for the replica.
pub fn initialisation(site: &Site, service: Service, program: &Program) -> Command {
    let mut command;
    if service == Service::Postgres {
        command = site.command(program.path(BIN).join("initdb"), service);
        command.args(["--auth=trust", "--encoding=UTF8", "--locale=C.UTF-8", "--no-instructions"]);
    } else {
        command = site.command(program.path(BIN).join("pg_basebackup"), service);
        command.args(["--write-recovery-conf", "--checkpoint=fast", "--dbname"]);
        command.arg(Service::Postgres.url(site.port_base));
    }
    command.args(["--username=postgres", "--pgdata=data"]).args((!site.flushes).then_some("--no-sync"));
    command
}

pub fn server(site: &Site, service: Service, program: &Program) -> Result<Command> {
    let folder = site.data(service);
    let tls = site.certificates(service);
    fs::write(folder.join("hba.conf"), ACCESS)?;
    let mut command = site.command(program.path(BIN).join("postgres"), service);
    command.args(["-D", "data", "-h", "127.0.0.1", "-p", &service.port(site.port_base).to_string()]);
    command.arg(format!("--hba-file={}/hba.conf", folder.display()));
    // LLVM, which the JIT compiler needs, is not unpacked. The kept WAL lets a new replica catch up.
    command.args(["--unix-socket-directories=", "--jit=off", "--wal-keep-size=256MB"]);
    command.args(["--shared-buffers=512MB", "--max-connections=500", "--timezone=UTC"]);
    command.args(std::env::var(WAL_LEVEL).map(|level| format!("--wal-level={level}")));
    let prepared_max = std::env::var(PREPARED_MAX).unwrap_or_else(|_| "16".into());
    command.arg(format!("--max-prepared-transactions={prepared_max}"));
    if service.tls_port(site.port_base).is_some() {
        command.args(["--ssl=on", &format!("--ssl-cert-file={}/server.pem", tls.display())]);
        command.arg(format!("--ssl-key-file={}/server.key", tls.display()));
    }
    if !site.flushes {
        command.args(["--fsync=off", "--full-page-writes=off", "--wal-init-zero=off"]);
        // Write-back hints would send the files of short-lived databases to the disk.
        command.args(["--checkpoint-flush-after=0", "--bgwriter-flush-after=0", "--log-checkpoints=off"]);
    }
    Ok(command)
}

pub fn pgbouncer(site: &Site, program: &Program) -> Result<Command> {
    let folder = site.data(Service::Pgbouncer);
    let [own, server] = [Service::Pgbouncer, Service::Postgres].map(|service| service.port(site.port_base));
    let settings = format!("{POOLER}listen_port = {own}\n[databases]\n* = host=127.0.0.1 port={server}\n");
    fs::write(folder.join("pgbouncer.ini"), settings)?;
    fs::write(folder.join("users.txt"), "\"postgres\" \"\"\n")?;
    let mut command = site.command(program.path("usr/sbin/pgbouncer"), Service::Pgbouncer);
    command.arg("pgbouncer.ini");
    Ok(command)
}

/// Returns a psql command that connects to the service.
pub fn psql(site: &Site, service: Service) -> Result<Command> {
    let program = program::fetch(site, Service::Postgres.package())?;
    let mut command = site.command(program.path(BIN).join("psql"), service);
    command.env("PGHOST", "127.0.0.1").env("PGPORT", service.port(site.port_base).to_string());
    command
        .env("PGUSER", "postgres")
        .env("PGCONNECT_TIMEOUT", "10")
        .args(["--no-psqlrc", "--pset=pager=off"]);
    Ok(command)
}

/// Runs statements on the primary, and returns the rows that they print.
pub fn query(site: &Site, statements: &[&str]) -> Result<String> {
    let commands = statements.iter().flat_map(|statement| ["-c", statement]);
    let output =
        psql(site, Service::Postgres)?.args(["-qAt", "-vON_ERROR_STOP=1"]).args(commands).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "postgres: {statements:?} failed: {}", errors.trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Sets whether the primary acknowledges a commit only after the replica has received it.
pub fn wait_for_replica(site: &Site, waits: bool) -> Result<()> {
    let set = format!("ALTER SYSTEM SET synchronous_standby_names = '{}'", if waits { "*" } else { "" });
    query(site, &[&set, "SELECT pg_reload_conf()"])?;
    // The replica must also have the commits that were acknowledged before the setting took effect.
    let position = query(site, &["SELECT pg_current_wal_flush_lsn()"])?;
    let check =
        format!("SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync' AND flush_lsn >= '{position}'");
    let is_ready = || !waits || query(site, &[&check]).is_ok_and(|rows| rows == "1");
    ensure!(until(site.start_timeout, is_ready), "postgres-replica: did not catch up with the primary");
    Ok(())
}
