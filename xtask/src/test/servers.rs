//! Provides the test servers: uses those that environment variables name and starts the others.

use std::collections::BTreeMap;
use std::thread;

use anyhow::{Result, bail};

use crate::services::archive::Unavailable;
use crate::services::catalog::Service;
use crate::services::server::{self, UpResult};
use crate::services::site::{FLUSH, Site};
use crate::services::{self, progress};
use crate::workspace;

const SERVICES: [Service; 11] = [
    Service::Mysql,
    Service::Mariadb,
    Service::Postgres,
    Service::Pgbouncer,
    Service::Redis,
    Service::Rabbitmq,
    Service::Rabbitmq4,
    Service::Rabbitmq43,
    Service::Rocketmq,
    Service::Rocketmqproxy,
    Service::Kafka,
];

#[derive(Debug, Default)]
pub struct Servers {
    /// The environment variables for the tests.
    pub variables: BTreeMap<String, String>,
    /// The servers that this run started and must stop.
    pub started: Vec<Service>,
    /// For the summary: each server's name with its version or source.
    pub used: Vec<String>,
    /// MariaDB stands in for MySQL, so the torture cannot run.
    pub lack_mysql: bool,
    pub warnings: Vec<String>,
}

impl Servers {
    pub fn start_all(&mut self, site: &Site) -> Result<()> {
        self.start(site, &SERVICES)?;
        // Tests read and write Kafka topics with this independent client.
        services::host::program("kcat", &["kcat"]).map(drop)
    }

    /// Starts each of these servers unless an environment variable provides it.
    pub fn start(&mut self, site: &Site, wanted: &[Service]) -> Result<()> {
        self.set("CONSIGN_XTASK", workspace::runner().display().to_string());
        self.variables.extend(site.variables());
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
        let failures: Vec<_> = outcomes
            .into_iter()
            .filter_map(|(service, outcome)| self.record(site, service, outcome))
            .collect();
        if failures.is_empty() {
            return Ok(());
        }
        bail!("{}", failures.join("\n"))
    }

    /// Returns the environment for tests that start and break their own servers.
    pub fn isolated_variables(&self, isolated: &Site) -> BTreeMap<String, String> {
        let mut variables = self.variables.clone();
        variables.extend(isolated.variables());
        variables.extend(SERVICES.into_iter().flat_map(|service| services::variables(isolated, service)));
        variables
    }

    /// Records a started server. Returns the error if a server that the run needs failed to start.
    fn record(&mut self, site: &Site, service: Service, outcome: Result<UpResult>) -> Option<String> {
        let error = match outcome {
            Ok(raised) => {
                let version = &raised.program().version;
                self.used.push(format!("{} {version}", service.name()));
                if matches!(raised, UpResult::Started(_)) {
                    self.started.push(service);
                }
                self.variables.extend(services::variables(site, service));
                return None;
            }
            Err(error) => error,
        };
        let is_unavailable = error.downcast_ref::<Unavailable>().is_some();
        match service {
            Service::Mysql if is_unavailable => {
                let url = std::env::var(Service::Mariadb.url_variable());
                self.set(
                    &service.url_variable(),
                    url.unwrap_or_else(|_| Service::Mariadb.url(site.port_base)),
                );
                self.lack_mysql = true;
                self.warnings.push(format!(
                    "MySQL IS UNAVAILABLE: its tests ran against MariaDB and prove nothing about MySQL, and \
                     the torture was skipped ({error:#})"
                ));
                None
            }
            Service::Rabbitmq43 if is_unavailable => {
                self.warnings
                    .push(format!("RabbitMQ 4.3 IS UNAVAILABLE: no tests ran against it ({error:#})"));
                None
            }
            Service::Rocketmq | Service::Rocketmqproxy if is_unavailable => {
                self.warnings.push(format!("RocketMQ IS UNAVAILABLE: its tests will fail ({error:#})"));
                None
            }
            _ => {
                progress(&format!("error: {error:#}"));
                Some(format!("{error:#}"))
            }
        }
    }

    fn set(&mut self, name: &str, value: String) {
        self.variables.insert(name.into(), value);
    }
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
fn is_given(service: Service) -> bool {
    std::env::var(service.url_variable()).is_ok_and(|url| !url.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mariadb_replaces_mysql_only_if_the_download_failed() {
        let site = Site::from_environment().unwrap();
        let mut servers = Servers::default();
        let unavailable = anyhow::anyhow!(Unavailable("no network".into())).context("mysql");

        let fetched = servers.record(&site, Service::Mysql, Err(unavailable));
        let crashed = servers.record(&site, Service::Mysql, Err(anyhow::anyhow!("ended while starting")));

        assert_eq!(fetched, None);
        assert!(servers.variables["CONSIGN_TEST_MYSQL_URL"].starts_with("mysql://"));
        assert_eq!(servers.warnings.len(), 1);
        assert!(crashed.is_some_and(|reason| reason.contains("ended while starting")));
    }
}
