//! Checks that the generated parts of the reference pages, and the lists in `api/`, match the definitions of the
//! commands, config keys and metrics. With `CONSIGN_WRITE_REFERENCE=1`, the tests rewrite those files instead.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use clap::{Arg, Command, CommandFactory};

use crate::Cli;
use crate::help::GROUPS;

const PART_START: &str = "<!-- generated from ";
const PART_END: &str = "<!-- end -->";

/// spring-projects/spring-modulith#818: documented defaults can drift from the code.
#[test]
fn the_config_page_matches_the_definitions_of_the_keys() {
    check_page("config.md", consign_config::reference_tables());
}

#[test]
fn the_commands_page_matches_the_definitions_of_the_commands() {
    check_page("commands.md", BTreeMap::from([("help::GROUPS".into(), format_groups(&Cli::command()))]));
}

#[test]
fn the_list_of_config_keys_is_current() {
    check_list("config.txt", consign_config::key_paths());
}

#[test]
fn the_list_of_commands_and_flags_is_current() {
    let mut cli = Cli::command().disable_help_subcommand(true).disable_help_flag(true);
    cli.build();

    check_list("commands.txt", list_command("consign", &cli, &[]));
}

#[test]
fn the_list_of_metrics_is_current() {
    check_list("metrics.txt", consign::metrics::catalog::ALL.iter().map(|it| it.name.to_owned()).collect());
}

/// Returns a line for the command and for each of its arguments and subcommands, including hidden ones and aliases.
/// A global option is listed only for the command that declares it, so those in `inherited` are left out.
fn list_command(path: &str, command: &Command, inherited: &[&Arg]) -> BTreeSet<String> {
    let mut lines = BTreeSet::from([path.to_owned()]);
    lines.extend(command.get_all_aliases().map(|alias| format!("{path} (alias {alias})")));
    for argument in command.get_arguments().filter(|argument| !inherited.contains(argument)) {
        let name = argument.get_long().map_or_else(|| argument.to_string(), |long| format!("--{long}"));
        let line = format!("{path} {name}");
        let aliases = argument.get_all_aliases().unwrap_or_default();
        lines.extend(aliases.iter().map(|alias| format!("{line} (alias --{alias})")));
        lines.extend(argument.get_short().map(|short| format!("{line} (alias -{short})")));
        lines.extend(argument.get_env().map(|variable| format!("{line} (variable {})", variable.display())));
        lines.extend(
            argument.get_possible_values().iter().map(|value| format!("{line} {}", value.get_name())),
        );
        lines.insert(line);
    }
    let global: Vec<&Arg> = command.get_arguments().filter(|argument| argument.is_global_set()).collect();
    for subcommand in command.get_subcommands() {
        lines.extend(list_command(&format!("{path} {}", subcommand.get_name()), subcommand, &global));
    }
    lines
}

fn check_list(file_name: &str, lines: BTreeSet<String>) {
    let text: String = lines.into_iter().map(|line| line + "\n").collect();
    check_file(&repository().join("api").join(file_name), &text);
}

/// Compares or rewrites a page, which must have a place for each of the named `parts`.
fn check_page(file_name: &str, mut parts: BTreeMap<String, String>) {
    let path = repository().join("docs/reference").join(file_name);
    let page = std::fs::read_to_string(&path).unwrap();
    let mut pieces = page.split(PART_START);
    let mut expected = pieces.next().unwrap().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once(" -->").unwrap();
        let (_, prose) = rest.split_once(PART_END).unwrap_or_else(|| panic!("`{name}` lacks {PART_END}"));
        let part =
            parts.remove(name).unwrap_or_else(|| panic!("`{name}` is unknown or repeated in {file_name}"));
        write!(expected, "{PART_START}{name} -->\n\n{}\n\n{PART_END}{prose}", part.trim_end()).unwrap();
    }
    if let Some(name) = parts.keys().next() {
        panic!("{file_name} needs a section with these lines:\n{PART_START}{name} -->\n{PART_END}");
    }
    check_file(&path, &expected);
}

fn check_file(path: &Path, expected: &str) {
    if std::env::var_os("CONSIGN_WRITE_REFERENCE").is_some_and(|value| value == "1") {
        std::fs::write(path, expected).unwrap();
    } else {
        let text = std::fs::read_to_string(path).unwrap();
        let difference = text.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
        assert!(
            text == expected,
            "{} is outdated: run `cargo xtask api`\nfirst difference: {difference:#?}",
            path.display()
        );
    }
}

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

fn format_groups(cli: &Command) -> String {
    let mut table = String::from("| Task | Command | Purpose |\n|---|---|---|\n");
    for (task, names) in GROUPS {
        // Only the first row of a group names its task.
        let tasks = std::iter::once(task).chain(std::iter::repeat(""));
        for (task, name) in tasks.zip(names) {
            let purpose = cli.find_subcommand(name).unwrap().get_about().unwrap();
            writeln!(table, "| {task} | `{name}` | {purpose} |").unwrap();
        }
    }
    table
}
