//! Checks the links, images and anchors of the built site. Links to other sites are not followed.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use super::{Files, has_extension};

/// Returns a line for each broken link.
pub fn check(site: &Files) -> Vec<String> {
    let pages = pages(site);
    let anchors: BTreeMap<_, Vec<_>> =
        pages.iter().map(|(page, html)| (page, attributes(html, "id").collect())).collect();
    let mut broken = Vec::new();
    for (page, html) in &pages {
        let links = attributes(html, "href").chain(attributes(html, "src"));
        for link in links.filter(|link| !is_external(link)) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let has_anchor = |target| anchors.get(target).is_some_and(|ids| ids.contains(&anchor));
            let problem = match resolve(page, path).and_then(|target| site.get_key_value(&target)) {
                None => "no such file",
                Some((target, _)) if !anchor.is_empty() && !has_anchor(target) => "no such heading",
                Some(_) => continue,
            };
            broken.push(format!("{}: {link}: {problem}", page.display()));
        }
    }
    broken
}

/// Returns the path and text of each HTML file.
pub fn pages(site: &Files) -> Vec<(PathBuf, String)> {
    let pages = site.iter().filter(|(path, _)| has_extension(path, "html"));
    pages.map(|(path, html)| (path.clone(), String::from_utf8_lossy(html).into_owned())).collect()
}

/// Returns an attribute's values in all tags. mdBook escapes `<` in text, and puts values in double quotes.
pub fn attributes<'a>(html: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    let start = format!(" {name}=\"");
    html.split('<').filter_map(move |rest| {
        let (tag, _) = rest.split_once('>')?;
        let (_, value) = tag.split_once(&start)?;
        value.split('"').next()
    })
}

/// Returns the path that a link without an anchor leads to, or `None` if the link is absolute or leaves the root.
pub fn resolve(page: &Path, link: &str) -> Option<PathBuf> {
    if link.is_empty() {
        return Some(page.into());
    }
    let mut target = page.parent()?.to_path_buf();
    for component in Path::new(link).components() {
        match component {
            Component::Normal(name) => target.push(name),
            Component::ParentDir => target = target.parent()?.into(),
            Component::CurDir => {}
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(target)
}

fn is_external(link: &str) -> bool {
    ["https://", "http://", "mailto:"].iter().any(|scheme| link.starts_with(scheme))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::docs::files;

    fn broken(html: &str) -> Vec<String> {
        let page = format!(r#"<h1 id="own">{html}"#);
        check(&files(&[("docs/a.html", &page), ("b.html", r#"<h2 id="顺序"><code> id="text"</code>"#)]))
    }

    #[test]
    fn links_to_existing_headings_and_other_sites_pass() {
        for link in ["#own", "./a.html", "../b.html#顺序", "https://example.com/#x"] {
            assert!(broken(&format!(r#"<a href="{link}">"#)).is_empty(), "{link}");
        }
    }

    #[test]
    fn a_broken_link_is_reported_with_its_page() {
        for (link, missing) in [
            ("b.html", "file"),
            ("/b.html", "file"),
            ("../../b.html", "file"),
            ("#顺序", "heading"),
            ("../b.html#own", "heading"),
            ("../b.html#text", "heading"),
        ] {
            let expected = format!("docs/a.html: {link}: no such {missing}");

            assert_eq!(broken(&format!(r#"<a href="{link}">"#)), [expected]);
        }
    }

    #[test]
    fn a_missing_image_is_reported() {
        assert_eq!(broken(r#"<img alt="" src="a.png">"#), ["docs/a.html: a.png: no such file"]);
    }
}
