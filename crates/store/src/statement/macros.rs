//! The macros of SQL templates, such as `@now` and `@after(time, offset)`. See `sql/macros.sql`.
//!
//! A definition is a line such as `-- @define after(time, offset)`, and the lines up to the next definition
//! are its body. The body refers to a parameter as `{time}`.

use std::collections::HashMap;

/// The parameters and body of each macro, by name.
#[derive(Debug, Default)]
pub(crate) struct Macros(HashMap<&'static str, (Vec<&'static str>, &'static str)>);

impl Macros {
    /// Parses files of definitions. A later definition replaces an earlier one.
    pub(crate) fn parse(files: impl IntoIterator<Item = &'static str>) -> Self {
        let definitions = files.into_iter().flat_map(|file| file.split("\n-- @define ").skip(1));
        let parse = |definition: &'static str| {
            let (head, body) = definition.split_once('\n').unwrap_or((definition, ""));
            let mut words = head.split(['(', ',', ' ', ')', '\r']).filter(|word| !word.is_empty());
            (words.next().unwrap_or_default(), (words.collect(), body))
        };
        Self(definitions.map(parse).collect())
    }

    /// Expands the macro at the start of `line`, which follows an `@`. Returns its body and the rest of the
    /// line, or `None` if there is no such macro.
    pub(crate) fn expand<'l>(&self, line: &'l str) -> Option<(String, &'l str)> {
        let (name, rest) = super::split_name(line);
        let (parameters, body) = self.0.get(name)?;
        if parameters.is_empty() {
            return Some(((*body).to_owned(), rest));
        }
        let (arguments, rest) = arguments(rest.strip_prefix('(')?, parameters.len())?;
        let fill = |body: String, (name, argument)| body.replace(&format!("{{{name}}}"), argument);
        Some((parameters.iter().zip(arguments).fold((*body).to_owned(), fill), rest))
    }
}

/// Splits the text up to the closing parenthesis into `count` arguments. The last one may contain commas.
fn arguments(text: &str, count: usize) -> Option<(Vec<&str>, &str)> {
    let mut found = Vec::new();
    let mut start = 0;
    let mut depth = 0_u32;
    let mut quoted = false;
    for (at, next) in text.char_indices() {
        match next {
            '\'' => quoted = !quoted,
            _ if quoted => {}
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            ')' => {
                found.push(text[start..at].trim());
                return (found.len() == count).then(|| (found, &text[at + 1..]));
            }
            ',' if depth == 0 && found.len() + 1 < count => {
                found.push(text[start..at].trim());
                start = at + 1;
            }
            _ => {}
        }
    }
    None
}
