//! Regression, covariance and correlation, by the Youngs-Cramer algorithm.

use crate::plan::Statistic;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The sums of two variables, and of the products of their distances from the mean.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Moments {
    count: f64,
    x: f64,
    y: f64,
    xx: f64,
    yy: f64,
    xy: f64,
}

impl Moments {
    pub(super) fn add(&mut self, x: f64, y: f64) -> Result<()> {
        let was_finite = [self.x, self.y, x, y].iter().all(|number| number.is_finite());
        self.count += 1.0;
        self.x += x;
        self.y += y;

        let distance =
            |number: f64, sum: f64| if sum.is_finite() { number * self.count - sum } else { f64::NAN };
        let (dx, dy) = (distance(x, self.x), distance(y, self.y));
        let scale = 1.0 / (self.count * (self.count - 1.0)).max(1.0);
        self.xx += dx * dx * scale;
        self.yy += dy * dy * scale;
        self.xy += dx * dy * scale;
        if was_finite && !(self.xx.is_finite() && self.yy.is_finite()) {
            return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow"));
        }
        Ok(())
    }

    pub(super) fn finish(self, statistic: Statistic) -> Value {
        let Self { count, x, y, xx, yy, xy } = self;
        Value::Float(match statistic {
            Statistic::Count => return Value::Int(count as i64),
            _ if count == 0.0 => return Value::Null,
            Statistic::Sxx => xx,
            Statistic::Syy => yy,
            Statistic::Sxy => xy,
            Statistic::AverageX => x / count,
            Statistic::AverageY => y / count,
            Statistic::PopulationCovariance => xy / count,
            Statistic::SampleCovariance if count == 1.0 => return Value::Null,
            Statistic::SampleCovariance => xy / (count - 1.0),
            _ if xx == 0.0 => return Value::Null,
            Statistic::Slope => xy / xx,
            Statistic::Intercept => (y - x * xy / xx) / count,
            Statistic::R2 if yy == 0.0 => 1.0,
            Statistic::R2 => xy * xy / (xx * yy),
            Statistic::Correlation if yy == 0.0 => return Value::Null,
            Statistic::Correlation => xy / (xx * yy).sqrt(),
        })
    }
}
