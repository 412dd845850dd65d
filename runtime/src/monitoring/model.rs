//! A linear trend, multiplied by a factor for each hour of the week.
//!
//! This is classical decomposition with medians, so that an outage, a spike or a single bulk load is not extrapolated:
//!
//! 1. The slope is the median change from one week to the next.
//! 2. An hour's factor is the median ratio of its values to the mean of the surrounding week.
//! 3. The level is the median of the latest values, without their factors.
//!
//! **Caveat:** growth that is faster than linear is underestimated, and monthly or yearly peaks are not modeled.

use std::collections::BTreeMap;

/// The length of a season in hours. A week includes the daily pattern.
pub(super) const WEEK: u64 = 168;

/// The hours of a day.
const DAY: u64 = 24;

/// At least two weeks are needed to distinguish a trend from the weekly pattern.
pub(super) const HOURS_MIN: usize = 2 * WEEK as usize;

/// Values are divided by their factor, so an idle hour needs one above zero.
const FACTOR_MIN: f64 = 0.01;

/// Values by hours since the Unix epoch. Hours may be missing.
pub(super) type Hourly = BTreeMap<u64, f64>;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Model {
    /// The last hour of the observations.
    origin: u64,
    /// The trend's value at that hour.
    level: f64,
    /// The trend's change per hour.
    pub(super) slope: f64,
    factors: Vec<f64>,
}

impl Model {
    /// The level follows the last `level_hours` values. None with fewer than [`HOURS_MIN`] values.
    pub(super) fn fit(observed: &Hourly, level_hours: usize) -> Option<Self> {
        let origin = *observed.keys().next_back().filter(|_| observed.len() >= HOURS_MIN)?;
        let mut model = Self { origin, level: 0.0, slope: 0.0, factors: vec![1.0; WEEK as usize] };
        // Slope and factors depend on each other.
        for _ in 0..2 {
            model.slope = model.fit_slope(observed);
            model.factors = model.fit_factors(observed);
        }

        model.level = model.fit_level(observed, level_hours)?;
        Some(model)
    }

    /// Takes the last week's slope if that is steeper. It must be so from one day to the next in two thirds of the hours, which
    /// neither noise nor a bulk load achieves.
    pub(super) fn follow_recent_growth(&mut self, observed: &Hourly, level_hours: usize) {
        let slope = |(&hour, value): (&u64, &f64)| {
            let then = hour.checked_sub(DAY)?;
            Some((value / self.factor(hour) - observed.get(&then)? / self.factor(then)) / DAY as f64)
        };
        let slopes: Vec<f64> =
            observed.range((self.origin + 1).saturating_sub(WEEK)..).filter_map(slope).collect();
        let steeper = slopes.iter().filter(|slope| **slope > self.slope).count() as u64;
        if 3 * steeper >= 2 * WEEK {
            self.slope = median(slopes).unwrap_or(self.slope);
            self.level = self.fit_level(observed, level_hours).unwrap_or(self.level);
        }
    }

    pub(super) fn predict(&self, hour: u64) -> f64 {
        (self.level + self.slope * (hour as f64 - self.origin as f64)).max(0.0) * self.factor(hour)
    }

    fn factor(&self, hour: u64) -> f64 {
        self.factors[(hour % WEEK) as usize]
    }

    fn fit_level(&self, observed: &Hourly, hours: usize) -> Option<f64> {
        let level = |(&hour, value): (&u64, &f64)| {
            value / self.factor(hour) + self.slope * (self.origin - hour) as f64
        };
        median(observed.iter().rev().take(hours).map(level).collect())
    }

    fn fit_slope(&self, observed: &Hourly) -> f64 {
        let mut previous = vec![None; WEEK as usize];
        let slopes = observed.iter().filter_map(|(&hour, &value)| {
            let (then, earlier) = previous[(hour % WEEK) as usize].replace((hour, value))?;
            Some((value - earlier) / self.factor(hour) / (hour - then) as f64)
        });
        median(slopes.collect()).unwrap_or(0.0)
    }

    fn fit_factors(&self, observed: &Hourly) -> Vec<f64> {
        let first = observed.keys().next().copied().unwrap_or(0);
        let mut ratios = vec![Vec::new(); WEEK as usize];
        for (&hour, value) in observed {
            // Near the ends the week is not centered, which the slope corrects.
            let from = hour.saturating_sub(WEEK / 2).min((self.origin + 1).saturating_sub(WEEK)).max(first);
            let (mut sum, mut weight) = (0.0, 0.0);
            for (&other, value) in observed.range(from..from + WEEK) {
                sum += value + self.slope * (hour as f64 - other as f64) * self.factor(other);
                weight += self.factor(other);
            }
            if sum > 0.0 {
                ratios[(hour % WEEK) as usize].push(value * weight / sum);
            }
        }
        ratios.into_iter().map(|ratios| median(ratios).unwrap_or(1.0).max(FACTOR_MIN)).collect()
    }
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = values.get(values.len() / 2)?;
    Some((values[(values.len() - 1) / 2] + upper) / 2.0)
}

/// Predicts the last week from the weeks before it. Returns the error of the model, and that of the seasonal naive forecast, which
/// repeats the previous week. Both are sums of absolute errors, relative to the sum of the values.
pub(super) fn backtest(observed: &Hourly, level_hours: usize) -> Option<(f64, f64)> {
    let mut training = observed.clone();
    let held_out = training.split_off(&(observed.keys().next_back()? + 1).checked_sub(WEEK)?);
    let model = Model::fit(&training, level_hours)?;

    let (mut error, mut naive_error, mut total) = (0.0, 0.0, 0.0);
    for (&hour, value) in &held_out {
        let Some(week_before) = training.get(&(hour - WEEK)) else { continue };
        error += (model.predict(hour) - value).abs();
        naive_error += (week_before - value).abs();
        total += value;
    }
    (total > 0.0).then(|| (error / total, naive_error / total))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    const START: u64 = 500_000;

    /// Daily peaks and quiet weekends on a trend that starts at 100.
    fn expected(hour: u64, weekly_growth: f64) -> f64 {
        let daily = 1.0 + 0.6 * (hour as f64 / 24.0 * std::f64::consts::TAU).sin();
        let weekly = if hour % WEEK < 120 { 1.0 } else { 0.4 };
        (100.0 + weekly_growth * (hour - START) as f64 / WEEK as f64) * daily * weekly
    }

    /// Five weeks of that with noise of up to 15 %, a spike in 1 % of the hours, and an outage of a day.
    fn load(seed: u64, weekly_growth: f64) -> Hourly {
        let random = Random::seeded(seed);
        let outage = START + random.between(0, 4 * WEEK);
        let value = |hour: u64| {
            let spike = if random.next_u64().is_multiple_of(100) { 3.0 } else { 1.0 };
            (hour, expected(hour, weekly_growth) * spike * random.between(850, 1150) as f64 / 1000.0)
        };
        (START..START + 5 * WEEK).filter(|hour| !(outage..outage + 24).contains(hour)).map(value).collect()
    }

    #[test]
    fn the_backtest_beats_the_seasonal_naive_forecast() {
        for (weekly_growth, ratio_max) in [(0.0, 0.9), (5.0, 0.9), (25.0, 0.7), (-10.0, 0.65)] {
            let errors = (0..20).map(|seed| backtest(&load(seed, weekly_growth), 72).unwrap());
            let (error, naive) = errors.fold((0.0, 0.0), |sum, next| (sum.0 + next.0, sum.1 + next.1));
            println!("growth {weekly_growth}: error {:.3}, seasonal naive {:.3}", error / 20.0, naive / 20.0);
            assert!(error < ratio_max * naive, "growth {weekly_growth}: {error} against {naive}");
        }
    }

    #[test]
    fn the_thirteenth_week_ahead_is_predicted_within_a_fifth() {
        for seed in 0..20 {
            let model = Model::fit(&load(seed, 10.0), 72).unwrap();
            let week = || START + 17 * WEEK..START + 18 * WEEK;
            let predicted: f64 = week().map(|hour| model.predict(hour)).sum();
            let actual: f64 = week().map(|hour| expected(hour, 10.0)).sum();
            assert!((predicted / actual - 1.0).abs() < 0.2, "seed {seed}: {predicted} against {actual}");
        }
    }

    #[test]
    fn a_single_bulk_load_is_neither_growth_nor_a_weekly_peak() {
        for loaded_at in [400, 800] {
            let size = |hour: u64| (START + hour, if hour < loaded_at { 100.0 } else { 500.0 });
            let observed: Hourly = (0..5 * WEEK).map(size).collect();
            let mut model = Model::fit(&observed, 6).unwrap();
            model.follow_recent_growth(&observed, 6);
            for hour in START + 17 * WEEK..START + 18 * WEEK {
                assert!((model.predict(hour) - 500.0).abs() < 25.0, "{loaded_at}: {}", model.predict(hour));
            }
        }
    }
}
