//! Runs real servers for the tests, from Debian packages and Java artifacts, isolated from the host's
//! services.
//!
//! A private apt downloads the packages, which then run from a folder with their own C library. This needs no
//! containers, no system services and, after the download, no root. Only RocketMQ, Kafka and the AWS emulators
//! use the host's Java or Python, which is installed if it is missing.
//!
//! - [`catalog`] lists the services, ports, URLs and package pins. [`site`] manages folders, the account and
//!   locks.
//! - [`archive`], [`maven`], [`python`], [`conda`], [`cache`], [`program`] and [`relocation`] turn packages into
//!   runnable programs.
//! - [`server`] starts and stops servers, using [`process`] and [`probe`] to check their state.
//! - [`database`], [`postgres`], [`pgpool`], [`rabbitmq`], [`rocketmq`], [`rocketmq4`], [`kafka`], [`aws`]
//!   and [`certificate`] configure them.

pub mod archive;
pub mod aws;
mod cache;
pub mod catalog;
mod certificate;
mod conda;
mod database;
pub mod host;
mod kafka;
mod maven;
mod pgpool;
pub mod postgres;
mod probe;
pub mod process;
pub mod program;
mod python;
mod rabbitmq;
mod relocation;
mod rocketmq;
mod rocketmq4;
pub mod server;
pub mod site;

use std::process::ExitCode;
use std::thread;

use anyhow::{Result, bail, ensure};
use serde_json::json;

use catalog::{CLUSTERS, Service};
use server::State;
use site::Site;

/// Prints progress to stderr, because stdout is reserved for data.
pub fn progress(message: &str) {
    eprintln!("services: {message}");
}

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let Some((&action, names)) = words.split_first() else {
        eprintln!(
            "xtask: `services` needs a command: up down kill pause resume promote status urls fetch wipe reset ctl"
        );
        return Ok(ExitCode::from(2));
    };
    let site = Site::from_environment()?;
    Ok(match action {
        "up" => each(&or(parse(names)?, &Service::USUAL), |service| server::up(&site, service).map(drop)),
        "fetch" => each(&or(parse(names)?, &Service::USUAL), |service| {
            program::fetch(&site, service.package()).map(drop)
        }),
        "down" => {
            let services = or(parse(names)?, &Service::ALL);
            // Also stop the further sets of servers, which a killed run may have left behind.
            let others = [site.isolated(), site.for_comparison(), site.for_packages()];
            for other in others.iter().filter(|it| it.folder.exists()) {
                down(other, &services)?;
            }
            down(&site, &services)?
        }
        "kill" => each(&named(names)?, |service| server::kill(&site, service)),
        "pause" => each(&named(names)?, |service| server::pause(&site, service)),
        "resume" => each(&named(names)?, |service| server::resume(&site, service)),
        "promote" if names.is_empty() => server::promote(&site).map(|()| ExitCode::SUCCESS)?,
        "promote" => bail!("`services promote` takes no arguments"),
        "wipe" => each(&named(names)?, |service| server::wipe(&site, service)),
        "reset" if names.is_empty() => reset(&site).map(|()| ExitCode::SUCCESS)?,
        "reset" => bail!("`services reset` takes no arguments; use `services wipe` for single servers"),
        "status" => status(&site, names)?,
        "urls" => urls(&site, &or(parse(names)?, &Service::ALL)),
        "ctl" => control(&site, names)?,
        other => {
            eprintln!("xtask: unknown command `services {other}`; `cargo xtask help` lists them");
            ExitCode::from(2)
        }
    })
}

/// Wipes every server that has data, including those of the outage tests.
fn reset(site: &Site) -> Result<()> {
    for site in [site, &site.isolated()] {
        for service in Service::ALL.into_iter().rev().filter(|&service| site.data(service).exists()) {
            server::wipe(site, service)?;
        }
    }
    Ok(())
}

/// Returns the environment variables through which tests find a service.
pub fn variables(site: &Site, service: Service) -> Vec<(String, String)> {
    let mut variables = vec![(service.url_variable(), service.url(site.port_base))];
    if let Some(ports) = service.rocketmq_ports(site.port_base) {
        let name = format!("CONSIGN_TEST_{}_NAMESRV", service.name().to_uppercase());
        variables.push((name, format!("127.0.0.1:{}", ports.name_server)));
    }
    if matches!(service, Service::Sqs | Service::Sns) {
        variables.extend(aws::CLIENT_VARIABLES.map(|(name, value)| (name.into(), value.into())));
    }
    if service == Service::Pgpool {
        variables.extend(pgpool::node_variables(site));
    }
    if service.is_kafka() {
        let name = format!("CONSIGN_TEST_{}_DATA", service.name().to_uppercase());
        variables.push((name, site.data(service).join("data").display().to_string()));
    }
    if service == Service::Sns {
        let python = python::interpreter(&site.program(service.package().name));
        variables.push(("CONSIGN_TEST_BOTO3_PYTHON".into(), python.display().to_string()));
    }
    if service.backend().is_some() {
        let name = format!("CONSIGN_TEST_{}_REMOTING", service.name().to_uppercase());
        variables.push((name, format!("127.0.0.1:{}", service.remoting_port(site.port_base))));
    }
    if let Some(url) = service.tls_url(site.port_base) {
        variables.push((service.tls_url_variable(), url));
        let authority = site.certificates(service).join(certificate::AUTHORITY);
        variables.push((service.tls_authority_variable(), authority.display().to_string()));
    }
    variables
}

/// Runs `work` for all services in parallel, waits for all of them, and fails if any failed.
fn each(services: &[Service], work: impl Fn(Service) -> Result<()> + Sync) -> ExitCode {
    let work = &work;
    let failures = thread::scope(|scope| {
        let threads: Vec<_> = services.iter().map(|&service| scope.spawn(move || work(service))).collect();
        let results = threads
            .into_iter()
            .map(|thread| thread.join().expect("service tasks return errors instead of panicking"));
        results.filter_map(Result::err).collect::<Vec<_>>()
    });
    for failure in &failures {
        progress(&format!("error: {failure:#}"));
    }
    if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Stops services in parallel.
pub fn down(site: &Site, services: &[Service]) -> Result<ExitCode> {
    // Stop a cluster's first node last, so that it can later start without the others.
    for &joiner in services.iter().filter(|service| service.joins().is_some()) {
        server::down(site, joiner)?;
    }
    Ok(each(services, |service| server::down(site, service)))
}

fn parse(names: &[&str]) -> Result<Vec<Service>> {
    let mut services = Vec::new();
    for &name in names {
        let meant = match CLUSTERS.iter().find(|(cluster, _)| *cluster == name) {
            Some((_, nodes)) => nodes.to_vec(),
            None => vec![Service::from_name(name)?],
        };
        for service in meant {
            if !services.contains(&service) {
                services.push(service);
            }
        }
    }
    Ok(services)
}

fn named(names: &[&str]) -> Result<Vec<Service>> {
    ensure!(!names.is_empty(), "this command needs at least one service name");
    parse(names)
}

fn or(services: Vec<Service>, otherwise: &[Service]) -> Vec<Service> {
    if services.is_empty() { otherwise.to_vec() } else { services }
}

fn status(site: &Site, words: &[&str]) -> Result<ExitCode> {
    let (options, names): (Vec<&str>, Vec<&str>) = words.iter().partition(|word| word.starts_with('-'));
    ensure!(
        options.iter().all(|&option| option == "--json"),
        "`services status` accepts only the option --json"
    );
    let mut rows = Vec::new();
    for service in or(parse(&names)?, &Service::ALL) {
        let state = match server::state(site, service) {
            State::Down => "down",
            State::Up => "up",
            State::Paused => "paused",
            State::Silent => "silent",
        };
        let pid = server::leader(site, service).map(|leader| leader.pid);
        let version = program::present(site, service.package()).map(|program| program.version);
        rows.push((service, state, pid, version));
    }
    if options.is_empty() {
        for (service, state, pid, version) in rows {
            let version = version.unwrap_or_else(|| "-".into());
            let pid = pid.map_or_else(|| "-".into(), |pid| pid.to_string());
            println!(
                "{:<16} {state:<7} pid {pid:<8} port {:<6} {version}",
                service.name(),
                service.port(site.port_base)
            );
        }
    } else {
        let document: Vec<_> = rows
            .into_iter()
            .map(|(service, state, pid, version)| {
                json!({
                    "name": service.name(), "state": state, "pid": pid, "port": service.port(site.port_base),
                    "version": version, "url": service.url(site.port_base), "tls_url": service.tls_url(site.port_base),
                })
            })
            .collect();
        println!("{:#}", json!(document));
    }
    Ok(ExitCode::SUCCESS)
}

fn control(site: &Site, words: &[&str]) -> Result<ExitCode> {
    let Some((&name, arguments)) = words.split_first() else {
        bail!("`services ctl` needs a service name, and arguments for psql or rabbitmqctl");
    };
    let succeeded = server::control(site, Service::from_name(name)?, arguments)?;
    Ok(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn urls(site: &Site, services: &[Service]) -> ExitCode {
    for &service in services.iter().filter(|&&service| server::leader(site, service).is_some()) {
        for (name, value) in variables(site, service) {
            println!("{name}={value}");
        }
    }
    ExitCode::SUCCESS
}
