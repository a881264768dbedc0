//! `consign version`: describes this build. `--version` prints only the first line, which scripts parse.

use consign_operations::output::{self, Exit};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Empty if `build.rs` recorded no commit.
const COMMIT: &str = env!("CONSIGN_COMMIT");
/// The format of the rows and queue files that this build writes. `CONTRIBUTING.md` lists that of each release.
const DATA_FORMAT: u32 = 11;
const FEATURES: [(&str, bool); 7] = [
    ("aws", cfg!(feature = "aws")),
    ("failpoints", cfg!(feature = "failpoints")),
    ("kafka", cfg!(feature = "kafka")),
    ("mutants", cfg!(feature = "mutants")),
    ("otel", cfg!(feature = "otel")),
    ("tools", cfg!(feature = "tools")),
    ("vendored-openssl", cfg!(feature = "vendored-openssl")),
];

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign version\n  consign version --json")]
pub struct Arguments {
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(arguments: &Arguments) -> anyhow::Result<Exit> {
    let commit = match COMMIT {
        "" => None,
        commit => Some(commit),
    };
    let features: Vec<&str> =
        FEATURES.into_iter().filter_map(|(name, is_on)| is_on.then_some(name)).collect();
    if arguments.json {
        output::print_json(&serde_json::json!({
            "version": VERSION, "commit": commit, "features": features, "data_format": DATA_FORMAT,
        }))?;
    } else {
        let commit = commit.unwrap_or("unknown");
        let features = if features.is_empty() { "none".to_owned() } else { features.join(" ") };
        output::print(format_args!(
            "consign {VERSION}\ncommit: {commit}\nfeatures: {features}\ndata format: {DATA_FORMAT}\n"
        ))?;
    }
    Ok(Exit::Fine)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn every_cargo_feature_is_listed() {
        let manifest: toml::Table = toml::from_str(include_str!("../../Cargo.toml")).unwrap();
        let declared = manifest["features"].as_table().unwrap().keys().map(String::as_str);
        let mut declared: Vec<&str> = declared.filter(|name| *name != "default").collect();
        declared.sort_unstable();

        assert_eq!(declared, FEATURES.map(|(name, _)| name));
    }

    #[test]
    fn the_data_format_is_the_last_released_one_or_the_next() {
        let dumps = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/chain/upgrade");
        let is_released = |format: u32| dumps.join(format!("format{format}")).is_dir();

        assert!(is_released(DATA_FORMAT - 1) && !is_released(DATA_FORMAT + 1));
    }
}
