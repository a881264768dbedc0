//! Embeds the SQL files, so that adding a statement means adding one file. See `src/sql.rs`.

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
    for (set, folder) in folders.chain([("portable".to_owned(), source.join("sql"))]) {
        println!("cargo::rerun-if-changed={}", folder.display());
        let mut files = BTreeMap::new();
        collect(&folder, &mut files);
        let mut table = String::new();
        for (name, path) in files {
            writeln!(table, "({name:?}, include_str!({:?})),", path.to_string_lossy()).unwrap();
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
