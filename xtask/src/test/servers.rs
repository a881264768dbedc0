//! Provides the test servers: uses those that environment variables name and starts the others.

use std::collections::BTreeMap;
use std::thread;

use anyhow::{Result, ensure};

use super::options::{Options, Step};
use crate::services::catalog::Service;
use crate::services::server::{self, UpResult};
use crate::services::site::{FLUSH, Site};
use crate::{services, workspace};

/// One server of each supported product.
const ONE_OF_EACH: [Service; 10] = [
    Service::Mysql,
    Service::Mariadb,
    Service::Postgres,
    Service::Pgbouncer,
    Service::Redis,
    Service::Rabbitmq4,
    Service::Rocketmq,
    Service::Kafka,
    Service::Sqs,
    Service::Sns,
];
const FOR_FULL_RUN: [Service; 3] = [Service::Rabbitmq, Service::Rabbitmq43, Service::Rocketmqproxy];
const FOR_PYTEST: [Service; 3] = [Service::Mysql, Service::Postgres, Service::Rabbitmq4];

/// Makes the tests that loop over server versions use all of them. See `servers::is_full_run` in testkit.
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
    pub fn start(&mut self, site: &Site, options: &Options) -> Result<()> {
        let wanted = needed_services(options);
        self.set(FULL_RUN, u8::from(options.full).to_string());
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

    /// Returns the environment for tests that start and break their own servers.
    pub fn isolated_variables(&self, isolated: &Site) -> BTreeMap<String, String> {
        let mut variables = self.variables.clone();
        variables.extend(isolated.variables());
        variables.extend(
            ONE_OF_EACH
                .into_iter()
                .chain(FOR_FULL_RUN)
                .flat_map(|service| services::variables(isolated, service)),
        );
        variables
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

fn needed_services(options: &Options) -> Vec<Service> {
    if !options.includes(Step::Test) {
        let kafka = options.includes(Step::Frameworks).then_some(Service::Kafka);
        let rocketmq = (options.includes(Step::Frameworks) && options.full).then_some(Service::Rocketmq);
        FOR_PYTEST.into_iter().chain(kafka).chain(rocketmq).collect()
    } else if options.full || options.runs_selected_tests() {
        [&ONE_OF_EACH[..], &FOR_FULL_RUN].concat()
    } else {
        ONE_OF_EACH.to_vec()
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
