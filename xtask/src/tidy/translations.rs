//! Checks that each Chinese page has the headings and code blocks of its English page, in the same order.
//!
//! Tests run only the English pages, so the code must be equal. A translation may change the text of a heading, the
//! `#` comments of an indented block, and the labels of a diagram in a `text` block.

use std::path::Path;

const SUFFIX: &str = ".zh-CN.md";
const FENCE: &str = "```";

#[derive(Debug, PartialEq, Eq)]
enum Part<'a> {
    Heading { level: usize },
    Fenced { language: &'a str, lines: Vec<&'a str> },
    IndentedLine(&'a str),
}

/// Returns the first difference of each translation.
pub fn check(files: &[(&Path, String)]) -> Vec<String> {
    let mut findings = Vec::new();
    for (file, translation) in files {
        let Some(stem) = file.to_str().and_then(|name| name.strip_suffix(SUFFIX)) else { continue };
        let english = format!("{stem}.md");
        let finding = match files.iter().find(|(other, _)| *other == Path::new(&english)) {
            Some((_, original)) => first_difference(original, translation).map(|(english_line, line)| {
                format!(
                    "{line}: the headings or code blocks differ from {english}:{english_line}; make the same \
                     change in both pages"
                )
            }),
            None => Some(format!("1: the English page {english} does not exist; rename or remove this page")),
        };
        findings.extend(finding.map(|finding| format!("{}:{finding}", file.display())));
    }
    findings
}

/// Returns the line in each page. A page that has no further part gives its last line.
fn first_difference(original: &str, translation: &str) -> Option<(usize, usize)> {
    let mut expected = parts(original).into_iter();
    let mut found = parts(translation).into_iter();
    loop {
        match (expected.next(), found.next()) {
            (None, None) => return None,
            (Some((_, english)), Some((_, chinese))) if corresponds(&english, &chinese) => {}
            (english, chinese) => {
                return Some((
                    english.map_or(original.lines().count(), |(line, _)| line),
                    chinese.map_or(translation.lines().count(), |(line, _)| line),
                ));
            }
        }
    }
}

fn corresponds(english: &Part<'_>, chinese: &Part<'_>) -> bool {
    if let (Part::Fenced { language: "text", .. }, Part::Fenced { language: "text", lines }) =
        (english, chinese)
        && lines.iter().any(|line| line.contains(is_chinese))
    {
        return true;
    }
    english == chinese
}

/// Whether the character is in Unicode's block of CJK Unified Ideographs.
fn is_chinese(character: char) -> bool {
    ('\u{4e00}'..='\u{9fff}').contains(&character)
}

/// Returns the headings and the code of a page, each with the number of its first line.
fn parts(page: &str) -> Vec<(usize, Part<'_>)> {
    let mut parts = Vec::new();
    let mut lines = (1..).zip(page.lines());
    // An indented line that follows prose continues its paragraph or list item.
    let mut follows_prose = false;
    while let Some((number, line)) = lines.next() {
        let level = line.len() - line.trim_start_matches('#').len();
        let part = if let Some(language) = line.trim_start().strip_prefix(FENCE) {
            let code = lines.by_ref().map(|(_, line)| line).take_while(|line| line.trim() != FENCE);
            Some(Part::Fenced { language, lines: code.collect() })
        } else if level > 0 && line[level..].starts_with(' ') {
            Some(Part::Heading { level })
        } else if line.starts_with("    ") && !follows_prose {
            Some(Part::IndentedLine(line.split_once(" # ").map_or(line, |(code, _)| code).trim_end()))
        } else {
            None
        };
        follows_prose = part.is_none() && !line.is_empty();
        parts.extend(part.map(|part| (number, part)));
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENGLISH: &str = "# Title\n\n    consign run   # starts\n\n## Steps\n1. Run\n    this:\n\n   ```sh\n   \
                           # first\n   consign migrate\n   ```\n\n```text\nrelay -> broker\n```\n";

    fn found(translation: &str) -> Vec<String> {
        check(&[(Path::new("a.md"), ENGLISH.into()), (Path::new("a.zh-CN.md"), translation.into())])
    }

    #[test]
    fn prose_headings_indented_comments_and_diagrams_may_be_translated() {
        for (english, chinese) in
            [("Steps", "步骤"), ("starts", "启动"), ("Run\n    this:", "运行："), ("broker", "消息中间件")]
        {
            assert_eq!(found(&ENGLISH.replace(english, chinese)), [""; 0], "{english}");
        }
    }

    #[test]
    fn a_difference_is_reported_with_its_line_in_both_pages() {
        for (old, new, line, english_line) in [
            ("consign run", "consign relay", 3, 3),
            ("## Steps", "### Steps", 5, 5),
            ("## Steps\n", "", 8, 5),
            ("```sh", "```console", 9, 9),
            ("# first", "# 首先", 9, 9),
            ("broker", "queue", 14, 14),
            ("```text\nrelay -> broker\n```\n", "", 13, 14),
            ("broker\n```\n", "broker\n```\n## 限制\n", 17, 16),
        ] {
            let findings = found(&ENGLISH.replace(old, new));

            let expected =
                format!("a.zh-CN.md:{line}: the headings or code blocks differ from a.md:{english_line};");
            assert!(matches!(&findings[..], [only] if only.starts_with(&expected)), "{new}: {findings:?}");
        }
    }

    #[test]
    fn a_translation_needs_its_english_page() {
        let findings = check(&[(Path::new("b.zh-CN.md"), String::new())]);

        assert!(findings[0].starts_with("b.zh-CN.md:1: the English page b.md does not exist"));
    }
}
