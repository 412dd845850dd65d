//! `ts_rank` and `ts_rank_cd`. The mix of single and double precision reproduces PostgreSQL's last digits.

use super::matching::{Document, Hit};
use super::query::{Operator, Query, Term};
use super::vector::{Lexeme, POSITION_MAX, Position, TsVector};
use crate::budget::{STEP, reserve, spend};
use crate::error::Result;

/// The sum of 1/n², which bounds the score of a repeated word.
const REPETITIONS_LIMIT: f64 = 1.644_934_066_85;

/// The rank of a conjunction of which no two terms occur.
const NO_PAIR: f32 = 1e-20;

/// The bits of the normalization argument.
mod divide_by {
    pub(super) const LOG_LENGTH: i64 = 1;
    pub(super) const LENGTH: i64 = 2;
    pub(super) const COVER_DISTANCE: i64 = 4;
    pub(super) const LEXEMES: i64 = 8;
    pub(super) const LOG_LEXEMES: i64 = 16;
    pub(super) const ITSELF_PLUS_ONE: i64 = 32;
}

/// The arguments of a ranking function.
pub struct Ranking<'a> {
    /// The values of the weights D, C, B and A.
    pub weights: [f32; 4],
    pub vector: &'a TsVector,
    pub query: &'a Query,
    pub normalization: i64,
}

/// The positions of a lexeme. A stripped one counts as occurring once, far away.
fn occurrences(lexeme: Lexeme<'_>) -> impl Iterator<Item = Position> {
    lexeme.positions().chain(lexeme.is_stripped().then_some(Position { number: POSITION_MAX, weight: 0 }))
}

/// Falls from about 1 for neighbouring words to about 0.
fn closeness(distance: u16) -> f32 {
    match distance {
        1..=100 => (1.0 / (1.005 + 0.05 * (f64::from(distance) / 1.5 - 2.0).exp())) as f32,
        _ => 1e-30,
    }
}

impl Ranking<'_> {
    fn value(&self, position: Position) -> f32 {
        self.weights[usize::from(position.weight)]
    }

    /// The divisors that the normalization selects, in order.
    fn divisors(&self, logarithm: fn(f64) -> f64, cover_distance: f64) -> impl Iterator<Item = f64> {
        let length =
            self.vector.lexemes().map(|lexeme| lexeme.positions().len().max(1)).sum::<usize>() as f64;
        let lexemes = self.vector.lexemes().count() as f64;
        let all = [
            (divide_by::LOG_LENGTH, logarithm(length + 1.0)),
            (divide_by::LENGTH, length),
            (divide_by::COVER_DISTANCE, cover_distance),
            (divide_by::LEXEMES, lexemes),
            (divide_by::LOG_LEXEMES, (lexemes + 1.0).log2()),
        ];
        all.into_iter()
            .filter(|(bit, divisor)| self.normalization & bit != 0 && divisor.is_normal())
            .map(|(_, divisor)| divisor)
    }

    /// `ts_rank`
    pub fn by_frequency(&self) -> Result<f32> {
        let mut terms: Vec<&Term> = self.query.terms().collect();
        terms.sort_by_key(|term| &term.text);
        terms.dedup_by_key(|term| &term.text);
        let rank = match self.query {
            _ if self.vector.lexemes().next().is_none() => 0.0,
            Query::Binary(Operator::And | Operator::Phrase(_), ..) if terms.len() > 1 => {
                self.of_pairs(&terms)?
            }
            _ => self.of_terms(&terms)?,
        };
        let rank =
            self.divisors(f64::log2, 1.0).fold(rank, |rank, divisor| (f64::from(rank) / divisor) as f32);
        Ok(if self.normalization & divide_by::ITSELF_PLUS_ONE == 0 { rank } else { rank / (rank + 1.0) })
    }

    /// The mean score of the terms. The nth occurrence counts 1/n² of its weight, and the heaviest counts fully.
    fn of_terms(&self, terms: &[&Term]) -> Result<f32> {
        let mut rank = 0.0_f32;
        for term in terms {
            spend(self.vector.cost())?;
            for lexeme in self.vector.find(term) {
                let shares = || {
                    occurrences(lexeme)
                        .zip(1_u32..)
                        .map(|(at, nth)| (self.value(at), self.value(at) / (nth * nth) as f32))
                };
                let (heaviest, counted) =
                    shares().fold((0.0, 0.0), |best, next| if next.0 > best.0 { next } else { best });
                let score = heaviest + shares().map(|(_, share)| share).sum::<f32>() - counted;
                rank = (f64::from(rank) + f64::from(score) / REPETITIONS_LIMIT) as f32;
            }
        }
        Ok(rank / terms.len() as f32)
    }

    /// Combines the closeness of all pairs of occurrences of different terms, like independent probabilities.
    fn of_pairs(&self, terms: &[&Term]) -> Result<f32> {
        let (mut rank, mut earlier) = (None, Vec::<Lexeme<'_>>::new());
        for term in terms {
            spend(self.vector.cost())?;
            for (lexeme, other) in
                self.vector.find(term).flat_map(|lexeme| earlier.iter().map(move |other| (lexeme, *other)))
            {
                for (first, second) in occurrences(lexeme)
                    .flat_map(|first| occurrences(other).map(move |second| (first, second)))
                {
                    spend(STEP)?;
                    if first.number != second.number || lexeme.is_stripped() || other.is_stripped() {
                        let score = (self.value(first)
                            * self.value(second)
                            * closeness(first.number.abs_diff(second.number)))
                        .sqrt();
                        rank = Some(rank.map_or(score, |rank: f32| {
                            (1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(score))) as f32
                        }));
                    }
                }
            }
            earlier.extend(self.vector.find(term).last());
        }
        Ok(rank.unwrap_or(NO_PAIR))
    }

    /// `ts_rank_cd`: the cover density of Clarke, Cormack and Tudhope.
    pub fn by_cover_density(&self) -> Result<f32> {
        let hits = self.hits()?;
        let (mut rank, mut centers, mut rest) = (0.0, Vec::new(), &hits[..]);
        while let Some((start, end)) = self.first_cover(rest)? {
            let [first, last] = [start, end].map(|at| usize::from(rest[at].position.number));
            let inverses: f64 =
                rest[start..=end].iter().map(|hit| 1.0 / f64::from(self.value(hit.position))).sum();
            let other_words = (last - first).checked_sub(end - start).unwrap_or((end - start) / 2);
            rank += (end - start + 1) as f64 / inverses / (1 + other_words) as f64;
            centers.push((first + last) as f64 / 2.0);
            rest = &rest[start + 1..];
        }

        let inverses: f64 =
            centers.windows(2).filter(|pair| pair[1] > pair[0]).map(|pair| 1.0 / (pair[1] - pair[0])).sum();
        let rank = self
            .divisors(f64::ln, centers.len() as f64 / inverses)
            .fold(rank, |rank, divisor| rank / divisor);
        Ok(if self.normalization & divide_by::ITSELF_PLUS_ONE == 0 { rank } else { rank / (rank + 1.0) }
            as f32)
    }

    fn hits(&self) -> Result<Vec<Hit<'_>>> {
        let mut hits = Vec::new();
        for term in self.query.terms() {
            reserve(self.vector.cost())?;
            for lexeme in self.vector.find(term) {
                let accepted = lexeme.positions().filter(|position| term.accepts(position.weight));
                hits.extend(accepted.map(|position| Hit { position, lexeme: lexeme.text }));
            }
        }
        hits.sort_unstable();
        hits.dedup();
        Ok(hits)
    }

    /// The first and last hit of the first minimal run that matches the query.
    fn first_cover(&self, hits: &[Hit<'_>]) -> Result<Option<(usize, usize)>> {
        for end in 0..hits.len() {
            if self.query.matches(&&hits[..=end])? {
                let mut start = end;
                while !self.query.matches(&&hits[start..=end])? {
                    start -= 1;
                }
                return Ok(Some((start, end)));
            }
        }
        Ok(None)
    }
}
