//! The front page and the guide agree with the crate.

const GUIDE: &str = include_str!("../../../../docs/guides/rust.md");

#[test]
fn every_cargo_feature_is_on_the_front_page_and_in_the_guide() {
    let (_, features) = include_str!("../../Cargo.toml").split_once("[features]\n").unwrap();
    let lines = features.lines().take_while(|line| !line.starts_with('['));
    let names: Vec<&str> = lines.filter_map(|line| Some(line.split_once(" = [")?.0)).collect();
    assert!(names.contains(&"aws"), "{names:?}");

    for name in names.into_iter().filter(|name| !["default", "failpoints"].contains(name)) {
        let row = format!("| `{name}` |");
        assert!(include_str!("../../src/lib.rs").contains(&row) && GUIDE.contains(&row), "{name}");
    }
}

#[test]
fn the_first_program_of_the_guide_is_a_compiled_example() {
    let (_, program) = GUIDE.split_once("```rust\n").unwrap();
    let (program, _) = program.split_once("```").unwrap();

    assert!(include_str!("../../examples/first_event.rs").ends_with(program));
}

#[test]
fn the_guide_quotes_the_order_service() {
    let unindented = |code: &str| code.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let example = unindented(include_str!("../../examples/order_api.rs"));

    for heading in ["## Give a handler state", "## Stop and supervise the service"] {
        let (_, rest) = GUIDE.split_once(heading).unwrap();
        let (section, _) = rest.split_once("\n## ").unwrap();
        assert!(section.contains("```rust\n"), "{heading}");
        for block in section.split("```rust\n").skip(1) {
            let (code, _) = block.split_once("```").unwrap();
            assert!(example.contains(&unindented(code)), "{code}");
        }
    }
}
