//! Quantiles of measured durations.

/// Durations in microseconds, sorted.
#[derive(Debug, Default)]
pub struct Durations(Vec<u64>);

impl Durations {
    pub fn of(durations: impl IntoIterator<Item = u64>) -> Self {
        let mut durations: Vec<u64> = durations.into_iter().collect();
        durations.sort_unstable();
        Self(durations)
    }

    #[cfg(test)]
    pub const fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the smallest duration that the fraction `share` of all durations does not exceed, or 0 if
    /// empty.
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "`share` is between 0 and 1, and no benchmark has 2^52 events"
    )]
    pub fn quantile(&self, share: f64) -> u64 {
        let rank = (share * self.0.len() as f64).ceil() as usize;
        self.0.get(rank.saturating_sub(1)).copied().unwrap_or(0)
    }

    /// Returns the quantile in milliseconds, rounded for printing.
    #[expect(clippy::cast_precision_loss, reason = "no duration reaches 2^52 microseconds")]
    pub fn milliseconds(&self, share: f64) -> f64 {
        super::rounded(self.quantile(share) as f64 / 1000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::Durations;

    #[test]
    fn quantiles_are_measured_values() {
        let durations = Durations::of((1..=1000).rev());

        let figures = [0.0, 0.5, 0.99, 0.999, 1.0].map(|share| durations.quantile(share));

        assert_eq!(figures, [1, 500, 990, 999, 1000]);
        assert_eq!(Durations::of(std::iter::empty()).quantile(0.5), 0);
    }
}
