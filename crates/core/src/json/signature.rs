//! Recognizes common non-JSON formats by their first bytes, so that the error names what the producer sent.

/// A longer prefix must come before any shorter prefix that it starts with.
const SIGNATURES: [(&[u8], &str); 14] = [
    (b"\x00Sw", "this is an AMQP 1.0 value section: make the producer send a data section"),
    (b"\x00Sv", "this is an AMQP 1.0 sequence section: make the producer send a data section"),
    (b"\x1f\x8b", "this is compressed with gzip: make the producer send it uncompressed"),
    (b"\x28\xb5\x2f\xfd", "this is compressed with zstd: make the producer send it uncompressed"),
    (b"\x78\x9c", "this is compressed with zlib: make the producer send it uncompressed"),
    (b"\xff\xfe", "this is UTF-16: make the producer send UTF-8"),
    (b"\xfe\xff", "this is UTF-16: make the producer send UTF-8"),
    (b"{\0", "this is UTF-16: make the producer send UTF-8"),
    (b"\0{", "this is UTF-16: make the producer send UTF-8"),
    (b"\xac\xed\x00\x05", "this is a serialized Java object: make the producer send JSON"),
    (b"\x80", "this looks like Python pickle or MessagePack: make the producer send JSON"),
    (b"{'", "this is a printed Python dictionary: make the producer use json.dumps"),
    (b"eyJ", "this is JSON in base64: make the producer send it unencoded"),
    (b"<", "this is XML"),
];

pub(super) fn recognize(text: &[u8]) -> Option<&'static str> {
    SIGNATURES.iter().find(|(beginning, _)| text.starts_with(beginning)).map(|(_, what)| *what)
}
