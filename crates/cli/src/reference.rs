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
/// The options that the page lists once, instead of under each command.
const COMMON_OPTIONS: [&str; 2] = ["config", "log-format"];

/// spring-projects/spring-modulith#818: documented defaults can drift from the code.
#[test]
fn the_config_page_matches_the_definitions_of_the_keys() {
    check_page("config.md", consign_config::reference_tables());
}

#[test]
fn the_commands_page_matches_the_definitions_of_the_commands() {
    let mut cli = Cli::command().disable_help_subcommand(true).disable_help_flag(true);
    cli.build();
    let visible = cli.get_subcommands().filter(|command| !command.is_hide_set());
    let mut parts: BTreeMap<_, _> =
        visible.map(|command| (full_name(command), format_command(command))).collect();
    let common = cli.find_subcommand("run").unwrap().get_arguments().filter(|option| is_common(option));
    parts.insert("the common options".into(), format_options(common));
    parts.insert("help::GROUPS".into(), format_groups());

    check_page("commands.md", parts);
}

#[test]
fn the_list_of_config_keys_is_current() {
    check_list("config.txt", consign_config::internal::key_paths());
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

fn format_groups() -> String {
    let mut table = String::from("| Task | Commands |\n|---|---|\n");
    for (task, names) in GROUPS {
        let links: Vec<_> = names.iter().map(|name| format!("[`{name}`](#consign-{name})")).collect();
        writeln!(table, "| {task} | {} |", links.join(", ")).unwrap();
    }
    table
}

/// Returns the purpose, usage and options of a command, or those of its subcommands.
fn format_command(command: &Command) -> String {
    let mut text = format!("{}.\n\n", escape(&command.get_about().unwrap().to_string()));
    if !command.has_subcommands() {
        let usage = command.clone().render_usage().to_string();
        let options = format_options(command.get_arguments().filter(|option| !is_common(option)));
        write!(text, "    {}\n\n{options}\n", usage.trim_start_matches("Usage: ")).unwrap();
    }
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        let section = format_command(subcommand);
        write!(text, "#### `{}`\n\n{}\n\n", full_name(subcommand), section.trim_end()).unwrap();
    }
    text
}

/// Returns a table of the visible options, or nothing if there are none.
fn format_options<'a>(options: impl Iterator<Item = &'a Arg>) -> String {
    let rows: String = options.filter(|option| !option.is_hide_set()).map(format_option).collect();
    if rows.is_empty() { rows } else { format!("| Option | Default | Meaning |\n|---|---|---|\n{rows}") }
}

fn format_option(option: &Arg) -> String {
    let help = option.get_long_help().or(option.get_help());
    let help = help.unwrap_or_else(|| panic!("{option} needs a doc comment")).to_string();
    // A default that the command computes is written at the end of the help text.
    let (meaning, default) = match help.strip_suffix(']').and_then(|help| help.split_once(" [default: ")) {
        Some((meaning, default)) => (meaning, escape(default)),
        None => (help.as_str(), format_fixed_default(option)),
    };
    let mut meaning = format!("{}.", escape(meaning.trim_end_matches('.')));
    let values = option.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
    let values = values.map(|value| match value.get_help() {
        Some(help) => format!("`{}` ({help})", value.get_name()),
        None => format!("`{}`", value.get_name()),
    });
    let values: Vec<_> = values.collect();
    if !values.is_empty() {
        write!(meaning, " Values: {}.", values.join(", ")).unwrap();
    }
    if let Some(variable) = option.get_env() {
        write!(meaning, " Variable: `{}`.", variable.display()).unwrap();
    }
    format!("| `{}` | {default} | {meaning} |\n", option.to_string().replace('|', "\\|"))
}

fn format_fixed_default(option: &Arg) -> String {
    match option.get_default_values().first() {
        Some(value) if option.get_action().takes_values() => format!("`{}`", value.display()),
        _ => String::new(),
    }
}

fn full_name(command: &Command) -> String {
    command.get_bin_name().unwrap().to_owned()
}

fn is_common(option: &Arg) -> bool {
    option.get_long().is_some_and(|name| COMMON_OPTIONS.contains(&name))
}

/// Makes help text fit into one cell of a Markdown table.
fn escape(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}
