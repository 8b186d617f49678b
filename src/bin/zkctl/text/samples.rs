//! Measured durations: their percentiles and their histogram.

use std::time::Duration;

/// Durations in ascending order.
pub(crate) struct Samples(Vec<Duration>);

impl Samples {
    pub(crate) fn new(mut times: Vec<Duration>) -> Self {
        times.sort_unstable();
        Self(times)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the duration, in milliseconds, that this fraction of the samples did not exceed.
    pub(crate) fn percentile_ms(&self, fraction: f64) -> f64 {
        let rank = (fraction * self.0.len() as f64).ceil() as usize;
        let time = self.0.get(rank.saturating_sub(1)).copied().unwrap_or_default();
        (time.as_secs_f64() * 1e6).round() / 1e3
    }

    /// Counts the samples in buckets. Each bucket's limit is twice the previous limit.
    pub(crate) fn counts(&self) -> [usize; BUCKETS] {
        let mut counts = [0; BUCKETS];
        for time in &self.0 {
            let doublings =
                (time.as_micros() / FIRST_BUCKET_US).checked_ilog2().map_or(0, |log| log + 1);
            if let Some(count) = counts.get_mut((doublings as usize).min(BUCKETS - 1)) {
                *count += 1;
            }
        }
        counts
    }
}

/// Draws numbers as a row of bars, which have the full height at `max`. Only 0 has no bar.
pub(crate) fn bars<'a>(numbers: impl IntoIterator<Item = &'a usize>, max: usize) -> String {
    let bar = |&number: &usize| {
        let height = (number.min(max) * (BARS.len() - 1)).div_ceil(max.max(1));
        BARS.get(height).copied().unwrap_or(' ')
    };
    numbers.into_iter().map(bar).collect()
}

const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The number of buckets of [`Samples::counts`]: up to 64 µs, up to 128 µs, and so on, and more
/// than 1 s.
pub(crate) const BUCKETS: usize = 16;
const FIRST_BUCKET_US: u128 = 64;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{BUCKETS, Samples, bars};

    #[test]
    fn percentiles_are_times_that_were_measured() {
        let samples = Samples::new((1..=200).rev().map(Duration::from_millis).collect());
        assert_eq!(samples.percentile_ms(0.5), 100.0);
        assert_eq!(samples.percentile_ms(0.99), 198.0);
        assert_eq!(samples.percentile_ms(1.0), 200.0);
        assert_eq!(Samples::new(Vec::new()).percentile_ms(0.5), 0.0);
    }

    #[test]
    fn times_are_counted_by_their_length() {
        let times = [0, 63, 64, 127, 128, 10_000_000].map(Duration::from_micros);
        let counts = Samples::new(times.into()).counts();
        assert_eq!(counts[..4], [2, 2, 1, 0]);
        assert_eq!(counts[BUCKETS - 1], 1);
    }

    #[test]
    fn bars_show_each_number_that_is_not_zero() {
        assert_eq!(bars(&[0, 1, 400, 800, 900], 800), " ▁▄██");
        assert_eq!(bars(&[0, 0], 0), "  ");
    }
}
