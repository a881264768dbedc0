//! The `examples` step: runs `examples/tests`, which checks the examples in Python, Node, Java and Go.

use std::process::Command;
use std::thread::{self, JoinHandle};

use anyhow::{Context, Result, ensure};

use super::{Options, Servers, Step, Summary, programs};
use crate::services::catalog::Service;
use crate::services::site::Site;
use crate::{torture, workspace};

/// A part of the step that runs in the background.
pub struct Examples(JoinHandle<Summary>);

impl Examples {
    /// Starts to install, build and lint the examples, which needs neither consign nor a server.
    pub fn lint() -> Self {
        Self(thread::spawn(|| {
            let mut summary = Summary::default();
            summary.time("examples: build and lint", || succeeds(&mut pytest("not servers")));
            summary
        }))
    }

    /// Provides consign and the servers, and runs the examples as soon as they are built.
    pub fn run(self, options: &Options, site: &Site, servers: &mut Servers) -> Self {
        let needed = [Service::Mysql, Service::Postgres, Service::Rabbitmq4];
        let started = if options.includes(Step::Test) { Ok(()) } else { servers.start(site, &needed) };
        let folder = started.and_then(|()| torture::build(options.build()));
        let mut pytest = pytest("servers");
        pytest.envs(&servers.variables);
        Self(thread::spawn(move || {
            let mut summary = self.finish();
            summary.time(Step::Examples.name(), || {
                succeeds(pytest.env("CONSIGN_TEST_BINARY", folder?.join("consign")))
            });
            summary
        }))
    }

    pub fn finish(self) -> Summary {
        self.0.join().expect("the step returns errors instead of panicking")
    }
}

fn pytest(markers: &str) -> Command {
    let mut command = Command::new(workspace::root().join("examples/tests/run"));
    command.args(["-m", markers]);
    command
}

/// Prints the output in one piece, because other steps print at the same time.
fn succeeds(pytest: &mut Command) -> Result<()> {
    let output = pytest.output().context("cannot start examples/tests/run")?;
    let text = [output.stdout, output.stderr].concat();
    programs::print(&format!("\n== examples ==\n{}", String::from_utf8_lossy(&text)));
    ensure!(output.status.success(), "{}", output.status);
    Ok(())
}
