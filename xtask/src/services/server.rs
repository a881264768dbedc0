//! The server lifecycle: initialise, start, pause, resume, stop and kill.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustix::process::Signal;

use super::catalog::Service;
use super::process::{Leader, POLL_INTERVAL, until};
use super::program::{self, Program};
use super::site::Site;
use super::{
    aws, certificate, database, kafka, pgpool, postgres, probe, progress, rabbitmq, rocketmq, rocketmq4,
};

/// Maximum wait for a server to exit or for a port to become free.
const END_LIMIT: Duration = Duration::from_secs(30);
/// Number of start attempts. A start fails if an outgoing connection happens to occupy the server's port.
const STARTS: usize = 3;
const LOG_LINES_SHOWN: usize = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Down,
    Up,
    Paused,
    /// The process is running but does not answer the readiness probe.
    Silent,
}

/// Whether `up` started the server or found it running.
#[derive(Clone, Debug)]
pub enum UpResult {
    Started(Program),
    WasUp(Program),
}

impl UpResult {
    pub fn program(&self) -> &Program {
        match self {
            Self::Started(program) | Self::WasUp(program) => program,
        }
    }
}

/// Returns the server's main process if any of its processes is running.
pub fn leader(site: &Site, service: Service) -> Option<Leader> {
    Leader::read(&pid_file(site, service)).filter(|leader| leader.is_alive())
}

pub fn state(site: &Site, service: Service) -> State {
    let Some(leader) = leader(site, service) else { return State::Down };
    if leader.is_paused() {
        State::Paused
    } else if probe::answers(service, site.port_base) {
        State::Up
    } else {
        State::Silent
    }
}

/// Fetches, initialises and starts the server as needed, and waits until it answers.
pub fn up(site: &Site, service: Service) -> Result<UpResult> {
    let _lock = site.lock_service(service)?;
    let program = program::fetch(site, service.package())?;
    if let Some(leader) = leader(site, service) {
        leader.signal_all(Signal::CONT)?;
        if until(site.start_timeout, || probe::answers(service, site.port_base)) {
            progress(&format!("{}: already up", service.name()));
            return Ok(UpResult::WasUp(program));
        }
        bail!(
            "{}: process {} does not answer; try `cargo xtask services kill {0}` and `up` again\n{}",
            service.name(),
            leader.pid,
            last_lines(&log_file(site, service), 0)
        );
    }
    if service.is_rocketmq() {
        rocketmq::ensure_disk_space(site)?;
    }
    if let Some(upstream) = service.upstream() {
        // This cannot deadlock, because the upstream service never waits for another service's lock.
        up(site, upstream)?;
    }
    let before = Instant::now();
    initialise(site, service, &program)?;
    let initialised = Instant::now();
    start(site, service, &program)?;
    if service == Service::PostgresReplica {
        postgres::wait_for_replica(site, true)?;
    }
    if let Some(first) = service.joins() {
        join_cluster(site, service, first, &program)?;
    }
    if service.is_rocketmq()
        && let Some(leader) = leader(site, service)
    {
        rocketmq::reduce_idle_cpu(site, leader.pid)?;
    }
    progress(&format!(
        "{}: up on 127.0.0.1:{} (initialised in {:.1} s, started in {:.1} s)",
        service.name(),
        service.port(site.port_base),
        (initialised - before).as_secs_f64(),
        initialised.elapsed().as_secs_f64()
    ));
    Ok(UpResult::Started(program))
}

/// Stops the server gracefully, and kills it if that takes too long.
pub fn down(site: &Site, service: Service) -> Result<()> {
    let _lock = site.lock_service(service)?;
    end(site, service)
}

/// Kills the server to simulate a crash. Its data is kept.
pub fn kill(site: &Site, service: Service) -> Result<()> {
    let _lock = site.lock_service(service)?;
    let Some(leader) = leader(site, service) else {
        progress(&format!("{}: not running", service.name()));
        return Ok(());
    };
    leader.kill()?;
    fs::remove_file(pid_file(site, service))?;
    release_primary(site, service);
    wait_for_ports(site, service)?;
    progress(&format!("{}: killed", service.name()));
    Ok(())
}

/// Fails over: kills PostgreSQL, discards its data, moves the replica to its port and promotes it there.
/// Clients keep their URL and briefly reach a read-only standby, as when a provider moves a DNS name.
pub fn promote(site: &Site) -> Result<()> {
    running(site, Service::PostgresReplica)?;
    kill(site, Service::Postgres)?;
    down(site, Service::PostgresReplica)?;
    let data = site.data(Service::Postgres).join("data");
    fs::remove_dir_all(&data)?;
    fs::rename(site.data(Service::PostgresReplica).join("data"), data)?;
    up(site, Service::Postgres)?;
    ensure!(postgres::query(site, &["SELECT pg_promote()"])? == "t", "postgres: the promotion timed out");
    progress("postgres: replaced by its promoted replica");
    Ok(())
}

/// Stops the primary's commits from waiting for a replica that has exited.
fn release_primary(site: &Site, exited: Service) {
    if exited == Service::PostgresReplica {
        // This fails if the primary is down, and then `prepare` removes the setting.
        let _ = postgres::wait_for_replica(site, false);
    }
}

/// Suspends all of the server's processes. Connections stay open but get no replies.
pub fn pause(site: &Site, service: Service) -> Result<()> {
    let _lock = site.lock_service(service)?;
    let leader = running(site, service)?;
    leader.signal_all(Signal::STOP)?;
    // A child that was forked between the listing and its parent's signal needs another round.
    let is_paused = until(END_LIMIT, || leader.signal_all(Signal::STOP).is_ok() && leader.is_paused());
    ensure!(is_paused, "{}: some processes were not suspended", service.name());
    progress(&format!("{}: paused", service.name()));
    Ok(())
}

/// Resumes a paused server and waits until it answers.
pub fn resume(site: &Site, service: Service) -> Result<()> {
    let _lock = site.lock_service(service)?;
    running(site, service)?.signal_all(Signal::CONT)?;
    let answers = until(site.start_timeout, || probe::answers(service, site.port_base));
    ensure!(answers, "{}: does not answer after it was resumed", service.name());
    progress(&format!("{}: resumed", service.name()));
    Ok(())
}

/// Stops the server and deletes its data.
pub fn wipe(site: &Site, service: Service) -> Result<()> {
    let _lock = site.lock_service(service)?;
    end(site, service)?;
    let data = site.data(service);
    if data.exists() {
        fs::remove_dir_all(&data).with_context(|| format!("cannot delete {}", data.display()))?;
        progress(&format!("{}: data deleted", service.name()));
    }
    Ok(())
}

/// Runs `psql` or `rabbitmqctl` with this process's standard streams. Returns true on success.
pub fn control(site: &Site, service: Service, arguments: &[&str]) -> Result<bool> {
    running(site, service)?;
    if service.upstream().unwrap_or(service) == Service::Postgres {
        return Ok(postgres::psql(site, service)?
            .args(arguments)
            .stdin(Stdio::inherit())
            .status()?
            .success());
    }
    ensure!(
        service.is_rabbitmq(),
        "`ctl` works only for PostgreSQL and RabbitMQ, not for {}",
        service.name()
    );
    let program = program::fetch(site, service.package())?;
    Ok(rabbitmq::control(site, service, &program, arguments)?.status()?.success())
}

fn running(site: &Site, service: Service) -> Result<Leader> {
    leader(site, service).with_context(|| {
        format!("{0} is not running; start it with `cargo xtask services up {0}`", service.name())
    })
}

fn initialise(site: &Site, service: Service, program: &Program) -> Result<()> {
    let data = site.data(service);
    let done = data.join(".init");
    if done.is_file() && service != Service::PostgresReplica {
        return Ok(());
    }
    if data.exists() {
        fs::remove_dir_all(&data)?;
    }
    fs::create_dir_all(&data)?;
    site.chown_data_folder(service)?;
    let format = service.is_kafka().then(|| kafka::format(site, service, program)).transpose()?;
    if let Some(mut command) = format.or_else(|| database::initialisation(site, service, program)) {
        let (output, errors) = log_streams(site, service)?;
        let status = command.stdout(output).stderr(errors).status().with_context(|| unstartable(&command))?;
        ensure!(
            status.success(),
            "{}: initialisation failed ({status}); output of `{command:?}`:\n{}",
            service.name(),
            last_lines(&log_file(site, service), 0)
        );
    }
    fs::write(done, "")?;
    Ok(())
}

fn start(site: &Site, service: Service, program: &Program) -> Result<()> {
    for attempt in 1..=STARTS {
        wait_for_ports(site, service)?;
        prepare(site, service)?;
        let log_before = fs::metadata(log_file(site, service)).map_or(0, |metadata| metadata.len());
        let (output, errors) = log_streams(site, service)?;
        // Change ownership after creating the log, so that the service account owns the log too.
        site.chown_data_folder(service)?;
        let mut command = command(site, service, program)?;
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let child = command.stdout(output).stderr(errors).spawn().with_context(|| unstartable(&command))?;
        let outcome = wait_until_ready(site, service, child);
        let Err(error) = outcome else { return Ok(()) };
        let log_tail = last_lines(&log_file(site, service), log_before);
        if attempt == STARTS || !mentions_port_in_use(&log_tail) {
            bail!(
                "{}: {error:#}; the last lines of {} are:\n{log_tail}",
                service.name(),
                log_file(site, service).display()
            );
        }
        progress(&format!("{}: its port was briefly in use, starting again", service.name()));
    }
    Ok(())
}

fn prepare(site: &Site, service: Service) -> Result<()> {
    if service.tls_port(site.port_base).is_some() {
        certificate::ensure(site, &site.certificates(service))?;
    }
    if service.is_rabbitmq() {
        rabbitmq::configure(site, service)?;
    }
    if service.rocketmq_ports(site.port_base).is_some() {
        rocketmq::configure(site, service)?;
    }
    if service.rocketmq4_broker_port(site.port_base).is_some() {
        rocketmq4::configure(site, service)?;
    }
    if service.is_kafka() {
        kafka::configure(site, service)?;
    }
    if let Some(backend) = service.backend() {
        rocketmq::configure_proxy(site, service, backend)?;
    }
    if service == Service::Postgres && leader(site, Service::PostgresReplica).is_none() {
        // This file holds the replication settings.
        fs::write(site.data(service).join("data/postgresql.auto.conf"), "")?;
    }
    // Remove stale lock files, whose pid may be a zombie or reused and would look like a running server.
    for left_behind in ["postmaster.pid", "mysqld.sock.lock"] {
        let file = site.data(service).join("data").join(left_behind);
        if file.exists() {
            fs::remove_file(file)?;
        }
    }
    Ok(())
}

fn command(site: &Site, service: Service, program: &Program) -> Result<Command> {
    Ok(match service {
        Service::Mysql | Service::Mysql80 => database::mysql(site, service, program),
        Service::Mariadb => database::mariadb(site, program),
        Service::Postgres | Service::PostgresReplica => postgres::server(site, service, program)?,
        Service::Pgbouncer => postgres::pgbouncer(site, program)?,
        Service::Pgpool => pgpool::server(site, program)?,
        Service::Redis => database::redis(site, program),
        Service::Sqs => aws::elasticmq(site, program)?,
        Service::Sns => aws::moto(site, program),
        Service::Nats => database::nats(site, program),
        Service::Rabbitmq
        | Service::Rabbitmq4
        | Service::Rabbitmq4b
        | Service::Rabbitmq43
        | Service::Rabbitmqc1
        | Service::Rabbitmqc2
        | Service::Rabbitmqc3 => rabbitmq::server(site, service, program)?,
        Service::Rocketmq | Service::Rocketmqsync | Service::Rocketmqflush => {
            rocketmq::server(site, service, program)?
        }
        Service::Rocketmq4 | Service::Rocketmq4b => rocketmq4::server(site, service, program)?,
        Service::Rocketmqproxy => rocketmq::standalone_proxy(site, service, program)?,
        Service::Kafka | Service::Kafka36 | Service::Kafkac1 | Service::Kafkac2 | Service::Kafkac3 => {
            kafka::server(site, service, program)?
        }
    })
}

fn wait_until_ready(site: &Site, service: Service, mut child: Child) -> Result<()> {
    let leader = Leader::of(child.id())?;
    leader.write(&pid_file(site, service))?;
    let deadline = Instant::now() + site.start_timeout;
    let outcome = loop {
        if probe::answers(service, site.port_base) {
            break Ok(());
        }
        if let Some(status) = child.try_wait()? {
            break Err(anyhow!("exited during startup ({status})"));
        }
        if Instant::now() >= deadline {
            let limit = site.start_timeout.as_secs();
            let hint = hint(site, service);
            break Err(anyhow!(
                "did not answer within {limit} s (CONSIGN_SERVICES_TIMEOUT sets the limit){hint}"
            ));
        }
        thread::sleep(POLL_INTERVAL);
    };
    if outcome.is_err() {
        leader.kill()?;
        fs::remove_file(pid_file(site, service))?;
    }
    // Reap the child if it exits before xtask does.
    thread::spawn(move || child.wait());
    outcome
}

/// Returns a hint for a startup timeout: a cluster node waits for the node that stopped last.
fn hint(site: &Site, service: Service) -> &'static str {
    let others = Service::ALL.into_iter().filter(|other| other.joins() == Some(service));
    let mut members = others.filter(|&other| joined(site, other).is_file());
    let is_down = |other| leader(site, other).is_none();
    let lacks_nodes =
        Service::KAFKA_CLUSTER.contains(&service) && Service::KAFKA_CLUSTER.into_iter().any(is_down);
    if lacks_nodes || members.any(is_down) {
        "; it is in a cluster with a node that is down: start all of them, or wipe all of them"
    } else {
        ""
    }
}

fn join_cluster(site: &Site, joiner: Service, first: Service, program: &Program) -> Result<()> {
    let joined = joined(site, joiner);
    if joined.is_file() {
        return Ok(());
    }
    // This cannot deadlock, because the first node never waits for another node's lock.
    up(site, first)?;
    let _one_at_a_time = site.lock("join")?;
    rabbitmq::join(site, joiner, first, program)?;
    Ok(fs::write(joined, "")?)
}

/// Returns the path of the file that records that a node has joined its cluster.
fn joined(site: &Site, joiner: Service) -> PathBuf {
    site.data(joiner).join(".joined")
}

fn end(site: &Site, service: Service) -> Result<()> {
    if let Some(leader) = leader(site, service) {
        let started = Instant::now();
        // Resume first, because a suspended process does not handle signals.
        leader.signal_all(Signal::CONT)?;
        match service {
            // PostgreSQL waits for its clients after SIGTERM, but not after SIGINT.
            Service::Postgres | Service::PostgresReplica => leader.signal_leader(Signal::INT),
            Service::Pgpool => leader.signal_all(Signal::INT)?,
            // Signal both the name server and the broker.
            _ if service.is_rocketmq() => leader.signal_all(Signal::TERM)?,
            // Proxies have no state, and a graceful stop takes half a minute or waits for clients.
            _ if service.upstream().is_some() => leader.signal_leader(Signal::KILL),
            _ => leader.signal_leader(Signal::TERM),
        }
        if !until(END_LIMIT, || !leader.is_alive()) {
            progress(&format!(
                "{}: still running after {} s, killing it",
                service.name(),
                END_LIMIT.as_secs()
            ));
            leader.kill()?;
        }
        fs::remove_file(pid_file(site, service))?;
        release_primary(site, service);
        progress(&format!("{}: down ({:.1} s)", service.name(), started.elapsed().as_secs_f64()));
    }
    if let Some(port) = service.epmd_port(site.port_base).filter(|&port| !probe::is_free(port)) {
        end_port_mapper(site, service, port);
    }
    Ok(())
}

/// Stops the Erlang port mapper that RabbitMQ leaves running, unless another node still uses it.
fn end_port_mapper(site: &Site, service: Service, port: u16) {
    let shared_with_running = Service::ALL.into_iter().any(|other| {
        other != service && other.epmd_port(site.port_base) == Some(port) && leader(site, other).is_some()
    });
    let ended = shared_with_running
        || until(END_LIMIT, || {
            probe::end_epmd(port);
            probe::is_free(port)
        });
    if !ended {
        progress(&format!("{}: the Erlang port mapper on port {port} is still running", service.name()));
    }
}

fn wait_for_ports(site: &Site, service: Service) -> Result<()> {
    let own = [Some(service.port(site.port_base)), service.tls_port(site.port_base)];
    for port in own.into_iter().flatten().chain(service.inner_ports(site.port_base)) {
        ensure!(
            until(END_LIMIT, || probe::is_free(port)),
            "{}: port {port} is in use, perhaps by a server of another checkout; stop that process, or set \
             CONSIGN_SERVICES_PORT_BASE to a value other than {}",
            service.name(),
            site.port_base
        );
    }
    Ok(())
}

fn pid_file(site: &Site, service: Service) -> PathBuf {
    site.data(service).join("pid")
}

fn log_file(site: &Site, service: Service) -> PathBuf {
    site.data(service).join("log")
}

fn log_streams(site: &Site, service: Service) -> Result<(File, File)> {
    let log = File::options().append(true).create(true).open(log_file(site, service))?;
    Ok((log.try_clone()?, log))
}

fn unstartable(command: &Command) -> String {
    format!("cannot start {}", Path::new(command.get_program()).display())
}

fn mentions_port_in_use(log: &str) -> bool {
    // The backends of a killed PostgreSQL may hold its shared memory a moment longer, like a port.
    log.contains("already in use") || log.contains("still in use") || log.contains("eaddrinuse")
}

/// Returns the last lines of the log after `offset`.
fn last_lines(log: &Path, offset: u64) -> String {
    let mut text = Vec::new();
    let read = File::open(log).and_then(|mut file| {
        file.seek(SeekFrom::Start(offset))?;
        file.read_to_end(&mut text)
    });
    if read.is_err() || text.is_empty() {
        return "  (nothing)".into();
    }
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<_> = text.lines().map(|line| format!("  {line}")).collect();
    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
}
