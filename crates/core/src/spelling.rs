//! "Did you mean" suggestions for misspelled names.

/// Returns the known name closest to `name`, if at most a third of its characters differ. Two swapped letters
/// count as one difference, and letter case is ignored.
pub fn nearest_name<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = name.to_lowercase();
    known
        .into_iter()
        .map(|candidate| (strsim::osa_distance(&wanted, &candidate.to_lowercase()), candidate))
        .filter(|(distance, candidate)| *distance <= candidate.chars().count().max(3) / 3)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_suggests_the_intended_name() {
        let known = ["batch_rows", "batch_bytes", "window", "lease_seconds"];

        for (typed, meant) in [
            ("batch_row", Some("batch_rows")),
            ("batchrows", Some("batch_rows")),
            ("LEASE_SECONDS", Some("lease_seconds")),
            ("widnow", Some("window")),
            ("lease_secnods", Some("lease_seconds")),
            ("colour", None),
            ("", None),
        ] {
            assert_eq!(nearest_name(typed, known), meant, "{typed:?}");
        }
    }

    #[test]
    fn a_third_of_the_letters_may_differ_but_always_one() {
        for (typed, known, near) in [
            ("x", "y", true),
            ("ab", "xb", true),
            ("abcde", "abcxx", false),
            ("abcdef", "abcdxx", true),
            ("abcdefgh", "abcdexxx", false),
            ("abcdefghi", "abcdefxxx", true),
        ] {
            assert_eq!(nearest_name(typed, [known]), near.then_some(known), "{typed} and {known}");
        }
        assert_eq!(nearest_name("ab", ["xb", "ab"]), Some("ab"), "the nearest, not the first");
    }
}
