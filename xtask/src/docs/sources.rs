//! Adds a plain page for each source file or folder that the manual links to.
//!
//! A copy alone would not do: browsers download most source files, and many web servers list no folders.

use std::path::{Path, PathBuf};

use super::{Files, has_extension, links};

/// Adds the pages, and points the links at them. A link without a target stays, for [`links::check`] to report.
pub fn add(site: &mut Files, repository: &Files) {
    let built = site.clone();
    for (page, html) in links::pages(&built) {
        let mut rewritten = html.clone();
        for link in links::attributes(&html, "href").filter(|link| !link.contains('#')) {
            let Some(target) = links::resolve(&page, link).filter(|target| !built.contains_key(target))
            else {
                continue;
            };
            let added = if let Some(content) = repository.get(&target) {
                add_file(site, &target, content)
            } else if repository.keys().any(|path| path.starts_with(&target)) {
                add_folder(site, &target, repository)
            } else {
                continue;
            };
            rewritten = rewritten.replace(&format!("href=\"{link}\""), &href(&page, &added));
        }
        site.insert(page, rewritten.into());
    }
}

/// Returns the page that shows the file.
fn add_file(site: &mut Files, file: &Path, content: &[u8]) -> PathBuf {
    if has_extension(file, "md") {
        return file.with_extension("html");
    }
    let page = file.with_added_extension("html");
    let text = escape(str::from_utf8(content).unwrap_or("This file is not text."));
    let body = format!("<p><a {} download>Download</a></p>\n<pre>{text}</pre>", href(&page, file));
    site.insert(file.into(), content.into());
    add_page(site, &page, file, &body);
    page
}

/// Returns the page that lists all files below the folder.
fn add_folder(site: &mut Files, folder: &Path, repository: &Files) -> PathBuf {
    let page = folder.join("files.html");
    let mut items = Vec::new();
    for (file, content) in repository {
        if let Ok(name) = file.strip_prefix(folder) {
            let link = href(&page, &add_file(site, file, content));
            items.push(format!("<li><a {link}>{}</a></li>", escape(&name.to_string_lossy())));
        }
    }
    add_page(site, &page, folder, &format!("<ul>\n{}\n</ul>", items.join("\n")));
    page
}

fn add_page(site: &mut Files, page: &Path, source: &Path, body: &str) {
    let title = escape(&source.to_string_lossy());
    let home = href(page, Path::new("index.html"));
    let html = format!(
        r#"<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{title}</title>
<style>
body {{ max-width: 960px; margin: auto; padding: 1em; font: 16px/1.5 sans-serif; overflow-wrap: anywhere; }}
h1 {{ font-size: 1.3em; }}
pre {{ overflow-x: auto; tab-size: 4; font-size: 14px; }}
</style>
<a {home}>consign manual</a>
<h1>{title}</h1>
{body}
</html>
"#
    );
    site.insert(page.into(), html.into());
}

/// Returns the attribute for a relative link from `page` to `target`.
fn href(page: &Path, target: &Path) -> String {
    format!("href=\"{}{}\"", "../".repeat(page.components().count() - 1), target.display())
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::docs::files;

    fn site_with_link(link: &str) -> Files {
        let page = format!(r#"<a href="{link}">"#);
        let mut site = files(&[("index.html", ""), ("shop/README.html", ""), ("docs/a.html", &page)]);
        add(&mut site, &files(&[("shop/README.md", ""), ("shop/src/a.rs", "&Vec<u8>"), ("shop.rs", "")]));
        site
    }

    fn text<'a>(site: &'a Files, path: &str) -> &'a str {
        str::from_utf8(&site[Path::new(path)]).unwrap()
    }

    #[test]
    fn a_linked_file_is_shown_as_text_and_can_be_downloaded() {
        let site = site_with_link("../shop/src/a.rs");

        assert_eq!(text(&site, "docs/a.html"), r#"<a href="../shop/src/a.rs.html">"#);
        assert!(text(&site, "shop/src/a.rs.html").contains("<pre>&amp;Vec&lt;u8></pre>"));
        assert_eq!(text(&site, "shop/src/a.rs"), "&Vec<u8>");
    }

    #[test]
    fn a_linked_folder_lists_only_its_own_files() {
        let site = site_with_link("../shop/");

        let listed: Vec<_> = links::attributes(text(&site, "shop/files.html"), "href").collect();
        assert_eq!(listed, ["../index.html", "../shop/README.html", "../shop/src/a.rs.html"]);
        assert!(links::check(&site).is_empty());
    }

    #[test]
    fn a_link_to_a_missing_source_stays_broken() {
        assert_eq!(links::check(&site_with_link("../sho")), ["docs/a.html: ../sho: no such file"]);
    }
}
