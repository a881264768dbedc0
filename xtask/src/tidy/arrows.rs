//! Checks the allowed dependencies between crates, which point from the application down to the core.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::workspace;

/// Forbidden dependencies of a crate, including dev-dependencies. A trailing `*` matches any suffix.
struct Rule {
    package: &'static str,
    never: &'static [&'static str],
    why: &'static str,
}

/// Crates that a broker client must not depend on.
const NOT_A_CLIENTS: &[&str] = &["consign", "consign-broker", "consign-core", "consign-store"];

/// The folders of the crates that are part of the library or the binary.
const SHIPPED: [&str; 2] = ["crates", "tools"];

const RULES: &[Rule] = &[
    Rule {
        package: "consign-core",
        never: &[
            "consign*",
            "tokio*",
            "sqlx*",
            "lapin",
            "hyper*",
            "reqwest",
            "rustls*",
            "tracing-subscriber",
            "rand",
            "getrandom",
            "chrono",
            "time",
        ],
        why: "core has no runtime, no I/O, no clock and no randomness of its own",
    },
    Rule {
        package: "consign-socket",
        never: &["consign*"],
        why: "the socket layer must not know about protocols",
    },
    Rule { package: "consign-amqp", never: NOT_A_CLIENTS, why: "the AMQP client is independent of consign" },
    Rule {
        package: "consign-rocketmq",
        never: NOT_A_CLIENTS,
        why: "the RocketMQ client is independent of consign",
    },
    Rule {
        package: "consign-conformance",
        never: &["consign", "consign-amqp", "consign-broker", "consign-store"],
        why: "adapters import the suites, not the other way round",
    },
    Rule {
        package: "consign-store",
        never: &["consign", "consign-amqp", "consign-broker"],
        why: "a store never talks to a broker and knows nothing of the application",
    },
    Rule {
        package: "consign-broker",
        never: &["consign", "consign-store"],
        why: "a broker adapter knows nothing of stores or of the application",
    },
    Rule {
        package: "consign-stub",
        never: &["consign*"],
        why: "the stub must not share code with the product that it checks",
    },
    Rule { package: "consign-failpoint", never: &["consign*"], why: "every crate may have crash points" },
    Rule { package: "seeded-fuzz", never: &["consign*"], why: "every crate may have fuzz targets" },
    Rule {
        package: "consign-testkit",
        never: &["consign*"],
        why: "test fixtures must not share code with the product they check",
    },
    Rule {
        package: "consign-torture",
        never: &["consign", "consign-broker", "consign-core", "consign-filter", "consign-store"],
        why: "the torture may use the product only through its binary, tables and messages",
    },
    Rule {
        package: "consign-filter",
        never: &["consign", "consign-amqp", "consign-broker", "consign-store"],
        why: "the filter gives hints and knows neither stores nor brokers",
    },
    Rule {
        package: "consign-sim",
        never: &["consign", "consign-broker", "consign-store", "sqlx*"],
        why: "the simulator has no real I/O",
    },
    Rule {
        package: "consign-model",
        never: &["consign*", "tokio*", "sqlx*"],
        why: "the models must be independent of the product's code",
    },
    Rule {
        package: "xtask",
        never: &["consign*"],
        why: "xtask must build quickly, even when other crates are broken",
    },
];

/// A crate that only the listed crates may depend on.
struct Reserved {
    package: &'static str,
    users: &'static [&'static str],
    why: &'static str,
}

/// The crates that implement commands and may use the config.
const COMMANDS: &[&str] =
    &["consign-bench", "consign-cli", "consign-dashboard", "consign-lab", "consign-operations"];

const RESERVED: &[Reserved] = &[
    Reserved { package: "consign-cli", users: &[], why: "programs are not libraries" },
    Reserved { package: "xtask", users: &[], why: "programs are not libraries" },
    Reserved {
        package: "consign-config",
        users: COMMANDS,
        why: "the library, stores and brokers receive settings and do not read the config file",
    },
    Reserved {
        package: "consign-operations",
        users: COMMANDS,
        why: "only commands and the dashboard run operations",
    },
    Reserved {
        package: "consign-bench",
        users: &["consign-cli"],
        why: "product crates must not depend on the benchmark",
    },
    Reserved {
        package: "consign-lab",
        users: &["consign-cli"],
        why: "product crates must not depend on the lab",
    },
    Reserved { package: "consign-sim", users: &[], why: "all other crates must run real components only" },
];

pub fn check() -> Result<Vec<String>> {
    let mut cargo = workspace::cargo();
    let output = cargo.args(["metadata", "--no-deps", "--format-version", "1"]).output()?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cargo metadata failed: {}", message.trim());
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    Ok(packages.iter().flat_map(findings).collect())
}

/// Returns a finding for each forbidden dependency of a package.
fn findings(package: &Value) -> Vec<String> {
    let name = package["name"].as_str().unwrap_or_default();
    let manifest = path_in_repository(&package["manifest_path"]);
    let ships = SHIPPED.iter().any(|folder| manifest.starts_with(folder));
    let dependencies = package["dependencies"].as_array().map(Vec::as_slice).unwrap_or_default();
    dependencies
        .iter()
        .filter_map(|entry| {
            let dependency = entry["name"].as_str()?;
            let ships_proof =
                ships && entry["kind"] != "dev" && path_in_repository(&entry["path"]).starts_with("proof");
            let advice = "the crates in proof/ do not ship, so list it under [dev-dependencies]";
            let why = why_not(name, dependency).or(ships_proof.then_some(advice))?;
            Some(format!("{}:1: {name} must not depend on {dependency}: {why}", manifest.display()))
        })
        .collect()
}

fn path_in_repository(path: &Value) -> &Path {
    let path = Path::new(path.as_str().unwrap_or_default());
    path.strip_prefix(workspace::root()).unwrap_or(path)
}

/// Returns the reason why the dependency is forbidden, or `None` if it is allowed.
fn why_not(name: &str, dependency: &str) -> Option<&'static str> {
    let never =
        |rule: &&Rule| rule.package == name && rule.never.iter().any(|pattern| matches(pattern, dependency));
    let reserved = |it: &&Reserved| it.package == dependency && !it.users.contains(&name);
    let rule = RULES.iter().find(never).map(|rule| rule.why);
    rule.or_else(|| RESERVED.iter().find(reserved).map(|reserved| reserved.why))
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |beginning| name.starts_with(beginning))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn package(name: &str, dependencies: &[&str]) -> Value {
        let dependencies: Vec<_> =
            dependencies.iter().map(|name| json!({ "name": name, "kind": "dev" })).collect();
        json!({ "name": name, "manifest_path": "crates/x/Cargo.toml", "dependencies": dependencies })
    }

    #[test]
    fn forbidden_dependency_is_found_and_explained() {
        let found = findings(&package("consign-broker", &["consign-core", "consign-store"]));

        assert_eq!(found.len(), 1);
        assert!(
            found[0].starts_with("crates/x/Cargo.toml:1: consign-broker must not depend on consign-store")
        );
    }

    #[test]
    fn core_takes_neither_a_runtime_nor_a_database_client() {
        assert_eq!(
            findings(&package("consign-core", &["bytes", "thiserror", "tokio-util", "sqlx"])).len(),
            2
        );
    }

    #[test]
    fn no_crate_may_depend_on_the_cli() {
        assert_eq!(findings(&package("consign-lab", &["consign", "consign-cli"])).len(), 1);
    }

    #[test]
    fn only_commands_may_depend_on_config_lab_and_bench() {
        let found =
            |name| findings(&package(name, &["consign-config", "consign-lab", "consign-bench"])).len();

        assert_eq!(["consign", "consign-store", "consign-broker", "consign-config"].map(found), [3, 3, 3, 3]);
        assert_eq!((found("consign-lab"), found("consign-cli")), (2, 0));
        assert_eq!(findings(&package("consign-lab", &["consign-sim"])).len(), 1);
    }

    #[test]
    fn testkit_is_independent_of_the_product() {
        assert_eq!(findings(&package("consign-testkit", &["consign-core", "sqlx"])).len(), 1);
    }

    #[test]
    fn only_the_tests_of_a_shipped_crate_may_depend_on_proof() {
        let found = |manifest: &str, kind: Option<&str>| {
            let root = workspace::root();
            let dependency = json!({ "name": "new", "kind": kind, "path": root.join("proof/new") });
            let package =
                json!({ "name": "x", "manifest_path": root.join(manifest), "dependencies": [dependency] });
            findings(&package).len()
        };

        for shipped in ["crates/x/Cargo.toml", "tools/x/Cargo.toml"] {
            assert_eq!([None, Some("build"), Some("dev")].map(|kind| found(shipped, kind)), [1, 1, 0]);
        }
        assert_eq!(found("proof/x/Cargo.toml", None), 0);
    }

    #[test]
    fn arrows_down_are_fine() {
        assert!(
            findings(&package("consign-store", &["consign-core", "consign-conformance", "sqlx"])).is_empty()
        );
        assert!(findings(&package("consign-cli", &["consign", "consign-store", "clap"])).is_empty());
    }
}
