//! Splits SQL into tokens, to find the `:name` parameters outside strings and comments.
//!
//! MySQL, SQLite and PostgreSQL quote and comment in slightly different ways. Text that they would parse
//! differently is rejected, because a wrong guess moves a parameter into or out of a string. Only
//! [`Syntax::Postgres`] follows the rules of one database.
//!
//! [`lenient_pieces`] rejects nothing. It is for text that a known database accepts, such as the body of a trigger.
//!
//! In all functions, `rest` is the text that is not read yet, and `first` is its first character.

use super::{InvalidStatement, Syntax};

/// A token. The tokens of a statement cover its whole text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlPiece<'a> {
    /// White space or a comment.
    Space(&'a str),
    /// A keyword, a name or a number. PostgreSQL's names may have double quotes.
    Word(&'a str),
    /// A quoted string or name, quotes included.
    Quoted(&'a str),
    /// A parameter; the name without its colon.
    Parameter(&'a str),
    /// The end of a statement.
    Semicolon,
    /// Anything else: operators, parentheses.
    Other(&'a str),
}

impl<'a> SqlPiece<'a> {
    /// Returns the token's text. That of a parameter lacks the colon.
    pub const fn text(self) -> &'a str {
        match self {
            Self::Space(text)
            | Self::Word(text)
            | Self::Quoted(text)
            | Self::Parameter(text)
            | Self::Other(text) => text,
            Self::Semicolon => ";",
        }
    }

    /// Returns a keyword, or a name without its quotes. Returns `None` for any other token, including a string.
    pub fn name(self) -> Option<&'a str> {
        match self {
            Self::Word(text) | Self::Quoted(text) if text.starts_with(['"', '`']) => {
                Some(text.trim_matches(['"', '`']))
            }
            Self::Word(text) => Some(text),
            Self::Space(_) | Self::Quoted(_) | Self::Parameter(_) | Self::Semicolon | Self::Other(_) => None,
        }
    }

    /// Returns the token's length in the statement, in bytes.
    const fn length(self) -> usize {
        self.text().len() + if matches!(self, Self::Parameter(_)) { 1 } else { 0 }
    }
}

/// The database whose rules decide where [`lenient_pieces`] meets text that databases read differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lexicon {
    /// A backslash escapes nothing here, because MySQL's catalog prints a string as `_utf8mb4\'text\'`.
    MySql,
    /// Comments nest.
    Postgres,
    /// `--` always begins a comment.
    Sqlite,
}

/// Splits any text into tokens, none of which is a parameter. An unclosed string or comment lasts until the end.
pub fn lenient_pieces(sql: &str, lexicon: Lexicon) -> impl Iterator<Item = SqlPiece<'_>> {
    let mut rest = sql;
    std::iter::from_fn(move || {
        let piece = next_lenient(lexicon, rest, rest.chars().next()?);
        rest = &rest[piece.length()..];
        Some(piece)
    })
}

/// Like [`lenient_pieces`], without white space and comments.
pub fn code_pieces(sql: &str, lexicon: Lexicon) -> impl Iterator<Item = SqlPiece<'_>> {
    lenient_pieces(sql, lexicon).filter(|piece| !matches!(piece, SqlPiece::Space(_)))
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
    let lexicon = if syntax == Syntax::Postgres { Lexicon::Postgres } else { Lexicon::MySql };
    let mut tokens: Vec<&str> = Vec::new();
    let mut end = 0;
    let mut follows_name = false;
    for piece in lenient_pieces(sql, lexicon) {
        let start = end;
        end += piece.length();
        let is_name = matches!(piece, SqlPiece::Word(_) | SqlPiece::Quoted(_) | SqlPiece::Other("."));
        if !matches!(piece, SqlPiece::Space(_)) {
            // Extend the previous token if a dot joins the two, with no space between them.
            let qualifier =
                tokens.pop_if(|last| follows_name && is_name && (piece.text() == "." || last.ends_with('.')));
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

fn next_lenient(lexicon: Lexicon, rest: &str, first: char) -> SqlPiece<'_> {
    let character = SqlPiece::Other(&rest[..first.len_utf8()]);
    if first == ':' || first == '`' && lexicon == Lexicon::Postgres {
        return character;
    }

    let syntax = if lexicon == Lexicon::Postgres { Syntax::Postgres } else { Syntax::Common };
    let error = match next_piece(syntax, rest, first) {
        Ok(piece) => return piece,
        Err(error) => error,
    };
    let up_to = |end: Option<usize>| &rest[..end.unwrap_or(rest.len())];
    match (first, lexicon) {
        ('#', Lexicon::MySql) | ('-', Lexicon::Sqlite) => SqlPiece::Space(up_to(rest.find('\n'))),
        // MySQL executes the content of such a comment, so only its start and its version number are skipped.
        ('/', Lexicon::MySql) if is_executable_comment(rest) => {
            let content = rest.trim_start_matches(['/', '*', 'M']).trim_start_matches('!');
            let code = content.trim_start_matches(|next: char| next.is_ascii_digit());
            SqlPiece::Space(&rest[..rest.len() - code.len()])
        }
        ('/', Lexicon::Postgres) => SqlPiece::Space(up_to(nested_comment_length(rest))),
        ('/', _) => SqlPiece::Space(up_to(rest[2..].find("*/").map(|at| at + 4))),
        ('\'' | '"' | '`', _) => SqlPiece::Quoted(up_to(quoted_length(rest, first, Backslash::Literal))),
        _ if matches!(error, InvalidStatement::Unclosed { .. }) => SqlPiece::Quoted(rest),
        _ => character,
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
    if is_executable_comment(comment) {
        return ambiguous("/*! … */ is executed by MySQL and a comment elsewhere: write the SQL without it");
    }
    if comment[2..].contains("/*") {
        return ambiguous("databases disagree on where a nested comment ends: remove the inner comment");
    }
    Ok(comment)
}

fn is_executable_comment(rest: &str) -> bool {
    rest.starts_with("/*!") || rest.starts_with("/*M!")
}

/// Returns the length of the comment at the start of `rest`, in which comments nest; `None` if it is not closed.
fn nested_comment_length(rest: &str) -> Option<usize> {
    let mut depth = 1;
    let mut at = 2;
    while depth > 0 {
        match rest.as_bytes().get(at..at + 2)? {
            b"/*" => depth += 1,
            b"*/" => depth -= 1,
            _ => {
                at += 1;
                continue;
            }
        }
        at += 2;
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use super::Lexicon::{MySql, Postgres, Sqlite};
    use super::*;

    #[test]
    fn the_lenient_mode_follows_the_rules_of_its_database() {
        for (lexicon, sql, code) in [
            (MySql, "a /* it's */ b -- it's\nc # it's\nd", "a b c d"),
            (MySql, "a--1 /*!50003 b */ /*M! c */", "a - - 1 b * / c * /"),
            (MySql, r"_utf8mb4\'a b\' := @c ?", r"_utf8mb4 \ 'a b\' : = @ c ?"),
            (Sqlite, "a --it's\nb /*! it's */ c /* /* it's */ d", "a b c d"),
            (Postgres, "a /* /* it's */ it's */ b # $1 $q$ it's $q$", "a b # $ 1 $q$ it's $q$"),
            (Postgres, "a E'\\' b", "a E'\\' b"),
            (Sqlite, "a 'é /* b", "a 'é /* b"),
            (Sqlite, "a /* é", "a"),
        ] {
            let found: Vec<&str> = code_pieces(sql, lexicon).map(SqlPiece::text).collect();
            assert_eq!(found.join(" "), code, "{sql}");
            assert_eq!(lenient_pieces(sql, lexicon).map(SqlPiece::text).collect::<String>(), sql);
        }
    }
}
