//! Checks that every test function is listed in its suite's macro, because an unlisted one would never run.

fn written<'s>(sources: &[&'s str]) -> Vec<&'s str> {
    let marked = |source: &'s str| {
        source.split("\npub async fn ").skip(1).filter_map(|function| {
            let (name, rest) = function.split_once('<')?;
            let (arguments, _) = rest.split_once('(')?.1.split_once(')')?;
            (arguments.trim().trim_end_matches(',') == "kind: F::Kind").then_some(name)
        })
    };
    let mut names: Vec<&str> = sources.iter().flat_map(|source| marked(source)).collect();
    names.sort_unstable();
    names
}

fn listed(suite: &str) -> Vec<&str> {
    let (_, rest) = suite.split_once("expand_suite! {").expect("the suite calls expand_suite!");
    let (list, _) = rest.split_once("};").unwrap_or((rest, ""));
    let mut names: Vec<&str> = list
        .lines()
        .filter_map(|line| line.trim().strip_suffix(','))
        .filter(|name| {
            name.contains('_') && name.chars().all(|next| next.is_ascii_lowercase() || next == '_')
        })
        .collect();
    names.sort_unstable();
    names
}

#[test]
fn every_store_behaviour_is_listed() {
    let sources = [
        include_str!("../../src/store/cancel.rs"),
        include_str!("../../src/store/claim.rs"),
        include_str!("../../src/store/payload.rs"),
        include_str!("../../src/store/settle.rs"),
        include_str!("../../src/store/sweep.rs"),
        include_str!("../../src/store/systemic_failure.rs"),
    ];
    let names = written(&sources);
    assert!(names.len() > 40, "too few test functions were found: {names:?}");
    assert_eq!(names, listed(include_str!("../../src/store.rs")));
}

#[test]
fn every_inbox_behaviour_is_listed() {
    let sources = [
        include_str!("../../src/inbox/batch.rs"),
        include_str!("../../src/inbox/guard.rs"),
        include_str!("../../src/inbox/keys.rs"),
        include_str!("../../src/inbox/parking.rs"),
        include_str!("../../src/inbox/process.rs"),
        include_str!("../../src/inbox/race.rs"),
        include_str!("../../src/inbox/record.rs"),
        include_str!("../../src/inbox/rollback.rs"),
    ];
    let names = written(&sources);
    assert!(names.len() > 20, "too few test functions were found: {names:?}");
    assert_eq!(names, listed(include_str!("../../src/inbox.rs")));
}

#[test]
fn every_broker_behaviour_is_listed() {
    let sources = [
        include_str!("../../src/broker/consume.rs"),
        include_str!("../../src/broker/fault.rs"),
        include_str!("../../src/broker/publish.rs"),
    ];
    let names = written(&sources);
    assert!(names.len() > 25, "too few test functions were found: {names:?}");
    assert_eq!(names, listed(include_str!("../../src/broker.rs")));
}
