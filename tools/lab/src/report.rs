//! Prints the results as a table or as JSON.

use consign_operations::output::{self, Table};
use serde::Serialize;

use super::Comparison;
use super::audit::Found;
use super::text::{Language, Words};

pub struct Report<'a> {
    pub compared: &'a [Comparison],
}

#[derive(Serialize)]
struct Document {
    scenarios: Vec<Entry>,
    passed: bool,
}

#[derive(Serialize)]
struct Entry {
    id: &'static str,
    backend: &'static str,
    naive: Found,
    consign: Found,
}

impl Report<'_> {
    pub fn passed(&self) -> bool {
        self.compared.iter().all(Comparison::passed)
    }

    pub fn print_json(&self) -> anyhow::Result<()> {
        let entry = |compared: &Comparison| Entry {
            id: compared.id.name(),
            backend: compared.backend.name(),
            naive: compared.naive.found,
            consign: compared.consign.found,
        };
        let document =
            Document { scenarios: self.compared.iter().map(entry).collect(), passed: self.passed() };
        Ok(output::print_json(&document)?)
    }

    pub fn print_table(&self, language: Language) -> anyhow::Result<()> {
        let words = language.words();
        let headings = [words.scenario, words.backend, words.failure, words.naive, words.consign];
        let mut table = Table::new(headings.map(str::to_uppercase));
        for compared in self.compared {
            let [naive, consign] =
                [&compared.naive, &compared.consign].map(|result| describe(result.found, words));
            let title = language.story(compared.id).title;
            table.row([compared.id.name(), compared.backend.name(), title, &naive, &consign]);
        }
        output::print(&table)?;
        let verdict = if self.passed() { words.passed } else { words.failed };
        Ok(output::print(format!("{verdict}\n"))?)
    }
}

/// Lists the nonzero defect counts.
fn describe(found: Found, words: &Words) -> String {
    let figures = [(words.lost, found.lost), (words.doubled, found.doubled), (words.wrong, found.wrong)];
    let defects = figures.iter().filter(|(_, count)| *count != 0);
    let defects: Vec<String> = defects.map(|(word, count)| format!("{word} {count}")).collect();
    if defects.is_empty() { words.no_defect.into() } else { defects.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::super::runner::SideResult;
    use super::super::sandbox::Backend;
    use super::super::scenario::Scenario;
    use super::*;

    fn compared(naive: Found, consign: Found) -> Comparison {
        let [naive, consign] = [naive, consign].map(|found| SideResult { found, timeline: Vec::new() });
        Comparison { id: Scenario::CommitThenSend, backend: Backend::Embedded, naive, consign }
    }

    #[test]
    fn each_result_is_described_in_words() {
        let words = Language::En.words();

        assert_eq!(describe(Found::default(), words), "no defect");
        assert_eq!(describe(Found { lost: 2, wrong: 1, ..Found::default() }, words), "lost 2, wrong 1");
    }

    #[test]
    fn a_run_passes_only_when_the_naive_side_fails_and_the_other_does_not() {
        let clean = Found::default();
        let lost = Found { lost: 1, ..Found::default() };
        let wrong = Found { wrong: 1, ..Found::default() };
        let passed = |naive, consign| Report { compared: &[compared(naive, consign)] }.passed();

        assert!(passed(lost, clean));
        assert!(!passed(clean, clean), "the naive side did not show its defect");
        assert!(!passed(wrong, clean), "the naive side showed a different defect than expected");
        assert!(!passed(lost, wrong), "the side with consign has a defect");
    }
}
