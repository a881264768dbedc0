//! Checks that every test function is listed in its suite's macro, because an unlisted one would never run.

use std::fs::{read_dir, read_to_string};
use std::path::Path;

fn written(source: &str) -> Vec<&str> {
    let tests = source.split("\npub async fn ").skip(1).filter_map(|function| {
        let (name, rest) = function.split_once('<')?;
        let (arguments, _) = rest.split_once('(')?.1.split_once(')')?;
        (arguments.trim().trim_end_matches(',') == "kind: F::Kind").then_some(name)
    });
    let mut names: Vec<&str> = tests.collect();
    names.sort_unstable();
    names
}

fn listed(suite: &str) -> Vec<&str> {
    let macros = suite.split("\nmacro_rules! ").skip(1).map(|rest| rest.split_once("\n}").unwrap().0);
    let lists = macros.flat_map(|body| body.split(": [").skip(1)).map(|rest| rest.split_once(']').unwrap().0);
    let mut names: Vec<&str> =
        lists.flat_map(|list| list.split(',')).map(str::trim).filter(|name| !name.is_empty()).collect();
    names.sort_unstable();
    names
}

#[test]
fn every_behaviour_is_listed_in_its_suite() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for (suite, more_than) in [("store", 40), ("ordered", 15), ("inbox", 20), ("broker", 25)] {
        let files = read_dir(root.join(suite)).unwrap();
        let sources: String = files.map(|file| read_to_string(file.unwrap().path()).unwrap()).collect();

        let names = written(&sources);

        assert!(names.len() > more_than, "too few {suite} tests were found: {names:?}");
        assert_eq!(names, listed(&read_to_string(root.join(format!("{suite}.rs"))).unwrap()), "{suite}");
    }
}
