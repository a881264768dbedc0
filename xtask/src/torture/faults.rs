//! Parses the fault catalogue in `proof/faults.tsv`, checks it against the code, and prints it.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::tidy::proofs;

const CATALOGUE: &str = include_str!("../../../proof/faults.tsv");
/// The source file that defines the torture's faults.
const FAULTS: &str = "proof/torture/src/fault.rs";
/// The expected number of faults for each id prefix.
const KINDS: [(char, usize); 4] = [('F', 17), ('D', 23), ('B', 29), ('E', 18)];

#[derive(Debug, PartialEq, Eq)]
struct Fault {
    number: String,
    what: String,
    automated: Automated,
    /// The tests that cover the fault, as `torture:NAME` or `FILE::TEST`.
    by: Vec<String>,
    missing: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Automated {
    Yes,
    Part,
    No,
}

impl Automated {
    fn word(self) -> &'static str {
        match self {
            Self::Yes => "yes",
            Self::Part => "part",
            Self::No => "no",
        }
    }
}

/// Checks and prints the catalogue for `cargo xtask torture --list`.
pub fn list(root: &Path, as_json: bool) -> Result<()> {
    let faults = read(CATALOGUE)?;
    let findings = findings(&faults, |file| std::fs::read_to_string(root.join(file)).ok());
    ensure!(findings.is_empty(), "proof/faults.tsv:\n{}", findings.join("\n"));
    if as_json {
        println!("{}", document(&faults));
        return Ok(());
    }
    for fault in &faults {
        println!("{:<4} {:<5} {}", fault.number, fault.automated.word(), fault.what);
        for proof in &fault.by {
            println!("           by {proof}");
        }
        if !fault.missing.is_empty() {
            println!("           missing: {}", fault.missing);
        }
    }
    let count = |automated| faults.iter().filter(|fault| fault.automated == automated).count();
    println!(
        "{} faults: {} automated, {} partly automated, {} not automated",
        faults.len(),
        count(Automated::Yes),
        count(Automated::Part),
        count(Automated::No)
    );
    Ok(())
}

fn document(faults: &[Fault]) -> Value {
    let rows = faults.iter().map(|fault| {
        json!({
            "number": fault.number, "fault": fault.what, "automated": fault.automated.word(), "by": fault.by,
            "missing": fault.missing,
        })
    });
    json!({ "faults": rows.collect::<Vec<_>>() })
}

fn read(text: &str) -> Result<Vec<Fault>> {
    let rows = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    rows.map(row).collect()
}

fn row(line: &str) -> Result<Fault> {
    let cells: Vec<&str> = line.split('\t').map(str::trim).collect();
    let [number, what, by, missing, automated] = cells.as_slice() else {
        bail!("{line:?} has {} cells instead of 5", cells.len());
    };
    let automated = [Automated::Yes, Automated::Part, Automated::No]
        .into_iter()
        .find(|known| known.word() == *automated)
        .with_context(|| format!("{number}: expected yes, part or no, but found {automated:?}"))?;
    Ok(Fault {
        number: (*number).to_owned(),
        what: (*what).to_owned(),
        automated,
        by: by.split_whitespace().map(|proof| proof.trim_matches('`').to_owned()).collect(),
        missing: (*missing).to_owned(),
    })
}

/// Returns the problems in the catalogue. `file` reads a file of the repository.
fn findings(faults: &[Fault], file: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let wanted: Vec<String> = KINDS
        .iter()
        .flat_map(|&(kind, last)| (1..=last).map(move |number| format!("{kind}{number}")))
        .collect();
    let found: Vec<&str> = faults.iter().map(|fault| fault.number.as_str()).collect();
    let mut findings = Vec::new();
    if found != wanted {
        findings.push(format!("the fault ids are {found:?} instead of {wanted:?}"));
    }
    let torture = file(FAULTS).unwrap_or_default();
    for fault in faults {
        let number = &fault.number;
        if (fault.automated == Automated::No) != fault.by.is_empty() {
            findings
                .push(format!("{number}: list tests if and only if the fault is at least partly automated"));
        }
        if (fault.automated == Automated::Yes) != fault.missing.is_empty() {
            findings.push(format!(
                "{number}: describe what is missing if and only if the fault is not fully automated"
            ));
        }
        for proof in &fault.by {
            let exists = match proof.strip_prefix("torture:") {
                Some(name) => {
                    torture.contains(&format!("point(\"{name}\")"))
                        || torture.contains(&format!("entry(\"{name}\""))
                }
                None => proofs::exists(proof, &file),
            };
            if !exists {
                findings.push(format!("{number}: {proof} does not exist"));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace;

    #[test]
    fn every_fault_is_listed_once_and_every_test_it_names_exists() {
        let faults = read(CATALOGUE).unwrap();

        let findings = findings(&faults, |file| std::fs::read_to_string(workspace::root().join(file)).ok());

        assert_eq!(faults.len(), 87);
        assert_eq!(findings, [""; 0]);
    }

    #[test]
    fn missing_tests_and_missing_reasons_are_reported() {
        let table = "F1\ta\t`torture:gone` `x.rs::here` `x.rs::gone`\t\tyes\nF2\tb\t\t\tno\n";

        let findings = findings(&read(table).unwrap(), |_| Some("fn here() {}".into()));

        assert!(findings.iter().any(|finding| finding == "F1: torture:gone does not exist"), "{findings:?}");
        assert!(findings.iter().any(|finding| finding == "F1: x.rs::gone does not exist"), "{findings:?}");
        assert!(!findings.iter().any(|finding| finding.contains("x.rs::here")), "{findings:?}");
        assert!(
            findings.iter().any(|finding| finding.starts_with("F2: describe what is missing")),
            "{findings:?}"
        );
    }
}
