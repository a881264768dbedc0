//! Recognizes the statements of a declared consumer that a database driver can execute once for a whole batch of
//! messages. The result, a *shape*, has the parts from which `each.rs` of the driver builds that merged statement.
//! Only the two forms below qualify. Any other statement runs once per message, which is slower but equally correct.
//!
//! ```text
//! INSERT INTO t (columns) VALUES (expressions)
//! UPDATE t SET column = expression, … WHERE … AND key = :parameter AND …
//! ```
//!
//! The parser is deliberately strict. Every function that returns an `Option` returns `None` if the statement
//! does not qualify, so `check.then_some(())?` means "give up unless `check` holds".

use super::scan::SqlPiece;

/// The form of a statement whose executions can be merged into one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetShape {
    /// A single-row INSERT, which can become a multi-row INSERT.
    Insert(InsertShape),
    /// An UPDATE by key, which can be joined with a table of parameters.
    Update(UpdateShape),
}

/// `INSERT INTO t (columns) VALUES (expressions)` with no further clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsertShape {
    /// The table as written, without quotes.
    pub table: String,
    /// The text up to and including `VALUES`.
    pub head: String,
    /// The row with its parentheses and a `?` for every parameter.
    pub row: String,
}

/// `UPDATE t SET … WHERE …`, in which one of the conditions joined by AND is `key = :parameter`.
///
/// No assignment reads a column that another one writes. There are no subqueries, and only a few functions
/// are allowed. A parameter in an expression has a column or an integer as its other operand, which
/// determines its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateShape {
    /// The table as written, without quotes.
    pub table: String,
    /// The table as written.
    pub quoted_table: String,
    /// The key column, which no assignment writes.
    pub key: String,
    /// Index of the key's placeholder.
    pub key_parameter: usize,
    /// The columns that are written.
    pub assigned: Vec<String>,
    /// What each placeholder is for.
    pub roles: Vec<Role>,
    /// The columns that share an expression with a parameter. If they are all integers or decimals, the driver can
    /// tell the types of those parameters.
    pub operands: Vec<String>,
    /// Whether the statement multiplies, which increases the scale of decimals.
    pub multiplies: bool,
    /// The text from `SET` on, cut at the placeholders: one part more than there are placeholders.
    pub parts: Vec<String>,
}

/// What a placeholder is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// An operand of a calculation or comparison.
    Operand,
    /// The whole value that is assigned to this column.
    Assigned(String),
}

/// Functions allowed in an UPDATE. Their results depend only on their arguments and the current time.
const UPDATE_FUNCTIONS: [&str; 8] =
    ["ABS", "COALESCE", "CURRENT_TIMESTAMP", "GREATEST", "IFNULL", "LEAST", "NOW", "UTC_TIMESTAMP"];

/// Functions allowed in an INSERT. They are evaluated separately for each row.
const INSERT_FUNCTIONS: [&str; 26] = [
    "ABS",
    "CEIL",
    "COALESCE",
    "CONCAT",
    "CURRENT_DATE",
    "CURRENT_TIMESTAMP",
    "FLOOR",
    "FROM_UNIXTIME",
    "GREATEST",
    "HEX",
    "IF",
    "IFNULL",
    "JSON_ARRAY",
    "JSON_OBJECT",
    "LEAST",
    "LEFT",
    "LOWER",
    "NOW",
    "NULLIF",
    "ROUND",
    "SHA2",
    "SUBSTRING",
    "TRIM",
    "UNHEX",
    "UPPER",
    "UTC_TIMESTAMP",
];

/// Keywords allowed in an expression.
const ALLOWED_KEYWORDS: [&str; 9] =
    ["AND", "CURRENT_DATE", "CURRENT_TIMESTAMP", "DEFAULT", "FALSE", "IS", "NOT", "NULL", "TRUE"];

/// Keywords that are never taken for a name. A statement with one in an expression does not qualify.
const INELIGIBLE_KEYWORDS: [&str; 49] = [
    "ALL",
    "ANY",
    "AS",
    "BETWEEN",
    "BINARY",
    "BY",
    "CASE",
    "CAST",
    "COLLATE",
    "CONVERT",
    "DISTINCT",
    "DIV",
    "ELSE",
    "END",
    "ESCAPE",
    "EXISTS",
    "FROM",
    "GROUP",
    "HAVING",
    "IGNORE",
    "IN",
    "INTERVAL",
    "INTO",
    "JOIN",
    "LEFT",
    "LIKE",
    "LIMIT",
    "MOD",
    "NATURAL",
    "ON",
    "OR",
    "ORDER",
    "REGEXP",
    "RETURNING",
    "RIGHT",
    "RLIKE",
    "ROW",
    "SELECT",
    "SET",
    "SOME",
    "SOUNDS",
    "TABLE",
    "THEN",
    "UNION",
    "USING",
    "VALUES",
    "WHEN",
    "WHERE",
    "XOR",
];

/// Prefix of the names that drivers generate. A statement that uses it is ineligible, to avoid collisions.
const RESERVED_PREFIX: &str = "consign_";

pub(super) fn recognize(pieces: &[SqlPiece<'_>]) -> Option<SetShape> {
    let mut tokens = Tokens::new(pieces)?;
    match tokens.word()?.to_ascii_uppercase().as_str() {
        "INSERT" => insert(tokens).map(SetShape::Insert),
        "UPDATE" => update(tokens).map(SetShape::Update),
        _ => None,
    }
}

/// A cursor over a range of pieces that skips white space and comments.
#[derive(Clone, Copy)]
struct Tokens<'p, 'a> {
    pieces: &'p [SqlPiece<'a>],
    /// The index of the next piece.
    at: usize,
    end: usize,
}

impl<'p, 'a> Tokens<'p, 'a> {
    /// Drops trailing semicolons. Returns `None` for a block comment, which may be an optimizer hint.
    fn new(pieces: &'p [SqlPiece<'a>]) -> Option<Self> {
        if pieces.iter().any(|piece| matches!(piece, SqlPiece::Space(text) if text.starts_with("/*"))) {
            return None;
        }
        let is_trailing = |piece: &&SqlPiece<'_>| matches!(piece, SqlPiece::Space(_) | SqlPiece::Semicolon);
        let end = pieces.len() - pieces.iter().rev().take_while(is_trailing).count();
        Some(Self { pieces, at: 0, end })
    }

    fn remaining_pieces(&self) -> &'p [SqlPiece<'a>] {
        &self.pieces[self.at..self.end]
    }

    /// Returns the pieces without white space and comments.
    fn significant_pieces(&self) -> Vec<SqlPiece<'a>> {
        self.remaining_pieces().iter().copied().filter(|piece| !matches!(piece, SqlPiece::Space(_))).collect()
    }

    fn single_piece(&self) -> Option<SqlPiece<'a>> {
        match self.significant_pieces()[..] {
            [only] => Some(only),
            _ => None,
        }
    }

    fn peek(&self) -> Option<SqlPiece<'a>> {
        self.remaining_pieces().iter().copied().find(|piece| !matches!(piece, SqlPiece::Space(_)))
    }

    fn next(&mut self) -> Option<SqlPiece<'a>> {
        let next = self.peek()?;
        let skipped =
            self.remaining_pieces().iter().take_while(|piece| matches!(piece, SqlPiece::Space(_))).count();
        self.at += skipped + 1;
        Some(next)
    }

    fn word(&mut self) -> Option<&'a str> {
        match self.next()? {
            SqlPiece::Word(word) => Some(word),
            _ => None,
        }
    }

    fn expect_word(&mut self, wanted: &str) -> Option<()> {
        self.word()?.eq_ignore_ascii_case(wanted).then_some(())
    }

    fn expect(&mut self, symbol: &str) -> Option<()> {
        (self.next()? == SqlPiece::Other(symbol)).then_some(())
    }

    /// Reads a name, and returns it both unquoted and as written.
    fn name(&mut self) -> Option<(&'a str, &'a str)> {
        let piece = self.next()?;
        let (SqlPiece::Word(text) | SqlPiece::Quoted(text)) = piece else { return None };
        Some((plain_name(piece)?, text))
    }

    /// Reads a table name with an optional schema, and returns it both unquoted and as written.
    fn table(&mut self) -> Option<(String, String)> {
        let (name, written) = self.name()?;
        if self.peek() != Some(SqlPiece::Other(".")) {
            return Some((name.to_owned(), written.to_owned()));
        }
        self.expect(".")?;
        let (local, local_written) = self.name()?;
        Some((format!("{name}.{local}"), format!("{written}.{local_written}")))
    }

    /// Reads a column name, optionally qualified by `table`.
    fn column(&mut self, table: &str) -> Option<&'a str> {
        let (name, _) = self.name()?;
        if self.peek() != Some(SqlPiece::Other(".")) {
            return Some(name);
        }
        self.expect(".")?;
        (name == table).then_some(())?;
        self.name().map(|(name, _)| name)
    }

    /// Splits off the tokens before the first top-level piece that matches `ends`, and consumes that piece.
    /// The flag is true if one was found. Returns `None` for unbalanced parentheses.
    fn take_until(&mut self, ends: impl Fn(SqlPiece<'_>) -> bool) -> Option<(Self, bool)> {
        let mut depth = 0_u32;
        for at in self.at..self.end {
            match self.pieces[at] {
                SqlPiece::Other("(") => depth += 1,
                SqlPiece::Other(")") => depth = depth.checked_sub(1)?,
                piece if depth == 0 && ends(piece) => {
                    let inside = Self { end: at, ..*self };
                    self.at = at + 1;
                    return Some((inside, true));
                }
                _ => {}
            }
        }
        let inside = *self;
        self.at = self.end;
        (depth == 0).then_some((inside, false))
    }

    /// Returns the text split at the parameters. Comments become a space.
    fn text(&self) -> Vec<String> {
        let mut parts = Vec::new();
        let mut part = String::new();
        for piece in self.remaining_pieces() {
            match piece {
                SqlPiece::Parameter(_) => parts.push(std::mem::take(&mut part)),
                SqlPiece::Space(_) => part.push(' '),
                SqlPiece::Word(text) | SqlPiece::Quoted(text) | SqlPiece::Other(text) => part.push_str(text),
                SqlPiece::Semicolon => {}
            }
        }
        parts.push(part);
        parts
    }

    /// Counts the parameters from the piece at `set_list_start` up to the cursor, which gives the next one's index.
    fn parameters_since(&self, set_list_start: usize) -> usize {
        parameters(&self.pieces[set_list_start..self.at])
    }
}

fn parameters(pieces: &[SqlPiece<'_>]) -> usize {
    pieces.iter().filter(|piece| matches!(piece, SqlPiece::Parameter(_))).count()
}

/// Returns the piece's text if it is a simple identifier, and neither a keyword nor reserved for drivers.
fn plain_name(piece: SqlPiece<'_>) -> Option<&str> {
    let (name, quoted) = match piece {
        SqlPiece::Word(word) => (word.trim_matches('"'), word.starts_with('"')),
        SqlPiece::Quoted(text) => (text.strip_prefix('`')?.strip_suffix('`')?, true),
        SqlPiece::Space(_) | SqlPiece::Parameter(_) | SqlPiece::Semicolon | SqlPiece::Other(_) => {
            return None;
        }
    };
    let mut characters = name.chars();
    let first = characters.next()?;
    let plain = (first.is_ascii_alphabetic() || first == '_')
        && characters.all(|next| next.is_ascii_alphanumeric() || next == '_');
    let word = name.to_ascii_uppercase();
    let is_keyword = !quoted
        && (ALLOWED_KEYWORDS.contains(&word.as_str()) || INELIGIBLE_KEYWORDS.contains(&word.as_str()));
    let reserved = name.to_ascii_lowercase().starts_with(RESERVED_PREFIX);
    (plain && !is_keyword && !reserved).then_some(name)
}

/// Parses what follows the word INSERT.
fn insert(mut tokens: Tokens<'_, '_>) -> Option<InsertShape> {
    tokens.expect_word("INTO")?;
    let (table, written) = tokens.table()?;

    tokens.expect("(")?;
    let mut columns = Vec::new();
    loop {
        columns.push(tokens.name()?.1);
        match tokens.next()? {
            SqlPiece::Other(",") => {}
            SqlPiece::Other(")") => break,
            _ => return None,
        }
    }

    tokens.expect_word("VALUES")?;
    tokens.expect("(")?;
    // Nothing may follow the row: the parenthesis that closes it is the last piece.
    if tokens.remaining_pieces().last() != Some(&SqlPiece::Other(")")) {
        return None;
    }
    let mut inside_row = Tokens { end: tokens.end - 1, ..tokens };
    // This takes everything, and fails for the unbalanced `a), (b` that is left of several rows.
    let (row, _) = inside_row.take_until(|_| false)?;
    check_row(&row.significant_pieces())?;

    Some(InsertShape {
        table,
        head: format!("INSERT INTO {written} ({}) VALUES", columns.join(", ")),
        row: format!("({})", row.text().join("?")),
    })
}

/// Checks that a row has only names, literals, operators and allowed functions, so that rows are independent.
fn check_row(significant: &[SqlPiece<'_>]) -> Option<()> {
    for (at, piece) in significant.iter().enumerate() {
        match piece {
            SqlPiece::Word(word) if significant.get(at + 1) == Some(&SqlPiece::Other("(")) => {
                INSERT_FUNCTIONS.iter().any(|known| word.eq_ignore_ascii_case(known)).then_some(())?;
            }
            SqlPiece::Word(word) => {
                let number = word.starts_with(|first: char| first.is_ascii_digit());
                (number || is_allowed_keyword(word) || plain_name(*piece).is_some()).then_some(())?;
            }
            SqlPiece::Quoted(_) | SqlPiece::Parameter(_) => {}
            SqlPiece::Other(symbol) if symbol.len() == 1 => {}
            SqlPiece::Space(_) | SqlPiece::Semicolon | SqlPiece::Other(_) => return None,
        }
    }
    Some(())
}

/// Parses what follows the word UPDATE.
fn update(mut tokens: Tokens<'_, '_>) -> Option<UpdateShape> {
    let (table, quoted_table) = tokens.table()?;
    tokens.expect_word("SET")?;
    let body = tokens;
    let set_list_start = body.at;
    let (assignments, found) = tokens.take_until(|piece| is_word(piece, "WHERE"))?;
    if !found {
        return None;
    }

    let mut shape = UpdateShape {
        table,
        quoted_table,
        key: String::new(),
        key_parameter: 0,
        assigned: Vec::new(),
        roles: vec![Role::Operand; parameters(body.remaining_pieces())],
        operands: Vec::new(),
        multiplies: body.remaining_pieces().contains(&SqlPiece::Other("*")),
        parts: body.text(),
    };
    shape.parts.first_mut()?.insert_str(0, "SET");

    let values = read_assignments(assignments, &mut shape, set_list_start)?;
    // No assignment may read a column that another one writes. MySQL evaluates assignments from left to right only
    // in a single-table UPDATE, and the merged one is a join.
    for (at, value) in values.iter().enumerate() {
        let mut others = shape.assigned.iter().enumerate().filter(|(other, _)| *other != at);
        if others.any(|(_, column)| mentions(*value, column)) {
            return None;
        }
    }

    read_conditions(tokens, &mut shape, set_list_start)?;
    Some(shape)
}

/// Reads the SET list into `shape`, and returns the assigned expressions. `set_list_start` is the index of
/// the piece after SET, from which parameters are numbered.
fn read_assignments<'p, 'a>(
    mut tokens: Tokens<'p, 'a>,
    shape: &mut UpdateShape,
    set_list_start: usize,
) -> Option<Vec<Tokens<'p, 'a>>> {
    let mut values = Vec::new();
    loop {
        let (mut value, more) = tokens.take_until(|piece| piece == SqlPiece::Other(","))?;
        let column = value.column(&shape.table)?.to_owned();
        value.expect("=")?;
        if shape.assigned.iter().any(|known| known.eq_ignore_ascii_case(&column)) {
            return None;
        }
        if let Some(SqlPiece::Parameter(_)) = value.single_piece() {
            shape.roles[value.parameters_since(set_list_start)] = Role::Assigned(column.clone());
        } else {
            check_expression(value, &mut shape.operands)?;
        }
        shape.assigned.push(column);
        values.push(value);
        if !more {
            return Some(values);
        }
    }
}

/// Reads the conditions, which are joined by AND. One of them must be `key = :parameter`.
fn read_conditions(mut tokens: Tokens<'_, '_>, shape: &mut UpdateShape, set_list_start: usize) -> Option<()> {
    loop {
        let (condition, more) = tokens.take_until(|piece| is_word(piece, "AND"))?;
        check_expression(condition, &mut shape.operands)?;
        // The key is the column of the first `column = :parameter` that no assignment writes.
        let mut sides = condition;
        if shape.key.is_empty()
            && let Some(column) = sides.column(&shape.table)
            && sides.expect("=").is_some()
            && let Some(SqlPiece::Parameter(_)) = sides.single_piece()
            && !shape.assigned.iter().any(|known| known.eq_ignore_ascii_case(column))
        {
            column.clone_into(&mut shape.key);
            shape.key_parameter = sides.parameters_since(set_list_start);
        }
        if !more {
            return (!shape.key.is_empty()).then_some(());
        }
    }
}

/// Checks that an expression has only allowed elements, and that each parameter has an operand of a known
/// type. Adds the columns of an expression with parameters to `operands`.
fn check_expression(tokens: Tokens<'_, '_>, operands: &mut Vec<String>) -> Option<()> {
    let significant = tokens.significant_pieces();
    ends_operand(*significant.last()?).then_some(())?;

    for (at, piece) in significant.iter().enumerate() {
        let before = at.checked_sub(1).map(|at| significant[at]);
        let after = significant.get(at + 1).copied();
        let follows_operand = before.is_some_and(ends_operand);
        match piece {
            SqlPiece::Word(word) if after == Some(SqlPiece::Other("(")) => {
                let known = UPDATE_FUNCTIONS.iter().chain(&["AND", "NOT"]);
                known.into_iter().any(|known| word.eq_ignore_ascii_case(known)).then_some(())?;
            }
            SqlPiece::Word(word) if is_allowed_keyword(word) => {}
            SqlPiece::Word(_) => (is_number(*piece) || plain_name(*piece).is_some()).then_some(())?,
            SqlPiece::Quoted(text) if text.starts_with('`') => plain_name(*piece).map(|_| ())?,
            // Reject adjacent strings and character set introducers such as `_latin1'x'`.
            SqlPiece::Quoted(_) => (!follows_operand).then_some(())?,
            SqlPiece::Parameter(_) => has_typed_operand(&significant, at).then_some(())?,
            // Allow binary operators only, not signs.
            SqlPiece::Other("-" | "+" | "*") => follows_operand.then_some(())?,
            // Allow `table.column` only. A fractional literal would have a different type.
            SqlPiece::Other(".") => {
                let name = |piece: Option<SqlPiece<'_>>| piece.and_then(plain_name).is_some();
                (name(before) && after.and_then(plain_name).is_some()).then_some(())?;
            }
            SqlPiece::Other("(" | ")" | "," | "=" | "<" | ">" | "!") => {}
            SqlPiece::Space(_) | SqlPiece::Semicolon | SqlPiece::Other(_) => return None,
        }
    }

    if significant.iter().any(|piece| matches!(piece, SqlPiece::Parameter(_))) {
        for (at, piece) in significant.iter().enumerate() {
            let function = significant.get(at + 1) == Some(&SqlPiece::Other("("));
            let qualifier = significant.get(at + 1) == Some(&SqlPiece::Other("."));
            if let (Some(name), false) = (plain_name(*piece), function || qualifier) {
                operands.push(name.to_owned());
            }
        }
    }
    Some(())
}

/// Returns true if the parameter is joined by an operator to a column or an integer.
fn has_typed_operand(significant: &[SqlPiece<'_>], parameter: usize) -> bool {
    let typed = |piece: Option<&SqlPiece<'_>>| {
        piece.is_some_and(|piece| is_number(*piece) || plain_name(*piece).is_some())
    };
    let operator =
        |piece: &SqlPiece<'_>| matches!(piece, SqlPiece::Other("-" | "+" | "*" | "=" | "<" | ">" | "!"));
    let left = significant[..parameter].iter().rev();
    let operators = left.clone().take_while(|piece| operator(piece)).count();
    if operators > 0 && typed(left.clone().nth(operators)) {
        return true;
    }
    let right = significant[parameter + 1..].iter();
    let operators = right.clone().take_while(|piece| operator(piece)).count();
    // A name followed by `(` is a function, not a column.
    operators > 0
        && typed(right.clone().nth(operators))
        && right.clone().nth(operators + 1) != Some(&SqlPiece::Other("("))
}

/// Returns whether an operand can end with this piece, so that a binary operator may follow.
fn ends_operand(piece: SqlPiece<'_>) -> bool {
    match piece {
        SqlPiece::Other(symbol) => symbol == ")",
        SqlPiece::Word(word) => !["AND", "NOT", "IS"].iter().any(|known| word.eq_ignore_ascii_case(known)),
        SqlPiece::Quoted(_) | SqlPiece::Parameter(_) => true,
        SqlPiece::Space(_) | SqlPiece::Semicolon => false,
    }
}

fn is_number(piece: SqlPiece<'_>) -> bool {
    matches!(piece, SqlPiece::Word(word) if word.bytes().all(|byte| byte.is_ascii_digit()))
}

fn is_allowed_keyword(word: &str) -> bool {
    ALLOWED_KEYWORDS.iter().any(|known| word.eq_ignore_ascii_case(known))
}

fn is_word(piece: SqlPiece<'_>, wanted: &str) -> bool {
    matches!(piece, SqlPiece::Word(word) if word.eq_ignore_ascii_case(wanted))
}

fn mentions(tokens: Tokens<'_, '_>, column: &str) -> bool {
    tokens.remaining_pieces().iter().any(|piece| match piece {
        SqlPiece::Word(word) => word.eq_ignore_ascii_case(column),
        SqlPiece::Quoted(text) => text.trim_matches('`').eq_ignore_ascii_case(column),
        SqlPiece::Space(_) | SqlPiece::Parameter(_) | SqlPiece::Semicolon | SqlPiece::Other(_) => false,
    })
}

#[cfg(test)]
mod tests;
