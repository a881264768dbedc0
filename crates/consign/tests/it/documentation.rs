//! The front page and the manual agree with the crate.

use std::fs;
use std::path::{Path, PathBuf};

mod snippets;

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

/// Returns the lines without their indentation, and without the empty ones.
fn unindented(code: &str) -> String {
    code.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

/// Cargo compiles these files as crates of their own, which see only the public items of `consign`.
fn outside_code() -> Vec<(PathBuf, String)> {
    let mut files = files_in(Path::new("examples"));
    files.extend(["tests/it/testing.rs", "tests/it/documentation/snippets.rs"].map(PathBuf::from));
    files.into_iter().map(|file| (file.clone(), unindented(&fs::read_to_string(file).unwrap()))).collect()
}

#[test]
fn all_rust_of_the_manual_is_quoted_from_compiled_code() {
    let compiled = outside_code();
    let mut pages = files_in(Path::new("../../docs"));
    pages.extend(["../../README.md", "../../README.zh-CN.md"].map(PathBuf::from));
    let mut blocks = 0;

    for page in pages.iter().filter(|page| page.extension().is_some_and(|it| it == "md")) {
        for block in fs::read_to_string(page).unwrap().split("```rust").skip(1) {
            let code = unindented(block.split_once("```").unwrap().0);
            assert!(compiled.iter().any(|(_, text)| text.contains(&code)), "{}:\n{code}", page.display());
            blocks += 1;
        }
    }

    assert!(blocks > 0);
}

#[test]
fn the_examples_and_the_manual_need_none_of_our_other_crates() {
    let manifest = include_str!("../../Cargo.toml");
    let dependencies = manifest.lines().filter(|line| line.starts_with("consign-"));
    let crates: Vec<String> =
        dependencies.map(|line| line.split(['.', ' ']).next().unwrap().replace('-', "_")).collect();
    assert!(crates.iter().any(|name| name == "consign_core"), "{crates:?}");

    for (file, text) in outside_code() {
        assert!(!crates.iter().any(|name| text.contains(&format!("{name}::"))), "{}", file.display());
    }
}
