//! Checks third-party crates against `deny.toml`. Bans, sources, duplicates and licences are checked here,
//! because `cargo deny` and its advisory database are not available everywhere. Known vulnerabilities and
//! yanked crates are checked only if `cargo deny` is installed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use toml::Table;

use crate::workspace;

mod licence;

/// The `source` of crates from the official registry.
const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";

/// Prints all violations and fails if there are any. Returns a warning for each check that could not run.
pub fn check() -> Result<Vec<String>> {
    let policy = table("deny.toml")?;
    let mut findings = locked(&policy, &table("Cargo.lock")?);
    findings.extend(licences(&policy, &metadata()?));
    let unchecked = match advisories()? {
        Advisories::Fine => None,
        Advisories::Found(text) => {
            findings.push(text);
            None
        }
        Advisories::Unknown(reason) => Some(format!(
            "ADVISORIES WERE NOT CHECKED: known vulnerabilities could not be looked up ({reason})"
        )),
    };
    for finding in &findings {
        println!("{finding}");
    }
    ensure!(
        findings.is_empty(),
        "dependencies violate deny.toml (violations listed above: {})",
        findings.len()
    );
    Ok(unchecked.into_iter().collect())
}

/// Checks bans and sources. Duplicate versions are only logged, because they are often unavoidable.
fn locked(policy: &Table, lock: &Table) -> Vec<String> {
    let packages = lock.get("package").and_then(toml::Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let text =
        |package: &toml::Value, key: &str| package.get(key).and_then(toml::Value::as_str).map(str::to_owned);
    // Cargo.lock adds a version to the name of a dependency if the name is ambiguous.
    let lists = |table: &toml::Value, key: &str, name: &str| {
        let list = table.get(key).and_then(toml::Value::as_array).into_iter().flatten();
        list.filter_map(toml::Value::as_str).any(|entry| entry.split(' ').next() == Some(name))
    };
    let mut versions: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut findings = Vec::new();
    for package in packages {
        let (Some(name), Some(version)) = (text(package, "name"), text(package, "version")) else { continue };
        for ban in
            entries(policy, "bans", "deny").iter().filter(|ban| text(ban, "crate").as_ref() == Some(&name))
        {
            let reason = text(ban, "reason").unwrap_or_default();
            // Only the `wrappers` of a ban may depend on the crate.
            let users = packages.iter().filter(|user| lists(user, "dependencies", &name));
            for user in
                users.filter_map(|user| text(user, "name")).filter(|user| !lists(ban, "wrappers", user))
            {
                findings.push(format!("Cargo.lock: {user} uses {name} {version}, which is banned: {reason}"));
            }
        }
        if let Some(source) = text(package, "source").filter(|source| source != REGISTRY) {
            findings
                .push(format!("Cargo.lock: {name} {version} comes from {source}: use the official registry"));
        }
        versions.entry(name).or_default().insert(version);
    }
    let several: Vec<String> =
        versions.into_iter().filter(|(_, versions)| versions.len() > 1).map(|(name, _)| name).collect();
    if !several.is_empty() {
        eprintln!("deny: crates with more than one version: {}", several.join(" "));
    }
    findings
}

/// Checks licences and rejects wildcard version requirements.
fn licences(policy: &Table, metadata: &Value) -> Vec<String> {
    let allowed: BTreeSet<&str> =
        entries(policy, "licenses", "allow").iter().filter_map(toml::Value::as_str).collect();
    let packages = metadata["packages"].as_array().map(Vec::as_slice).unwrap_or_default();
    let mut findings = Vec::new();
    for package in packages {
        let name = package["name"].as_str().unwrap_or_default();
        if package["source"].is_null() {
            let dependencies = package["dependencies"].as_array().map(Vec::as_slice).unwrap_or_default();
            let any = dependencies.iter().filter(|it| it["req"] == "*" && it["path"].is_null());
            findings.extend(
                any.map(|it| format!("{name} depends on {} with version `*`: specify a version", it["name"])),
            );
            continue;
        }
        let licence = package["license"].as_str().unwrap_or_default();
        if !licence::is_allowed(licence, &|word| allowed.contains(word)) {
            findings.push(format!("{name} has the licence {licence:?}, which deny.toml does not allow"));
        }
    }
    findings
}

enum Advisories {
    Fine,
    Found(String),
    /// The check could not run, for this reason.
    Unknown(String),
}

fn advisories() -> Result<Advisories> {
    let run = |arguments: &[&str]| workspace::cargo().args(arguments).output().context("cannot run cargo");
    if !run(&["deny", "--version"])?.status.success() {
        return Ok(Advisories::Unknown("install the tool with `cargo install cargo-deny`".into()));
    }
    let output = run(&["deny", "check", "--hide-inclusion-graph", "advisories"])?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Ok(if output.status.success() {
        Advisories::Fine
    } else if stderr.contains("error[") {
        Advisories::Found(stderr)
    } else {
        // Real findings have an error code. Any other failure means that the check did not run.
        Advisories::Unknown(format!("cargo deny failed: {}", stderr.lines().next_back().unwrap_or_default()))
    })
}

/// Returns the metadata of the crates for this platform, which cargo has already downloaded.
pub fn metadata() -> Result<Value> {
    metadata_for(&workspace::host_platform()?)
}

/// Like [`metadata`], with the dependencies of another Rust target.
pub fn metadata_for(platform: &str) -> Result<Value> {
    let arguments =
        ["metadata", "--format-version", "1", "--locked", "--all-features", "--filter-platform", platform];
    let output = workspace::cargo().args(arguments).output().context("cannot run cargo metadata")?;
    if !output.status.success() {
        bail!("cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn table(file: &str) -> Result<Table> {
    let text =
        fs::read_to_string(workspace::root().join(file)).with_context(|| format!("cannot read {file}"))?;
    text.parse().with_context(|| format!("{file} is not valid TOML"))
}

fn entries<'a>(policy: &'a Table, section: &str, key: &str) -> &'a [toml::Value] {
    let list = policy.get(section).and_then(|section| section.get(key)).and_then(toml::Value::as_array);
    list.map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const POLICY: &str = r#"
        licenses.allow = ["MIT"]
        bans.deny = [{ crate = "openssl-sys", wrappers = ["fork"], reason = "TLS is rustls" }]
    "#;

    #[test]
    fn banned_crates_and_unofficial_sources_are_reported() {
        let lock = format!(
            r#"package = [
                {{ name = "ours", version = "1", dependencies = ["openssl-sys 2"] }},
                {{ name = "openssl-sys", version = "2", source = "{REGISTRY}" }},
                {{ name = "fork", version = "3", source = "git+https://example.org/f", dependencies = ["openssl-sys"] }},
            ]"#
        );

        let findings = locked(&POLICY.parse().unwrap(), &lock.parse().unwrap());

        assert_eq!(findings.len(), 2, "{findings:?}");
        assert!(findings[0].contains("ours uses openssl-sys 2, which is banned: TLS"), "{findings:?}");
        assert!(findings[1].contains("fork 3 comes from git+"), "{findings:?}");
    }

    #[test]
    fn disallowed_licences_and_wildcard_versions_are_reported() {
        let metadata = json!({ "packages": [
            { "name": "ours", "source": null, "dependencies": [
                { "name": "any", "req": "*", "path": null }, { "name": "near", "req": "*", "path": "/near" } ] },
            { "name": "free", "source": REGISTRY, "license": "MIT OR GPL-3.0" },
            { "name": "bound", "source": REGISTRY, "license": "MIT AND GPL-3.0" },
            { "name": "silent", "source": REGISTRY, "license": null },
        ] });

        let findings = licences(&POLICY.parse().unwrap(), &metadata);

        let about = |name: &str| findings.iter().any(|finding| finding.contains(name));
        assert_eq!(
            (findings.len(), about("\"any\""), about("bound"), about("silent")),
            (3, true, true, true)
        );
    }
}
