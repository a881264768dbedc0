//! Verifies and decompresses received message bodies.

use std::io::Read;

use bytes::Bytes;
use flate2::read::{GzDecoder, ZlibDecoder};
use md5::{Digest as _, Md5};
use sha1::Sha1;

use crate::generated::messages::{Digest, DigestType, Encoding, SystemProperties};

/// Maximum decompressed size, as protection against decompression bombs.
const BODY_BYTES_MAX: u64 = 128 << 20;

/// Returns the decoded body, or else the raw body and the reason why decoding failed.
pub(crate) fn decode(body: Bytes, system: &SystemProperties) -> (Bytes, Option<String>) {
    if let Some(reason) = system.body_digest.as_ref().and_then(|digest| check_digest(&body, digest)) {
        return (body, Some(reason));
    }
    match Encoding::try_from(system.body_encoding) {
        Ok(Encoding::Identity | Encoding::Unspecified) => (body, None),
        Ok(Encoding::Gzip) => match decompress(&body, BODY_BYTES_MAX) {
            Ok(Some(whole)) => (whole, None),
            Ok(None) => (body, None),
            Err(reason) => (body, Some(reason)),
        },
        Err(_) => (body, Some(format!("body encoding {} is unknown", system.body_encoding))),
    }
}

/// Returns an error message if the digest does not match. Unknown digest types are not checked.
fn check_digest(body: &[u8], digest: &Digest) -> Option<String> {
    let fits = match DigestType::try_from(digest.r#type) {
        Ok(DigestType::Crc32) => {
            u32::from_str_radix(&digest.checksum, 16).is_ok_and(|sum| sum == crc32fast::hash(body))
        }
        Ok(DigestType::Md5) => hex::encode_upper(Md5::digest(body)).eq_ignore_ascii_case(&digest.checksum),
        Ok(DigestType::Sha1) => hex::encode_upper(Sha1::digest(body)).eq_ignore_ascii_case(&digest.checksum),
        Ok(DigestType::Unspecified) | Err(_) => true,
    };
    (!fits).then(|| "the body does not match its digest".to_owned())
}

/// Detects the compression from the first bytes, and returns `None` for an uncompressed body. The encoding
/// field is unreliable: proxies report GZIP for any algorithm, even after decompressing the body themselves
/// (`GrpcConverter` in apache/rocketmq checks only the producer's flag).
fn decompress(body: &[u8], limit: u64) -> Result<Option<Bytes>, String> {
    let whole = match body {
        [0x1F, 0x8B, ..] => read(GzDecoder::new(body), limit),
        // RFC 1950: compression method 8, and a check that makes the two bytes a multiple of 31.
        [first @ 0x78, second, ..] if (u16::from(*first) << 8 | u16::from(*second)) % 31 == 0 => {
            read(ZlibDecoder::new(body), limit)
        }
        [0x04, 0x22, 0x4D, 0x18, ..] => {
            Err("the body is compressed with lz4, which is not supported".to_owned())
        }
        [0x28, 0xB5, 0x2F, 0xFD, ..] => {
            Err("the body is compressed with zstd, which is not supported".to_owned())
        }
        _ => return Ok(None),
    };
    whole.map(Some)
}

fn read(decoder: impl Read, limit: u64) -> Result<Bytes, String> {
    let mut whole = Vec::new();
    let read = decoder.take(limit + 1).read_to_end(&mut whole);
    read.map_err(|error| format!("cannot decompress the body: {error}"))?;
    if whole.len() as u64 > limit {
        return Err(format!("the body decompresses to more than {limit} bytes"));
    }
    Ok(whole.into())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::{GzEncoder, ZlibEncoder};

    use super::*;

    fn system(encoding: i32, kind: DigestType, checksum: &str) -> SystemProperties {
        SystemProperties {
            body_encoding: encoding,
            body_digest: Some(Digest { r#type: kind.into(), checksum: checksum.to_owned() }),
            ..SystemProperties::default()
        }
    }

    fn plain(encoding: Encoding) -> SystemProperties {
        SystemProperties { body_encoding: encoding.into(), ..SystemProperties::default() }
    }

    /// The checksums are the published test vectors for "abc".
    #[test]
    fn digest_that_does_not_fit_is_reported_with_the_body() {
        for (kind, checksum) in [
            (DigestType::Crc32, "352441C2"),
            (DigestType::Md5, "900150983cd24fb0d6963f7d28e17f72"),
            (DigestType::Sha1, "A9993E364706816ABA3E25717850C26C9CD0D89D"),
        ] {
            let right = decode("abc".into(), &system(1, kind, checksum));
            let wrong = decode("abd".into(), &system(1, kind, checksum));

            assert_eq!(right, ("abc".into(), None), "{kind:?}");
            assert_eq!(wrong.0, "abd");
            assert!(wrong.1.unwrap().contains("digest"), "{kind:?}");
        }
    }

    #[test]
    fn compression_is_detected_from_the_content() {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(b"{}").unwrap();
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        zlib.write_all(b"{}").unwrap();

        for body in [gzip.finish().unwrap(), zlib.finish().unwrap(), b"{}".to_vec()] {
            assert_eq!(decode(body.into(), &plain(Encoding::Gzip)), ("{}".into(), None));
        }
    }

    mod limits {
        use super::*;

        /// The input expands about a thousandfold, and decompression must stop at the limit.
        #[test]
        fn decompression_stops_at_the_size_limit() {
            const LIMIT: u64 = 1 << 20;
            let compressed = |length: u64| {
                let mut zlib = ZlibEncoder::new(Vec::new(), Compression::best());
                std::io::copy(&mut std::io::repeat(b'0').take(length), &mut zlib).unwrap();
                zlib.finish().unwrap()
            };

            let bomb = compressed(LIMIT * 64);

            assert!(bomb.len() < 100_000);
            let error = decompress(&bomb, LIMIT).unwrap_err();
            assert_eq!(error, "the body decompresses to more than 1048576 bytes");
            let whole = decompress(&compressed(LIMIT), LIMIT).unwrap().unwrap();
            assert_eq!(whole.len() as u64, LIMIT);
        }
    }

    #[test]
    fn an_undecodable_body_is_kept_with_the_reason() {
        let broken = decode(Bytes::from_static(b"\x1F\x8Bxx"), &plain(Encoding::Gzip));
        let zstd = decode(Bytes::from_static(b"\x28\xB5\x2F\xFD.."), &plain(Encoding::Gzip));
        let unknown = SystemProperties { body_encoding: 77, ..SystemProperties::default() };

        assert!(broken.1.unwrap().contains("cannot decompress"));
        assert!(zstd.1.unwrap().contains("zstd"));
        assert!(decode("abc".into(), &unknown).1.unwrap().contains("77"));
    }
}
