//! Configures Pgpool-II with a primary and a standby of its own.
//!
//! A standby of the service `postgres` would have to replay the writes of all other tests.

use std::fs;
use std::process::Command;

use anyhow::Result;

use super::catalog::Service;
use super::postgres::BIN;
use super::program::{self, Program};
use super::site::Site;

/// The weights send every statement to the standby if Pgpool-II may balance it. The rule for the application
/// name is that of docs/guides/postgres.md. Nothing fails over, and no session outlives its client, because
/// tests drop their databases.
const SETTINGS: &str = "\
backend_clustering_mode = 'streaming_replication'
listen_addresses = '127.0.0.1'
pcp_listen_addresses = ''
pid_file_name = 'pgpool.pid'
num_init_children = 64
connection_cache = off
enable_shared_relcache = off
sr_check_period = 0
failover_on_backend_error = off
backend_hostname0 = '127.0.0.1'
backend_flag0 = 'ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER'
backend_weight0 = 0
backend_hostname1 = '127.0.0.1'
backend_flag1 = 'DISALLOW_TO_FAILOVER'
backend_weight1 = 1
app_name_redirect_preference_list = 'consign:primary'
";

/// Returns the environment variables through which a test reaches each node directly.
pub fn node_variables(site: &Site) -> [(String, String); 2] {
    let [primary, standby] = Service::pgpool_node_ports(site.port_base);
    [("PRIMARY", primary), ("STANDBY", standby)].map(|(node, port)| {
        (format!("CONSIGN_TEST_PGPOOL_{node}_URL"), format!("postgres://postgres@127.0.0.1:{port}/postgres"))
    })
}

/// Returns a command whose process group is led by Pgpool-II. Every start begins without data.
pub fn server(site: &Site, pgpool: &Program) -> Result<Command> {
    let data = site.data(Service::Pgpool);
    let folder = data.display();
    let port = Service::Pgpool.port(site.port_base);
    let [primary, standby] = Service::pgpool_node_ports(site.port_base);
    let settings = format!(
        "{SETTINGS}port = {port}\nbackend_port0 = {primary}\nbackend_port1 = {standby}\n\
         unix_socket_directories = '{folder}'\npcp_socket_dir = '{folder}'\nlogdir = '{folder}'\n"
    );
    fs::write(data.join("pgpool.conf"), settings)?;

    let programs = program::fetch(site, Service::Postgres.package())?.path(BIN);
    let bin = programs.display();
    let pgpool = pgpool.path("usr/sbin/pgpool");
    let postgres = format!("{bin}/postgres -h 127.0.0.1 --unix-socket-directories= --jit=off --fsync=off");
    let script = format!(
        "rm -rf primary standby pgpool.pid
         {bin}/initdb --auth=trust --encoding=UTF8 --no-instructions --no-sync --username=postgres primary
         cp -a primary standby
         touch standby/standby.signal pcp.conf
         {postgres} -D primary -p {primary} --wal-keep-size=256MB &
         until {bin}/pg_isready -q -h 127.0.0.1 -p {primary}; do kill -0 $!; sleep 0.1; done
         {postgres} -D standby -p {standby} --primary-conninfo='host=127.0.0.1 port={primary} user=postgres' &
         until {bin}/pg_isready -q -h 127.0.0.1 -p {standby}; do kill -0 $!; sleep 0.1; done
         exec {} --dont-detach --discard-status -f {folder}/pgpool.conf -F {folder}/pcp.conf",
        pgpool.display()
    );

    let mut command = site.command("/bin/sh", Service::Pgpool);
    command.arg("-ec").arg(script);
    Ok(command)
}
