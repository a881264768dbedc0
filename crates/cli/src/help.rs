//! Groups the subcommands in `consign --help` by task, which clap cannot do by itself.

use std::fmt::Write;

use clap::Command;

/// The subcommands under each heading. Those that are missing from this build are skipped.
pub const GROUPS: [(&str, &[&str]); 6] = [
    ("Set up", &["init", "preview", "migrate", "topology", "adopt"]),
    ("Run", &["run", "relay", "consume", "dashboard", "reload", "purge"]),
    ("Inspect", &["status", "doctor", "health", "trace", "sql", "version"]),
    (
        "Repair",
        &["pause", "resume", "retry", "dead", "conflicts", "calls", "reconcile", "replay", "skip", "confirm"],
    ),
    ("Test and measure", &["demo", "bench", "lab", "stub"]),
    ("Shell and editor", &["completions", "schema"]),
];

/// Replaces the flat list of subcommands with groups. A subcommand without a group is listed under "Other".
pub fn group_subcommands(cli: Command) -> Command {
    let header = *cli.get_styles().get_header();
    let literal = *cli.get_styles().get_literal();
    let mut commands: Vec<&Command> =
        cli.get_subcommands().filter(|command| !command.is_hide_set()).collect();
    commands.sort_by_key(|command| position(command));
    let width = commands.iter().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for group in commands.chunk_by(|one, next| position(one).0 == position(next).0) {
        let heading = GROUPS.get(position(group[0]).0).map_or("Other", |(heading, _)| heading);
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for command in group {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(template, "  {literal}{:width$}{literal:#}  {about}", command.get_name());
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    cli.help_template(template)
}

/// Returns the index of the command's group, and its index within that group.
fn position(command: &Command) -> (usize, usize) {
    let found = GROUPS.iter().enumerate().find_map(|(group, (_, names))| {
        Some((group, names.iter().position(|name| *name == command.get_name())?))
    });
    found.unwrap_or((GROUPS.len(), 0))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    #[test]
    fn every_visible_command_is_listed_once_in_one_of_the_groups() {
        let help = group_subcommands(Cli::command()).render_long_help().to_string();

        assert!(help.starts_with("Transactional outbox and idempotent consumer"), "{help}");
        let headings: Vec<&str> = help.lines().filter_map(|line| line.strip_suffix(':')).collect();
        assert_eq!(
            headings,
            [
                "Set up",
                "Run",
                "Inspect",
                "Repair",
                "Test and measure",
                "Shell and editor",
                "Options",
                "Examples"
            ]
        );
        assert!(help.contains("Set up:\n  init "), "{help}");
        for command in Cli::command().get_subcommands() {
            let listed = help.matches(&format!("\n  {} ", command.get_name())).count();
            assert_eq!(listed, usize::from(!command.is_hide_set()), "{}: {help}", command.get_name());
        }
    }

    #[test]
    fn a_command_without_a_group_is_still_listed() {
        let help =
            group_subcommands(Cli::command().subcommand(Command::new("new"))).render_help().to_string();

        assert!(help.contains("Other:\n  new"), "{help}");
    }
}
