//! Generates fuzz inputs from a seed.

/// A deterministic generator for the parts of one input.
#[derive(Clone, Debug)]
pub struct Source(u64);

/// Bytes that parsers treat specially. Inputs contain them more often than other bytes.
const SPECIAL: &[u8] = b"\0\x01\x7f\x80\xff\"'`\\/{}[]()<>:;,.-+=?&%#@!$~*|^_ \t\r\n0129aAzZeEtfn";
/// Non-ASCII characters that often expose bugs: wide, combining, invisible, right-to-left and non-letters.
const STRANGE: &[char] =
    &['é', 'ß', '中', '😀', '\u{301}', '\u{200b}', '\u{202e}', '\u{feff}', 'İ', '\u{10ffff}'];

impl Source {
    pub fn new(seed: u64) -> Self {
        // Mix the seed, so that consecutive seeds give unrelated inputs.
        let mut source = Self(seed ^ 0x5DEE_CE66_D1CE_4E5B);
        source.bits();
        source
    }

    /// Returns 64 random bits (splitmix64).
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..end`. `end` must not be 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.bits() % end
    }

    /// Returns an index in `0..end`. `end` must not be 0.
    pub fn index(&mut self, end: usize) -> usize {
        usize::try_from(self.below(end as u64)).expect("the value is below a usize bound")
    }

    /// Returns true with a probability of one in `draws`.
    pub fn one_in(&mut self, draws: u64) -> bool {
        self.below(draws) == 0
    }

    /// Returns any integer, with a bias towards small values and the limits of integer types.
    pub fn number(&mut self) -> i64 {
        const ENDS: [i64; 12] = [
            0,
            1,
            -1,
            i8::MAX as i64,
            i16::MIN as i64,
            i32::MAX as i64,
            i32::MIN as i64,
            u32::MAX as i64,
            i64::MAX,
            i64::MIN,
            i64::MAX - 1,
            1 << 53,
        ];
        match self.below(4) {
            0 => ENDS[self.index(ENDS.len())],
            1 => i64::try_from(self.below(200)).expect("the value is below 200") - 100,
            _ => self.bits().cast_signed() >> self.below(64),
        }
    }

    pub fn pick<'a, T>(&mut self, list: &'a [T]) -> &'a T {
        &list[self.index(list.len())]
    }

    /// Returns up to `most` bytes, with a bias towards short inputs.
    pub fn bytes(&mut self, most: usize) -> Vec<u8> {
        let length = self.length(most);
        (0..length)
            .map(|_| if self.one_in(2) { *self.pick(SPECIAL) } else { self.bits().to_le_bytes()[0] })
            .collect()
    }

    /// Returns a string of up to `most` pieces, each one of `words` or a random character.
    pub fn text(&mut self, most: usize, words: &[&str]) -> String {
        let pieces = self.length(most);
        let mut text = String::new();
        for _ in 0..pieces {
            match self.below(8) {
                0..4 if !words.is_empty() => text.push_str(self.pick::<&str>(words)),
                4 => text.push(*self.pick(STRANGE)),
                5 => text.push(char::from(self.bits().to_le_bytes()[0])),
                _ => text.push(char::from(*self.pick(SPECIAL) & 0x7f)),
            }
        }
        text
    }

    /// Returns `original` with up to four small changes.
    pub fn mutated(&mut self, original: &[u8]) -> Vec<u8> {
        let mut bytes = original.to_vec();
        for _ in 0..self.below(5) {
            let at = self.index(bytes.len() + 1);
            match self.below(6) {
                0 => bytes.insert(at, *self.pick(SPECIAL)),
                1 => bytes.truncate(at),
                2 if at < bytes.len() => bytes[at] ^= 1 << self.below(8),
                3 if at < bytes.len() => bytes[at] = *self.pick(SPECIAL),
                4 if at < bytes.len() => {
                    bytes.remove(at);
                }
                _ => {
                    let from = self.index(bytes.len() + 1);
                    let to = (from + self.index(16)).min(bytes.len());
                    let piece = bytes[from..to].to_vec();
                    bytes.splice(at..at, piece);
                }
            }
        }
        bytes
    }

    /// Returns a length of up to `most`, with a bias towards small values.
    pub fn length(&mut self, most: usize) -> usize {
        let most = if self.one_in(2) { most.min(8) } else { most };
        self.index(most + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_draws_the_same_and_another_one_does_not() {
        let drawn = |seed| {
            let mut source = Source::new(seed);
            (source.bytes(100), source.text(100, &["word"]), source.number())
        };

        assert_eq!(drawn(1), drawn(1));
        assert_ne!(drawn(1), drawn(2));
    }

    #[test]
    fn mutations_stay_close_to_the_original() {
        let original = vec![7; 100];
        let mut source = Source::new(3);

        let changed: Vec<_> = (0..1000).map(|_| source.mutated(&original)).collect();

        assert!(changed.contains(&original), "some inputs should be unchanged");
        assert!(changed.iter().any(|bytes| bytes.len() < 100), "some inputs should be shorter");
        assert!(changed.iter().all(|bytes| bytes.len() < 200), "no input should double in length");
    }
}
