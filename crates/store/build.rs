//! Embeds the SQL files, so that adding a statement means adding one file. See `src/sql.rs`. It also defines a
//! constant for each flag in those files. See `src/flag.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() {
    let source = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it")).join("src");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    let drivers = entries(&source.join("driver")).into_iter().filter(|folder| folder.is_dir());
    let folders = drivers.map(|driver| (stem(&driver), driver.join("sql"))).filter(|(_, sql)| sql.is_dir());
    let mut names = BTreeSet::new();
    let mut texts = Vec::new();
    for (set, folder) in folders.chain([("portable".to_owned(), source.join("sql"))]) {
        println!("cargo::rerun-if-changed={}", folder.display());
        let mut files = BTreeMap::new();
        collect(&folder, &mut files);
        let mut table = String::new();
        for (name, path) in files {
            writeln!(table, "({name:?}, include_str!({:?})),", path.to_string_lossy()).unwrap();
            texts.push((name.clone(), fs::read_to_string(&path).expect("cannot read an SQL file")));
            names.insert(name);
        }
        fs::write(out.join(format!("{set}.rs")), format!("&[{table}]")).expect("cannot write to OUT_DIR");
    }
    let all = names.iter().map(|name| name.to_uppercase()).collect::<Vec<_>>().join(", ");
    let mut constants = format!("pub(crate) const ALL: &[File] = &[{all}];\n");
    for name in names {
        writeln!(constants, "pub(crate) const {}: File = File({name:?});", name.to_uppercase()).unwrap();
    }
    fs::write(out.join("names.rs"), constants).expect("cannot write to OUT_DIR");
    fs::write(out.join("flags.rs"), flag_constants(&texts)).expect("cannot write to OUT_DIR");
}

/// Returns the source of the `Flag` constants. `files` has the name and text of each SQL file.
fn flag_constants(files: &[(String, String)]) -> String {
    let tables = files.iter().filter(|(name, _)| name.starts_with("create_"));
    let columns: BTreeSet<&str> = tables.flat_map(|(_, text)| text.lines().filter_map(first_word)).collect();
    let all: String = files.iter().map(|(_, text)| text.as_str()).collect();
    let mut constants = String::new();
    for flag in flag_names(&all) {
        let lint = if columns.contains(flag.as_str()) { "#[allow(dead_code)] " } else { "" };
        let upper = flag.to_uppercase();
        let prefix = if flag == upper { "STATUS_" } else { "" };
        writeln!(constants, "    {lint}pub(crate) const {prefix}{upper}: Self = Self({flag:?});").unwrap();
    }
    format!("impl Flag {{\n{constants}}}\n")
}

/// Returns the names in all `-- ?` conditions of `sql`.
fn flag_names(sql: &str) -> BTreeSet<String> {
    let mut flags = BTreeSet::new();
    let mut macro_name = "";
    for line in sql.lines() {
        if let Some(head) = line.strip_prefix("-- @define ") {
            macro_name = before(head, '(');
        }
        let Some((_, rest)) = line.split_once("-- ? ") else { continue };
        for name in before(rest, ':').split_whitespace().map(|term| term.trim_start_matches('!')) {
            if let Some((prefix, _)) = name.split_once('{') {
                // A name such as `keep_{column}` ends in the macro's only parameter, so each call has its own flag.
                let call = format!("@{macro_name}(");
                flags.extend(sql.split(&call).skip(1).map(|rest| format!("{prefix}{}", before(rest, ')'))));
            } else {
                flags.insert(name.to_owned());
            }
        }
    }
    flags
}

/// Returns the first word of a line without its quotes. In a CREATE TABLE, that is usually the name of a column.
fn first_word(line: &str) -> Option<&str> {
    line.split_whitespace().next().map(|word| word.trim_matches(['"', '`']))
}

/// Returns `text` up to the first `end`, or all of it.
fn before(text: &str, end: char) -> &str {
    text.split_once(end).map_or(text, |(start, _)| start)
}

/// Adds the SQL files below `folder`, by name.
fn collect(folder: &Path, files: &mut BTreeMap<String, PathBuf>) {
    for path in entries(folder) {
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "sql") {
            assert!(files.insert(stem(&path), path.clone()).is_none(), "{} exists twice", path.display());
        }
    }
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).expect("cannot list a source folder").map(|entry| entry.unwrap().path()).collect()
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
