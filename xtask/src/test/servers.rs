//! Provides the test servers: uses those that environment variables name and starts the others.

use std::collections::BTreeMap;
use std::process::Command;
use std::thread;

use anyhow::{Result, ensure};

use super::selection::Test;
use crate::services::aws;
use crate::services::catalog::Service;
use crate::services::server::{self, UpResult};
use crate::services::site::{FLUSH, Site};
use crate::{services, workspace};

/// Makes tests use their full sizes and all versions of RabbitMQ. See `servers::is_full_run` in testkit.
const FULL_RUN: &str = "CONSIGN_TEST_FULL";

#[derive(Debug, Default)]
pub struct Servers {
    /// The environment variables for the tests.
    pub variables: BTreeMap<String, String>,
    /// The servers that this run started and must stop.
    pub started: Vec<Service>,
    /// For the summary: each server's name with its version or source.
    pub used: Vec<String>,
}

impl Servers {
    /// Starts each server that the run needs, unless an environment variable provides it.
    pub fn start(&mut self, site: &Site, needed: &[Service], is_full: bool) -> Result<()> {
        let wanted: Vec<_> = Service::ALL.into_iter().filter(|service| needed.contains(service)).collect();
        self.set(FULL_RUN, u8::from(is_full).to_string());
        self.set("CONSIGN_XTASK", workspace::runner().display().to_string());
        self.variables.extend(site.variables());
        // No test may find the developer's own AWS account, even if no emulator runs.
        if !is_given(Service::Sqs) || !is_given(Service::Sns) {
            self.variables.extend(aws::CLIENT_VARIABLES.map(|(name, value)| (name.into(), value.into())));
        }
        // Tests that restart a server need this setting too.
        self.set(FLUSH, "never".into());
        // Start a proxy or pooler after its backend, and only if this run starts that backend.
        let (proxies, others): (Vec<_>, Vec<_>) = wanted
            .iter()
            .copied()
            .filter(|&service| !is_given(service) && !service.upstream().is_some_and(is_given))
            .partition(|service| service.upstream().is_some());
        let mut outcomes = start_in_parallel(site, &others);
        outcomes.extend(start_in_parallel(site, &proxies));
        for service in wanted.iter().copied().filter(|&service| is_given(service)) {
            self.used.push(format!("{} from {}", service.name(), service.url_variable()));
        }
        let mut failures = Vec::new();
        for (service, outcome) in outcomes {
            match outcome {
                Ok(server) => self.record(site, service, &server),
                Err(error) => failures.push(format!("{error:#}")),
            }
        }
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    /// Sets the variables through which a test finds its servers.
    pub fn configure(&self, command: &mut Command, site: &Site, test: &Test) {
        command.env(FULL_RUN, u8::from(test.is_full).to_string());
        if test.needs.is_empty() {
            return;
        }
        command.envs(self.variables.iter().filter(|(name, _)| *name != FULL_RUN));
        if test.breaks_servers() {
            let isolated = site.isolated();
            command.envs(isolated.variables());
            command
                .envs(Service::ALL.into_iter().flat_map(|service| services::variables(&isolated, service)));
        }
        if let Some(older) = test.older_server {
            let names = |service| services::variables(site, service).into_iter().map(|(name, _)| name);
            for (usual_name, older_name) in names(older.replaces).zip(names(older.service)) {
                match self.variables.get(&older_name).cloned().or_else(|| std::env::var(&older_name).ok()) {
                    Some(value) => command.env(usual_name, value),
                    None => command.env_remove(usual_name),
                };
            }
        }
    }

    fn record(&mut self, site: &Site, service: Service, server: &UpResult) {
        self.used.push(format!("{} {}", service.name(), server.program().version));
        if matches!(server, UpResult::Started(_)) {
            self.started.push(service);
        }
        self.variables.extend(services::variables(site, service));
    }

    fn set(&mut self, name: &str, value: String) {
        self.variables.insert(name.into(), value);
    }
}

/// Returns the servers that the test has used, although its reason does not name them.
pub fn undeclared(site: &Site, test: &Test, variables_read: &[String]) -> Vec<&'static str> {
    let declared = test.needs.services(test.is_full);
    let names = |service| services::variables(site, service).into_iter().map(|(name, _)| name);
    // SQS and SNS set the same credentials.
    let provided: Vec<_> = declared.iter().copied().flat_map(names).collect();
    let is_used =
        |service| names(service).any(|name| variables_read.contains(&name) && !provided.contains(&name));
    let others = Service::ALL.into_iter().filter(|service| !declared.contains(service));
    others.filter(|&service| is_used(service)).map(Service::name).collect()
}

fn start_in_parallel(site: &Site, services: &[Service]) -> Vec<(Service, Result<UpResult>)> {
    thread::scope(|scope| {
        let start = |&service| (service, scope.spawn(move || server::up(site, service)));
        let threads: Vec<_> = services.iter().map(start).collect();
        let join = |(service, thread): (Service, thread::ScopedJoinHandle<'_, _>)| {
            (service, thread.join().expect("starting a server returns errors instead of panicking"))
        };
        threads.into_iter().map(join).collect()
    })
}

/// Returns true if an environment variable provides this server.
pub fn is_given(service: Service) -> bool {
    std::env::var(service.url_variable()).is_ok_and(|url| !url.is_empty())
}
