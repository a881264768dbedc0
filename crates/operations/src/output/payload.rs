//! Displays a bounded part of a payload, as text if it is UTF-8 and otherwise in hexadecimal.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::printable;

const SHOWN_BYTES_MAX: usize = 64 * 1024;

#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    shown: PayloadView<'a>,
    bytes: u64,
    cut: bool,
}

#[derive(Clone, Copy, Debug)]
enum PayloadView<'a> {
    Text(&'a str),
    Binary(&'a [u8]),
}

impl<'a> Payload<'a> {
    /// `kept` is the stored part of the payload, and `bytes` is its full length.
    pub fn new(kept: &'a [u8], bytes: u64) -> Self {
        let part = &kept[..kept.len().min(SHOWN_BYTES_MAX)];
        let cut = u64::try_from(part.len()).unwrap_or(u64::MAX) < bytes;
        let shown = match std::str::from_utf8(part) {
            Ok(text) => PayloadView::Text(text),
            // Truncation may have split the last character.
            Err(error) if cut && error.error_len().is_none() => {
                PayloadView::Text(std::str::from_utf8(&part[..error.valid_up_to()]).unwrap_or_default())
            }
            Err(_) => PayloadView::Binary(part),
        };
        Self { shown, bytes, cut }
    }

    /// Returns a JSON object in which `encoding` is `utf-8` or `hex`, and `bytes` is the full length.
    pub fn json(self) -> Value {
        let (encoding, content) = match self.shown {
            PayloadView::Text(text) => ("utf-8", text.to_owned()),
            PayloadView::Binary(bytes) => ("hex", hex::encode(bytes)),
        };
        json!({ "encoding": encoding, "content": content, "bytes": self.bytes, "truncated": self.cut })
    }

    /// Returns indented, escaped lines, so that the payload cannot imitate other output.
    pub fn lines(self) -> String {
        let mut lines = String::new();
        let mut line = |text: &str| {
            let _ = writeln!(lines, "    {}", printable(text));
        };
        match self.shown {
            PayloadView::Text("") => line("(empty)"),
            PayloadView::Text(text) => text.lines().for_each(line),
            PayloadView::Binary(bytes) => bytes.chunks(32).for_each(|chunk| line(&hex::encode(chunk))),
        }
        if self.cut {
            let _ = writeln!(lines, "    ... truncated: the payload has {} bytes", self.bytes);
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_text_and_anything_else_is_hexadecimal() {
        let text = Payload::new("{\"名\": 1}".as_bytes(), 10).json();
        let binary = Payload::new(&[0xff, 0x00, 0x1b], 3).json();

        assert_eq!(
            text,
            json!({ "encoding": "utf-8", "content": "{\"名\": 1}", "bytes": 10, "truncated": false })
        );
        assert_eq!(binary, json!({ "encoding": "hex", "content": "ff001b", "bytes": 3, "truncated": false }));
    }

    #[test]
    fn a_cut_through_a_character_leaves_the_characters_before_it() {
        let kept = "a订".as_bytes();

        let cut = Payload::new(&kept[..3], 4).json();
        let broken = Payload::new(&kept[..3], 3).json();

        assert_eq!(cut, json!({ "encoding": "utf-8", "content": "a", "bytes": 4, "truncated": true }));
        assert_eq!(broken["encoding"], "hex", "invalid UTF-8 that was not truncated is binary");
    }

    #[test]
    fn only_a_bounded_part_is_shown_with_the_real_length() {
        let long = vec![b'x'; SHOWN_BYTES_MAX + 1];

        let shown = Payload::new(&long, long.len() as u64);

        assert_eq!(shown.json()["content"].as_str().unwrap().len(), SHOWN_BYTES_MAX);
        assert_eq!(shown.json()["bytes"], SHOWN_BYTES_MAX + 1);
        assert!(shown.lines().ends_with("... truncated: the payload has 65537 bytes\n"));
    }

    #[test]
    fn lines_stay_indented_and_drive_no_terminal() {
        let lines = Payload::new(b"{\r\nconflict 9: kept\n\x1b[2J}", 24).lines();

        assert!(lines.lines().all(|line| line.starts_with("    ")), "{lines}");
        assert!(!lines.contains('\u{1b}') && !lines.contains('\r'), "{lines}");
        assert_eq!(Payload::new(b"", 0).lines(), "    (empty)\n");
    }
}
