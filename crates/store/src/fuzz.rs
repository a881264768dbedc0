//! Fuzz targets for the parsers of configured names and stored values.

use consign_core::event::Headers;
use seeded_fuzz::run;

use crate::table::mapping::Identifier;
use crate::table::{diagnostic, headers};

/// An accepted identifier cannot escape from its quotes.
#[test]
fn sql_identifiers() {
    let words = ["orders", ".", "`", "\"", "``", "outbox_event", " ", ";", "--", "\\", "$", "_", "1"];
    run("sql_identifiers", |source| {
        let text = source.text(6, &words);
        let column = Identifier::column(&text);
        let Ok(name) = Identifier::table(&text) else {
            assert!(column.is_err(), "{text:?} is rejected as a table name but accepted as a column name");
            return;
        };
        assert!(column.is_err() || name.schema().is_none());
        for quote in ['`', '"'] {
            let quoted = name.quoted(quote);
            let wanted = match name.schema() {
                Some(schema) => vec!["", schema, ".", name.local(), ""],
                None => vec!["", name.local(), ""],
            };
            assert_eq!(
                quoted.split(quote).collect::<Vec<_>>(),
                wanted,
                "the quoting of {quoted:?} ends early"
            );
            assert!(!quoted.contains(['\\', '\0', '\n']), "{quoted:?}");
            assert_eq!(Identifier::table(&quoted).as_ref(), Ok(&name));
        }
    });
}

/// Headers survive a round trip, and parsing a corrupted column does not panic.
#[test]
fn stored_headers() {
    run("stored_headers", |source| {
        let mut written: Headers = (0..source.below(5))
            .map(|_| (source.text(4, &["traceparent", "a"]), source.text(10, &["00-ab", "\"", "\\"])))
            .collect();
        match headers::write(&written) {
            Ok(Some(text)) => {
                let mut read = headers::read(text.as_bytes()).expect("written headers must parse");
                read.sort();
                written.sort();
                assert_eq!(read, written);
                let _ = headers::read(&source.mutated(text.as_bytes()));
            }
            Ok(None) => assert!(written.is_empty()),
            Err(name) => assert!(written.iter().filter(|(written, _)| *written == name).count() > 1),
        }
    });
}

/// A truncated text is a prefix of the original and ends on a character boundary.
#[test]
fn cut_diagnostics() {
    run("cut_diagnostics", |source| {
        let text = source.text(40, &["error", "中文"]);
        let most = source.length(60);
        let cut = diagnostic::cut(&text, most);
        assert!(cut.len() <= most && text.starts_with(cut), "{text:?} is cut to {cut:?}");
        assert!(cut.len() == text.len() || cut.len() + 4 > most, "{text:?} is cut too short: {cut:?}");
    });
}
