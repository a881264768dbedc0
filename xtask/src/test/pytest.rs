//! The steps `clients`, `examples` and `frameworks`, which test the code in Python, Node, Java and Go with pytest.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::build;
use super::options::{Options, Step};
use crate::services::catalog::Service;
use crate::services::host;
use crate::workspace;

/// Names the consign binary for the suites. If the user sets it, these steps compile no Rust.
const BINARY: &str = "CONSIGN_TEST_BINARY";

#[derive(Clone, Copy, Debug)]
pub struct Suite {
    pub step: Step,
    /// The summary's name for the part that needs no server.
    pub build_step: &'static str,
    folder: &'static str,
}

const SUITES: [Suite; 3] = [
    Suite { step: Step::Clients, build_step: "clients: build and lint", folder: "clients/conformance" },
    Suite { step: Step::Examples, build_step: "examples: build and lint", folder: "examples/tests" },
    Suite { step: Step::Frameworks, build_step: "frameworks: build and lint", folder: "examples/frameworks" },
];

/// Tests of a suite that one process of pytest runs.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// Ends in `pytest`.
    pub name: &'static str,
    arguments: &'static [&'static str],
}

/// Returns the parts of a step's suite, which run side by side. One process would need as long for the clients as all other
/// tests need together.
pub fn parts(step: Step) -> &'static [Part] {
    if step == Step::Clients {
        &[
            Part {
                name: "pytest",
                arguments: &[
                    "-k",
                    "not (test_worker.py or test_tasks.py or test_django_app.py or test_python.py)",
                ],
            },
            Part { name: "python pytest", arguments: &["-k", "test_django_app.py or test_python.py"] },
            Part { name: "tasks pytest", arguments: &["-k", "test_tasks.py"] },
            Part { name: "workers pytest", arguments: &["-k", "test_worker.py"] },
        ]
    } else {
        &[Part { name: "pytest", arguments: &[] }]
    }
}

pub fn selected(options: &Options) -> impl Iterator<Item = Suite> {
    SUITES.into_iter().filter(|suite| options.includes(suite.step))
}

pub fn linted(options: &Options) -> impl Iterator<Item = Suite> {
    SUITES.into_iter().filter(|suite| options.includes_any(&[suite.step, Step::Lint]))
}

pub fn given_binary() -> Option<PathBuf> {
    std::env::var_os(BINARY).filter(|path| !path.is_empty()).map(PathBuf::from)
}

impl Suite {
    /// The suites share their builds, so this must finish before the tests on servers run in parallel.
    pub fn build_and_lint(self) -> Result<()> {
        // Debian's Node and Go are too old, so the suite only reports their absence.
        host::program("javac", &["default-jdk-headless"])?;
        host::program("mvn", &["maven"])?;
        if self.step == Step::Examples {
            host::program("rubocop", &["rubocop"])?;
        }
        super::succeeds(&mut self.command("not servers"))
    }

    /// Returns whether the suite runs before all other tests. These suites start one JVM after another, and beside
    /// the other tests on two cores, a Spring service needs over 90 seconds to start.
    pub fn runs_first(self) -> bool {
        matches!(self.step, Step::Examples | Step::Frameworks)
    }

    pub fn services(self, is_full: bool) -> Vec<Service> {
        let mut services = vec![Service::Mysql, Service::Postgres, Service::Rabbitmq4];
        if self.step == Step::Clients {
            services.extend([Service::Pgbouncer, Service::Pgpool]);
        } else if self.step == Step::Frameworks {
            services.push(Service::Kafka);
            if is_full {
                services.extend([Service::Rocketmq, Service::Rocketmq4, Service::Rocketmq4b]);
            }
        } else if self.step == Step::Examples && is_full {
            services.push(Service::Rocketmq4);
        }
        services
    }

    pub fn on_servers(self, part: Part) -> Result<Command> {
        let binary = match given_binary() {
            Some(path) => std::path::absolute(path)?,
            None => build::programs_folder()?.join("consign"),
        };
        let mut command = self.command("servers");
        command.args(part.arguments).env(BINARY, binary);
        Ok(command)
    }

    fn command(self, markers: &str) -> Command {
        let mut pytest = Command::new(workspace::root().join("clients/conformance/run"));
        pytest.args([self.folder, "-m", markers]);
        pytest
    }
}
