//! Reads and writes message headers as a JSON object.

use consign_core::event::Headers;
use consign_core::json::Json;

/// Values that producers store for "no headers": an empty string, PHP's `serialize` of an empty array or
/// null, Python's `str(None)`, and empty JSON. They are also accepted inside a JSON string (encoded twice).
pub(crate) const EMPTY: [&str; 7] = ["", "a:0:{}", "N;", "None", "null", "[]", "{}"];

fn is_empty(text: &[u8]) -> bool {
    EMPTY.iter().any(|empty| text.trim_ascii().eq_ignore_ascii_case(empty.as_bytes()))
}

/// Parses headers. Scalars become text, nested values become canonical JSON, and nulls are omitted.
///
/// Fails unless `text` is a JSON object or a common spelling of an empty one.
pub fn read(text: &[u8]) -> Result<Headers, String> {
    if is_empty(text) {
        return Ok(Headers::new());
    }
    match Json::parse(text).map_err(|error| error.to_string())? {
        Json::Null => Ok(Headers::new()),
        // PHP encodes an empty map as an array.
        Json::Array(items) if items.is_empty() => Ok(Headers::new()),
        Json::Text(inner) if is_empty(inner.as_bytes()) => Ok(Headers::new()),
        Json::Object(entries) => Ok(entries
            .into_iter()
            .filter_map(|(name, value)| match value {
                Json::Null => None,
                Json::Text(text) => Some((name, text)),
                Json::Boolean(_) | Json::Number(_) | Json::Array(_) | Json::Object(_) => {
                    Some((name, value.canonical()))
                }
            })
            .collect()),
        other @ (Json::Boolean(_) | Json::Number(_) | Json::Text(_) | Json::Array(_)) => {
            Err(format!("{} instead of an object", other.kind()))
        }
    }
}

/// Serializes headers as a JSON object, or `None` if empty. The error is a name that occurs twice.
pub fn write(headers: &Headers) -> Result<Option<String>, String> {
    if headers.is_empty() {
        return Ok(None);
    }
    let mut names = std::collections::BTreeSet::new();
    if let Some((name, _)) = headers.iter().find(|(name, _)| !names.insert(name)) {
        return Err(name.clone());
    }
    let entries = headers.iter().map(|(name, text)| (name.clone(), Json::Text(text.clone()))).collect();
    Ok(Some(Json::Object(entries).canonical()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_survive_a_round_trip() {
        let headers =
            vec![("traceparent".to_owned(), "00-ab\"\u{1}".to_owned()), ("b".to_owned(), "😀".to_owned())];

        let text = write(&headers).unwrap().unwrap();

        let mut read = read(text.as_bytes()).unwrap();
        read.sort();
        let mut wanted = headers;
        wanted.sort();
        assert_eq!(read, wanted);
    }

    #[test]
    fn a_duplicate_name_is_rejected_instead_of_dropped() {
        let twice = vec![("a".to_owned(), "1".to_owned()), ("a".to_owned(), "2".to_owned())];

        assert_eq!(write(&twice), Err("a".to_owned()));
    }

    #[test]
    fn usual_spellings_of_no_headers_are_accepted() {
        for text in ["", " \n", "[]", "[ ]", "{}", "NULL", "\"\"", "\"[]\"", "\"{}\"", "a:0:{}", "N;", "None"]
        {
            assert_eq!(read(text.as_bytes()), Ok(Headers::new()), "{text:?}");
        }
        for text in ["[[]]", "\"a\"", "0", "a:1:{s:1:\"a\";i:1;}", r#""{\"a\":1}""#] {
            assert!(read(text.as_bytes()).is_err(), "{text:?} may hold headers, which must not be dropped");
        }
    }

    #[test]
    fn anything_but_an_object_is_rejected() {
        assert!(read(b"[1]").is_err());
        assert!(read(b"{").is_err());
        assert_eq!(read(b"null"), Ok(Headers::new()));
        assert_eq!(read(br#"{"n":1.0,"x":null}"#), Ok(vec![("n".to_owned(), "1".to_owned())]));
    }
}
