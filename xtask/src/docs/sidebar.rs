//! Makes the sidebar from the table of contents in `docs/README.md`.
//!
//! Each `##` heading there is a part of the sidebar, and each list item that starts with a link is a page.
//! Further links on an item's line, such as a translation, are nested below that page.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::{Files, has_extension, links};

const CONTENTS: &str = "docs/README.md";
/// The pages above the first part. mdBook copies the first one to `index.html`, so that one must be in the root.
const FRONT: [(&str, &str); 3] =
    [("Overview", "README.md"), ("概览", "README.zh-CN.md"), ("Contents", CONTENTS)];
/// This page has its own list, whose pages are nested below it.
const DECISIONS: &str = "docs/internals/README.md";

/// Returns the text of `SUMMARY.md`. Fails unless it has every Markdown file exactly once.
pub fn summary(repository: &Files) -> Result<String> {
    let unlisted = repository.keys().filter(|path| has_extension(path, "md")).cloned().collect();
    let mut sidebar = Sidebar { repository, unlisted, lines: Vec::new() };
    for (title, page) in FRONT {
        sidebar.add_page("", title, Path::new(page))?;
    }
    sidebar.add_list(CONTENTS, 0)?;

    let omitted: Vec<_> = sidebar.unlisted.iter().map(|page| page.to_string_lossy()).collect();
    ensure!(omitted.is_empty(), "the sidebar omits {}; list every page in {CONTENTS}", omitted.join(", "));
    Ok(sidebar.lines.join("\n"))
}

struct Sidebar<'a> {
    repository: &'a Files,
    unlisted: BTreeSet<PathBuf>,
    lines: Vec<String>,
}

impl Sidebar<'_> {
    fn add_list(&mut self, list: &str, depth: usize) -> Result<()> {
        let text = String::from_utf8_lossy(&self.repository[Path::new(list)]);
        for line in text.lines() {
            if let Some(part) = line.strip_prefix("## ") {
                self.lines.push(format!("\n# {part}\n"));
            }
            for (position, (title, link)) in links_of_item(line).into_iter().enumerate() {
                let page = links::resolve(Path::new(list), link)
                    .with_context(|| format!("{list} lists {link}, which is outside the repository"))?;
                let depth = if position == 0 { depth } else { depth + 1 };
                self.add_page(&format!("{}- ", "  ".repeat(depth)), title, &page)?;
                if page == Path::new(DECISIONS) {
                    self.add_list(DECISIONS, depth + 1)?;
                }
            }
        }
        Ok(())
    }

    fn add_page(&mut self, bullet: &str, title: &str, page: &Path) -> Result<()> {
        let name = page.display();
        ensure!(self.unlisted.remove(page), "{name} is not a page, or is listed twice; correct {CONTENTS}");
        self.lines.push(format!("{bullet}[{title}]({name})"));
        Ok(())
    }
}

/// Returns the title and target of each link, if the line is a list item that starts with a link.
fn links_of_item(line: &str) -> Vec<(&str, &str)> {
    let unnumbered = line.trim_start_matches(|character: char| character.is_ascii_digit());
    let item = line.strip_prefix("- [").or_else(|| unnumbered.strip_prefix(". ["));
    let links = item.unwrap_or_default().split('[').filter_map(|link| {
        let (title, rest) = link.split_once("](")?;
        Some((title, rest.split_once(')')?.0))
    });
    links.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::docs::files;

    fn summary_of(contents: &str, pages: &[(&str, &str)]) -> Result<String> {
        let front = [("README.md", ""), ("README.zh-CN.md", ""), (CONTENTS, contents)];
        summary(&files(&[&front, pages].concat()))
    }

    #[test]
    fn translations_and_decisions_are_nested_below_their_page() {
        let contents = "## Start\n- [A](a.md) ([中文](../b.md)): words\n- [Why](internals/README.md)";
        let pages = [("docs/a.md", ""), ("b.md", ""), (DECISIONS, "12. [C](../c.md)"), ("docs/c.md", "")];

        let summary = summary_of(contents, &pages).unwrap();

        assert_eq!(
            summary.split_once("\n# Start\n\n").unwrap().1,
            "- [A](docs/a.md)\n  - [中文](b.md)\n- [Why](docs/internals/README.md)\n  - [C](docs/c.md)"
        );
    }

    #[test]
    fn an_omitted_repeated_or_missing_page_is_an_error() {
        for (contents, expected) in [
            ("See [A](a.md).", "the sidebar omits docs/a.md"),
            ("- [A](a.md)\n- [A](a.md)", "docs/a.md is not a page, or is listed twice"),
            ("- [A](a.md)\n- [B](b.md)", "docs/b.md is not a page"),
        ] {
            let error = summary_of(contents, &[("docs/a.md", "")]).unwrap_err().to_string();

            assert!(error.starts_with(expected), "{error}");
        }
    }
}
