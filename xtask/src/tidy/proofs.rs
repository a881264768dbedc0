//! Checks that every test named in `proof/*.tsv` or `docs/internals` exists.

use std::path::Path;

/// Returns true if `FILE::TEST` exists. `FILE` is relative to `crates/`, `proof/` or the root.
pub fn exists(proof: &str, file: impl Fn(&str) -> Option<String>) -> bool {
    let Some((path, test)) = proof.split_once("::") else { return false };
    ["crates/", "proof/", ""]
        .iter()
        .find_map(|folder| file(&format!("{folder}{path}")))
        .is_some_and(|text| ["(", "<"].iter().any(|next| text.contains(&format!("fn {test}{next}"))))
}

pub fn check(root: &Path, path: &Path, content: &str) -> Vec<String> {
    let is_index = path.starts_with("proof") && path.extension().is_some_and(|extension| extension == "tsv");
    if !is_index && !path.starts_with("docs/internals") {
        return Vec::new();
    }
    let read = |file: &str| std::fs::read_to_string(root.join(file)).ok();
    let mut findings = Vec::new();
    for (number, line) in content.lines().enumerate() {
        let quoted = line.split('`').skip(1).step_by(2);
        for proof in quoted.filter(|quoted| quoted.contains(".rs::") && !exists(quoted, read)) {
            findings.push(format!(
                "{}:{}: the test {proof} does not exist: update the reference",
                path.display(),
                number + 1
            ));
        }
    }
    findings
}
