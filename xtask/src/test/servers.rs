//! The servers that the tests use: those that the environment names, and the others started for this run.

use std::collections::BTreeMap;
use std::thread;

use anyhow::{Result, bail};

use crate::services::archive::Unavailable;
use crate::services::catalog::Service;
use crate::services::server::{self, Raised};
use crate::services::site::{FLUSH, Site};
use crate::services::{self, say};
use crate::workspace;

/// The servers that tests use.
const SERVICES: [Service; 8] = [
    Service::Mysql,
    Service::Mariadb,
    Service::Redis,
    Service::Rabbitmq,
    Service::Rabbitmq4,
    Service::Rabbitmq43,
    Service::Rocketmq,
    Service::Rocketmqproxy,
];

/// The servers of this run.
#[derive(Debug, Default)]
pub struct Servers {
    /// For the environment of the tests.
    pub variables: BTreeMap<String, String>,
    /// Those that this run started, and so ends.
    pub started: Vec<Service>,
    /// Name and version, or where else a server came from.
    pub used: Vec<String>,
    /// The torture needs MySQL itself.
    pub lack_mysql: bool,
    /// What a reader of the result must know.
    pub warnings: Vec<String>,
}

impl Servers {
    /// Starts every server that the environment does not name already.
    pub fn raise(&mut self, site: &Site) -> Result<()> {
        self.set("CONSIGN_XTASK", workspace::runner().display().to_string());
        self.variables.extend(site.variables());
        // For tests that start a server again.
        self.set(FLUSH, "never".into());
        // What is only a further proxy needs its whole first, and nothing but a whole of this run can be had for it.
        let (further, whole): (Vec<_>, Vec<_>) = SERVICES
            .into_iter()
            .filter(|&service| !is_given(service) && !service.fronts().is_some_and(is_given))
            .partition(|service| service.fronts().is_some());
        let mut outcomes = side_by_side(site, &whole);
        outcomes.extend(side_by_side(site, &further));
        for service in SERVICES.into_iter().filter(|&service| is_given(service)) {
            self.used.push(format!("{} from {}", service.name(), service.url_variable()));
        }
        let failures: Vec<_> = outcomes
            .into_iter()
            .filter_map(|(service, outcome)| self.account(site, service, outcome))
            .collect();
        if failures.is_empty() {
            return Ok(());
        }
        bail!("{}", failures.join("\n"))
    }

    /// The environment of tests that start servers by themselves at `apart`, to break them there.
    pub fn variables_apart(&self, apart: &Site) -> BTreeMap<String, String> {
        let mut variables = self.variables.clone();
        variables.extend(apart.variables());
        variables.extend(SERVICES.into_iter().flat_map(|service| services::variables(apart, service)));
        variables
    }

    /// Takes a server into the environment; or tells why it is missing, unless the run can do without.
    fn account(&mut self, site: &Site, service: Service, outcome: Result<Raised>) -> Option<String> {
        let error = match outcome {
            Ok(raised) => {
                let version = &raised.program().version;
                self.used.push(format!("{} {version}", service.name()));
                if matches!(raised, Raised::Started(_)) {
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
                    "MySQL COULD NOT BE HAD: its tests ran against MariaDB and prove nothing about MySQL, and nothing was \
                     tortured ({error:#})"
                ));
                None
            }
            Service::Rabbitmq43 if is_unavailable => {
                self.warnings
                    .push(format!("RabbitMQ 4.3 COULD NOT BE HAD: nothing ran against it ({error:#})"));
                None
            }
            Service::Rocketmq | Service::Rocketmqproxy if is_unavailable => {
                self.warnings
                    .push(format!("RocketMQ COULD NOT BE HAD: its tests cannot pass without it ({error:#})"));
                None
            }
            _ => {
                say(&format!("error: {error:#}"));
                Some(format!("{error:#}"))
            }
        }
    }

    fn set(&mut self, name: &str, value: String) {
        self.variables.insert(name.into(), value);
    }
}

fn side_by_side(site: &Site, services: &[Service]) -> Vec<(Service, Result<Raised>)> {
    thread::scope(|scope| {
        let start = |&service| (service, scope.spawn(move || server::up(site, service)));
        let threads: Vec<_> = services.iter().map(start).collect();
        let join = |(service, thread): (Service, thread::ScopedJoinHandle<'_, _>)| {
            (service, thread.join().expect("starting a server reports errors, it never panics"))
        };
        threads.into_iter().map(join).collect()
    })
}

/// Whether the environment names a server to use instead of starting one.
fn is_given(service: Service) -> bool {
    std::env::var(service.url_variable()).is_ok_and(|url| !url.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_mysql_is_replaced_only_when_it_could_not_be_had() {
        let site = Site::from_environment().unwrap();
        let mut servers = Servers::default();
        let unavailable = anyhow::anyhow!(Unavailable("no network".into())).context("mysql");

        let fetched = servers.account(&site, Service::Mysql, Err(unavailable));
        let crashed = servers.account(&site, Service::Mysql, Err(anyhow::anyhow!("ended while starting")));

        assert_eq!(fetched, None);
        assert!(servers.variables["CONSIGN_TEST_MYSQL_URL"].starts_with("mysql://"));
        assert_eq!(servers.warnings.len(), 1);
        assert!(crashed.is_some_and(|reason| reason.contains("ended while starting")));
    }
}
