//! Recognizes upserts. MySQL counts an updated or replaced row twice (C API guide, `mysql_affected_rows()`),
//! and SQLite once. The count can be corrected for a single-row upsert, but not for a multi-row upsert.
//!
//! A declared consumer needs the true count, because it compares that with the statement's `expect_rows`.

use super::scan::SqlPiece;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Upsert {
    /// A single row.
    Row,
    /// A list of rows, or the result of a query.
    Rows,
}

/// Returns `None` unless the statement is a REPLACE or has `ON DUPLICATE KEY UPDATE`.
pub(super) fn recognize(pieces: &[SqlPiece<'_>]) -> Option<Upsert> {
    // Keep only the tokens outside parentheses. `VALUES (1, 2), (3, 4)` becomes `VALUES ,`.
    let mut depth = 0_u32;
    let mut outside = Vec::new();
    for piece in pieces {
        match piece {
            SqlPiece::Other("(") => depth += 1,
            SqlPiece::Other(")") => depth = depth.saturating_sub(1),
            SqlPiece::Space(_) | SqlPiece::Semicolon => {}
            piece if depth == 0 => outside.push(*piece),
            _ => {}
        }
    }

    let is_one_of = |piece: &SqlPiece<'_>, words: &[&str]| match piece {
        SqlPiece::Word(word) => words.iter().any(|known| word.eq_ignore_ascii_case(known)),
        _ => false,
    };
    let replaces = is_one_of(outside.first()?, &["REPLACE"]);
    let updates =
        outside.windows(2).any(|pair| is_one_of(&pair[0], &["ON"]) && is_one_of(&pair[1], &["DUPLICATE"]));
    if !replaces && !updates {
        return None;
    }

    // Find the keyword that introduces the rows. There is one row after SET, or after VALUES without a comma.
    let rows_keyword = outside
        .iter()
        .position(|piece| is_one_of(piece, &["VALUES", "VALUE", "SET", "SELECT", "TABLE", "WITH"]))?;
    let listed = outside[rows_keyword + 1..].iter().take_while(|piece| !is_one_of(piece, &["ON", "AS"]));
    let is_single_row = is_one_of(&outside[rows_keyword], &["SET"])
        || is_one_of(&outside[rows_keyword], &["VALUES", "VALUE"])
            && !listed.into_iter().any(|piece| *piece == SqlPiece::Other(","));
    Some(if is_single_row { Upsert::Row } else { Upsert::Rows })
}

#[cfg(test)]
mod tests {
    use super::super::Syntax;
    use super::super::scan::pieces;
    use super::*;

    #[test]
    fn single_row_and_multi_row_upserts_are_distinguished() {
        for (sql, upsert) in [
            (
                "INSERT INTO t (a, b) VALUES (:a, f(1, 2)) ON DUPLICATE KEY UPDATE a = 1, b = VALUES(b)",
                Some(Upsert::Row),
            ),
            (
                "insert into t values (:a, 2) as new on duplicate key update b = new.b, c = 1;",
                Some(Upsert::Row),
            ),
            ("INSERT INTO t SET a = :a, b = 1 ON DUPLICATE KEY UPDATE b = 2", Some(Upsert::Row)),
            ("REPLACE INTO `values` (a, b) VALUE (:a, 2)", Some(Upsert::Row)),
            ("REPLACE t SET a = :a, b = 2", Some(Upsert::Row)),
            ("REPLACE INTO t (a) VALUES (1), (2)", Some(Upsert::Rows)),
            ("INSERT INTO t (a) VALUES (1), (2) ON DUPLICATE KEY UPDATE a = 1", Some(Upsert::Rows)),
            ("INSERT INTO t (a) SELECT a FROM s ON DUPLICATE KEY UPDATE a = 1", Some(Upsert::Rows)),
            ("INSERT INTO t (a) VALUES (1)", None),
            ("INSERT INTO t (a) VALUES ('ON DUPLICATE KEY')", None),
            ("INSERT INTO t (a) VALUES (1) ON CONFLICT (a) DO UPDATE SET a = 2", None),
            ("UPDATE t SET a = REPLACE(a, 'x', 'y')", None),
        ] {
            assert_eq!(recognize(&pieces(sql, Syntax::Common).unwrap()), upsert, "{sql}");
        }
    }
}
