//! What the users of an HTTP destination see.

use consign_sim::scripted::measure_all;

#[test]
fn every_script_keeps_its_limits() {
    let lines = measure_all(2);

    lines.iter().for_each(|(line, _)| println!("{line}"));
    let exceeded: Vec<_> = lines.iter().filter(|(_, is_kept)| !is_kept).map(|(line, _)| line).collect();
    assert!(exceeded.is_empty(), "{exceeded:#?}");
}
