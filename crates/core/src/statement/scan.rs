//! Splits SQL into tokens, to find the `:name` parameters outside strings and comments.
//!
//! MySQL, SQLite and PostgreSQL quote and comment in slightly different ways. Text that they would parse
//! differently is rejected, because a wrong guess moves a parameter into or out of a string. Only
//! [`Syntax::Postgres`] follows the rules of one database.
//!
//! In all functions, `rest` is the text that is not read yet, and `first` is its first character.

use super::{InvalidStatement, Syntax};

/// A token. The tokens of a statement cover its whole text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SqlPiece<'a> {
    /// White space or a comment.
    Space(&'a str),
    /// A keyword, a name or a number. PostgreSQL's names may have double quotes.
    Word(&'a str),
    /// A quoted string or name, quotes included.
    Quoted(&'a str),
    /// A parameter; the name without its colon.
    Parameter(&'a str),
    Semicolon,
    /// Anything else: operators, parentheses.
    Other(&'a str),
}

impl SqlPiece<'_> {
    /// Returns the token's length in the statement, in bytes.
    const fn length(self) -> usize {
        match self {
            Self::Space(text) | Self::Word(text) | Self::Quoted(text) | Self::Other(text) => text.len(),
            Self::Parameter(name) => name.len() + 1,
            Self::Semicolon => 1,
        }
    }
}

pub(super) fn pieces(sql: &str, syntax: Syntax) -> Result<Vec<SqlPiece<'_>>, InvalidStatement> {
    let mut pieces = Vec::new();
    let mut rest = sql;
    while let Some(first) = rest.chars().next() {
        let piece = next_piece(syntax, rest, first)?;
        pieces.push(piece);
        rest = &rest[piece.length()..];
    }
    Ok(pieces)
}

/// Splits SQL into tokens without white space and comments, so that `consign sql` can find its tables. A qualified
/// name such as `shop.orders` is one token.
///
/// This never fails. A character that a declared statement must not contain, such as the `?` that has replaced a
/// parameter, becomes a token of its own.
pub fn sql_tokens(sql: &str, syntax: Syntax) -> Vec<&str> {
    let mut tokens: Vec<&str> = Vec::new();
    let mut end = 0;
    let mut follows_name = false;
    while let Some(first) = sql[end..].chars().next() {
        let rest = &sql[end..];
        let piece =
            next_piece(syntax, rest, first).unwrap_or_else(|_| SqlPiece::Other(&rest[..first.len_utf8()]));
        let start = end;
        end += piece.length();
        let is_name = matches!(piece, SqlPiece::Word(_) | SqlPiece::Quoted(_) | SqlPiece::Other("."));
        if !matches!(piece, SqlPiece::Space(_)) {
            // Extend the previous token if a dot joins the two, with no space between them.
            let qualifier =
                tokens.pop_if(|last| follows_name && is_name && (first == '.' || last.ends_with('.')));
            tokens.push(&sql[start - qualifier.map_or(0, str::len)..end]);
        }
        follows_name = is_name;
    }
    tokens
}

fn next_piece(syntax: Syntax, rest: &str, first: char) -> Result<SqlPiece<'_>, InvalidStatement> {
    match syntax {
        Syntax::Common => next_in_common(rest, first),
        Syntax::Postgres => next_in_postgres(rest, first),
    }
}

fn next_in_common(rest: &str, first: char) -> Result<SqlPiece<'_>, InvalidStatement> {
    match first {
        ';' => Ok(SqlPiece::Semicolon),
        '\'' | '"' | '`' => quoted(rest, first).map(SqlPiece::Quoted),
        ':' => colon(rest),
        '-' if rest.starts_with("--") => line_comment(rest).map(SqlPiece::Space),
        '/' if rest.starts_with("/*") => block_comment(rest).map(SqlPiece::Space),
        '#' => ambiguous("# is a comment in MySQL and an error elsewhere: write comments as -- text"),
        '?' => ambiguous("? is an unnamed parameter: write :name"),
        '$' | '@' => ambiguous(
            "$ and @ begin session variables or parameters: use :name, and bind what the statement needs",
        ),
        space if space.is_whitespace() => Ok(SqlPiece::Space(leading(rest, char::is_whitespace))),
        word if is_word(word) => {
            Ok(SqlPiece::Word(leading(rest, |character| is_word(character) || character == '$')))
        }
        other => Ok(SqlPiece::Other(&rest[..other.len_utf8()])),
    }
}

/// Follows section 4.1 of the PostgreSQL manual.
fn next_in_postgres(rest: &str, first: char) -> Result<SqlPiece<'_>, InvalidStatement> {
    let up_to =
        |end: Option<usize>, what| end.map(|end| &rest[..end]).ok_or(InvalidStatement::Unclosed { what });
    let following = &rest[first.len_utf8()..];
    let tag = leading(following, is_word);

    match first {
        '\'' => up_to(quoted_length(rest, first, Backslash::Literal), "single quote").map(SqlPiece::Quoted),
        '"' => up_to(quoted_length(rest, first, Backslash::Literal), "double quote").map(SqlPiece::Word),
        'e' | 'E' if following.starts_with('\'') => {
            up_to(quoted_length(following, '\'', Backslash::Escapes).map(|end| end + 1), "single quote")
                .map(SqlPiece::Quoted)
        }
        // A dollar-quoted string: `$tag$…$tag$`. The tag may be empty.
        '$' if following[tag.len()..].starts_with('$') && !tag.starts_with(char::is_numeric) => {
            let (quote, body) = rest.split_at(tag.len() + 2);
            up_to(body.find(quote).map(|at| at + 2 * quote.len()), "dollar quote").map(SqlPiece::Quoted)
        }
        '-' if following.starts_with('-') => {
            Ok(SqlPiece::Space(leading(rest, |character| !"\r\n".contains(character))))
        }
        // A colon before a number belongs to an array slice.
        ':' if following.starts_with(|next: char| next.is_ascii_digit() || next == ']') => {
            Ok(SqlPiece::Other(":"))
        }
        '#' | '@' => Ok(SqlPiece::Other(&rest[..1])),
        '?' => ambiguous("? is an unnamed parameter: write :name, or jsonb_exists() for the JSON operator"),
        _ => next_in_common(rest, first),
    }
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn leading(text: &str, belongs: impl Fn(char) -> bool) -> &str {
    &text[..text.find(|character| !belongs(character)).unwrap_or(text.len())]
}

fn ambiguous<T>(what: &'static str) -> Result<T, InvalidStatement> {
    Err(InvalidStatement::Ambiguous { what })
}

fn colon(rest: &str) -> Result<SqlPiece<'_>, InvalidStatement> {
    if rest.starts_with("::") || rest.starts_with(":=") {
        return Ok(SqlPiece::Other(&rest[..2]));
    }
    let name = leading(&rest[1..], is_word);
    if name.is_empty() || name.starts_with(|first: char| first.is_numeric()) {
        return ambiguous("a colon begins a parameter: write :name, with a name that starts with a letter");
    }
    Ok(SqlPiece::Parameter(name))
}

/// Returns the quoted text, including its quotes. A doubled quote is an escaped quote.
fn quoted(rest: &str, quote: char) -> Result<&str, InvalidStatement> {
    let standard = quoted_length(rest, quote, Backslash::Literal);
    // In MySQL a backslash escapes the next character; in SQLite and standard SQL it is just a character.
    if quote != '`' && quoted_length(rest, quote, Backslash::Escapes) != standard {
        return ambiguous(
            "only some databases treat a backslash before a quote as an escape: double the quote instead",
        );
    }
    standard.map(|end| &rest[..end]).ok_or(InvalidStatement::Unclosed {
        what: match quote {
            '\'' => "single quote",
            '"' => "double quote",
            _ => "backtick",
        },
    })
}

/// The meaning of a backslash inside quotes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backslash {
    Literal,
    Escapes,
}

/// Returns the length of the quoted text at the start of `rest`; `None` if it is not closed.
fn quoted_length(rest: &str, quote: char, backslash: Backslash) -> Option<usize> {
    let mut characters = rest.char_indices().skip(1).peekable();
    while let Some((at, character)) = characters.next() {
        if character == '\\' && backslash == Backslash::Escapes {
            characters.next();
        } else if character == quote {
            if characters.peek().is_none_or(|(_, following)| *following != quote) {
                return Some(at + quote.len_utf8());
            }
            characters.next();
        }
    }
    None
}

fn line_comment(rest: &str) -> Result<&str, InvalidStatement> {
    if !rest[2..].is_empty() && !rest[2..].starts_with(char::is_whitespace) {
        // MySQL reads `a--1` as a minus of a negative number, others as a comment.
        return ambiguous("-- without a space is a comment in some databases only: put a space after it");
    }
    Ok(leading(rest, |character| character != '\n'))
}

fn block_comment(rest: &str) -> Result<&str, InvalidStatement> {
    // Skip the opening `/*`, so that `/*/` does not count as closed.
    let end = rest[2..].find("*/").ok_or(InvalidStatement::Unclosed { what: "comment" })? + 4;
    let comment = &rest[..end];
    if comment.starts_with("/*!") || comment.starts_with("/*M!") {
        return ambiguous("/*! … */ is executed by MySQL and a comment elsewhere: write the SQL without it");
    }
    if comment[2..].contains("/*") {
        return ambiguous("databases disagree on where a nested comment ends: remove the inner comment");
    }
    Ok(comment)
}
