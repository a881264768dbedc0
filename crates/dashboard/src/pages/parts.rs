//! Shared page components. Values from databases and requests are inserted as text, which maud escapes.

use consign_core::printed::{printed_utc, shell_operand, shell_option, shell_word};
use consign_operations::dead::LetterId;
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::printable;
use consign_store::operators::local_time::LocalTimes;
use maud::{Markup, PreEscaped, html};

use super::submissions::render_form_id;
use super::visit::Visit;

/// Number of rows per page of a list.
pub const ROWS: u32 = 50;
/// Number of rows from which a table is long.
pub const LONG: usize = 5;

/// A status level. Each level has a symbol, so that it does not depend on colour alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Bad,
    Warning,
    Good,
}

impl Level {
    pub fn mark(self, content: impl maud::Render) -> Markup {
        let (class, sign) = match self {
            Self::Bad => ("bad", "✖"),
            Self::Warning => ("doubtful", "▲"),
            Self::Good => ("good", "✔"),
        };
        html! { span.mood.(class) { span aria-hidden="true" { (sign) } span { (content) } } }
    }

    pub fn notice(self, content: impl maud::Render) -> Markup {
        html! { p.notice { (self.mark(content)) } }
    }
}

/// Renders stored text, escaping invisible and bidirectional characters.
pub fn text<'t>(stored: impl Into<Option<&'t str>>) -> Markup {
    html! { (stored.into().map_or_else(|| "–".into(), printable)) }
}

/// Renders a message like [`text`], with the commands and config keys in backticks as inline code. Other
/// backticks are kept, because they may quote an identifier in SQL that an operator copies.
///
/// No command becomes a link, because the message may be about another service, or come from a payload.
pub fn prose(message: &str) -> Markup {
    let is_word =
        |word: &str| !word.is_empty() && word.bytes().all(|it| it.is_ascii_lowercase() || it == b'_');
    let mut html = String::new();
    let mut rest = message;
    while let Some((before, after)) = rest.split_once('`') {
        // In a sentence, a key follows a word in lower case. In SQL, an identifier follows a keyword or a comma.
        let follows_word = before.strip_suffix(' ').and_then(|it| it.rsplit(' ').next()).is_some_and(is_word);
        let span = after.split_once('`').filter(|(code, after)| {
            code.starts_with("consign ") || follows_word && is_word(code) && !after.starts_with(".`")
        });
        let piece = html! {
            (text(with_config_flag(before).as_str()))
            @match span {
                Some((code, _)) => code { (text(with_config_flag(code).as_str())) },
                None => "`",
            }
        };
        html += &piece.0;
        rest = span.map_or(after, |(_, after)| after);
    }
    PreEscaped(html + &text(with_config_flag(rest).as_str()).0)
}

/// Renders a time that is in UTC.
pub fn date<'t>(utc: impl Into<Option<&'t str>>) -> Markup {
    html! { span.date { (text(utc.into().map(printed_utc).as_deref())) } }
}

/// Renders one of `times`, which are in their database's zone.
pub fn local_date<'t>(times: &LocalTimes, stored: impl Into<Option<&'t str>>) -> Markup {
    date(stored.into().map(|stored| times.printed(stored)).as_deref())
}

/// Formats a whole number with thousands separators.
pub fn format_number(number: f64) -> String {
    let mut digits = format!("{number:.0}");
    // Insert from the right, so that the remaining positions stay valid.
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

/// Formats a duration in the largest unit that gives a value of at least 2.
pub fn format_duration(seconds: f64) -> String {
    let units = [(86_400.0, "d"), (3_600.0, "h"), (60.0, "min"), (1.0, "s")];
    let (length, unit) =
        units.into_iter().find(|(length, _)| seconds >= 2.0 * length).unwrap_or((0.001, "ms"));
    if seconds > 0.0 { format!("{:.0} {unit}", seconds / length) } else { "0 s".into() }
}

/// Renders a table. Each cell carries its heading, which narrow screens show beside it. They show the rows of a
/// long table compactly, without the empty cells.
pub fn table<const N: usize>(headings: [&str; N], rows: impl IntoIterator<Item = [Markup; N]>) -> Markup {
    let rows: Vec<_> = rows.into_iter().collect();
    let empty = text(None);
    html! {
        @if !rows.is_empty() {
            table.long[rows.len() >= LONG] {
                thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
                tbody {
                    @for row in rows {
                        tr {
                            @for (heading, cell) in headings.iter().zip(row) {
                                td data-heading=(heading) data-empty[cell.0 == empty.0] { div { (cell) } }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders links as tabs. The flag marks the current tab.
pub fn tabs<'t>(links: impl IntoIterator<Item = (&'t str, String, bool)>) -> Markup {
    const TABS_MAX: usize = 12;
    let links: Vec<_> = links.into_iter().collect();
    let row = html! { div.tabs { @for (name, link, is_here) in &links { a href=(link) aria-current=[is_here.then_some("true")] { (name) } } } };
    if links.len() <= TABS_MAX {
        return row;
    }
    let current = links.iter().find(|(.., is_here)| *is_here).map_or("…", |(name, ..)| name);
    html! { details.choices { summary { (current) " (" (links.len()) ")" } (row) } }
}

/// Renders the equivalent `consign` command, with each argument quoted for the shell. The word after an option is its
/// value, so an option without a value must come last.
pub fn equivalent_command(visit: &Visit<'_>, words: &[&str]) -> Markup {
    let mut line = "consign".to_owned();
    let mut words = words.iter();
    while let Some(&word) = words.next() {
        line.push(' ');
        line += &match word.starts_with("--").then(|| words.next()).flatten() {
            Some(value) if word == "--" => shell_operand(value),
            Some(value) => shell_option(word, value),
            None => shell_word(word),
        };
    }
    render_command(visit, &line)
}

/// Renders a command that is already quoted, with its Copy button.
pub fn render_command(visit: &Visit<'_>, line: &str) -> Markup {
    html! { p.command { code { (with_config_flag(line)) } button type="button" data-copy hidden { (visit.say("Copy", "复制")) } } }
}

pub fn event_link(visit: &Visit<'_>, event_id: Option<&str>) -> Markup {
    html! { @if let Some(id) = event_id { a href=(visit.link("event", &[("id", id)])) { (text(id)) } } @else { (text(None)) } }
}

/// Renders a business key or an aggregate id as a link to its events.
pub fn search_link(visit: &Visit<'_>, key: Option<&str>) -> Markup {
    html! { @if let Some(key) = key { a.filtering href=(visit.link("search", &[("q", key)])) { (text(key)) } } @else { (text(None)) } }
}

pub fn letter_link(visit: &Visit<'_>, id: &LetterId) -> Markup {
    match id {
        LetterId::Event { event_id, .. } => event_link(visit, Some(event_id)),
        LetterId::Delivery(number) => {
            html! { a href=(visit.link(&format!("delivery/{number}"), &[])) { (id) } }
        }
    }
}

/// Renders a form's note field and its `(action, label)` buttons, or nothing for a read-only user.
pub fn actions(visit: &Visit<'_>, buttons: &[(&str, &str)]) -> Markup {
    actions_with_note(visit, buttons, &[])
}

/// Like [`actions`], where the actions in `noted` require a note, which the label says and browsers check.
pub fn actions_with_note(visit: &Visit<'_>, buttons: &[(&str, &str)], noted: &[&str]) -> Markup {
    actions_with_draft(visit, buttons, noted, None)
}

/// Like [`actions_with_note`], with the note that the user has already typed.
pub fn actions_with_draft(
    visit: &Visit<'_>,
    buttons: &[(&str, &str)],
    noted: &[&str],
    draft: Option<&str>,
) -> Markup {
    let labels: Vec<&str> = buttons.iter().filter(|it| noted.contains(&it.0)).map(|it| it.1).collect();
    html! {
        @if visit.may_act() {
            div.actions {
                // Enter presses a form's first button. This disabled one keeps Enter from changing data.
                button disabled hidden {}
                (render_form_id())
                label {
                    (visit.say("Note", "备注")) @if !labels.is_empty() { " *" }
                    input name="note" value=[draft] maxlength="250" autocomplete="off" required[!labels.is_empty()] pattern=".*\\S.*";
                }
                @for (action, label) in buttons { button name="action" value=(action) formnovalidate[!labels.is_empty() && !noted.contains(action)] { (label) } }
            }
            @if !labels.is_empty() { div.quiet { (visit.say("* A note is required for: ", "* 以下操作必须填写备注：")) (labels.join(" · ")) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_durations_are_short() {
        assert_eq!([0.0, 999.0, 1000.0, 1_204_331.4].map(format_number), ["0", "999", "1,000", "1,204,331"]);
        assert_eq!(
            [0.0, 0.031, 119.0, 900.0, 259_200.0].map(format_duration),
            ["0 s", "31 ms", "119 s", "15 min", "3 d"]
        );
    }

    #[test]
    fn only_commands_and_keys_lose_their_backticks_and_markup_stays_escaped() {
        for (message, html) in [
            ("run `consign <b>` <i>", "run <code>consign &lt;b&gt;</code> &lt;i&gt;"),
            ("ALTER TABLE `a-b`, or `consign migrate`", "ALTER TABLE `a-b`, or <code>consign migrate</code>"),
            ("set `at` in `db`.`t` (`a`, `b`)", "set <code>at</code> in `db`.`t` (`a`, `b`)"),
            ("a `consign b", "a `consign b"),
        ] {
            assert_eq!(prose(message).into_string(), html);
        }
    }
}
