//! `lquery`: a pattern for a whole path.

use super::label::{LABELS_MAX, LabelPattern, check_count, read_versioned, syntax_error, write_versioned};
use super::path::Ltree;
use crate::budget::spend;
use crate::data_types::Type;
use crate::error::Result;
use crate::value::Scalar;

/// A sequence of levels.
#[derive(Debug)]
pub struct Lquery(pub Vec<Level>);

/// Matches a number of consecutive labels.
#[derive(Debug)]
pub struct Level {
    /// Empty for `*`.
    pub alternatives: Vec<LabelPattern>,
    pub is_negated: bool,
    /// The bounds in braces.
    quantifier: Option<(usize, usize)>,
}

/// Parses the text after the opening brace.
fn quantifier(text: &str) -> Result<(usize, usize)> {
    let invalid = || syntax_error(Type::Lquery, text);
    let bound = |digits: &str, omitted: usize| match digits {
        "" => Ok(omitted),
        _ if !digits.bytes().all(|digit| digit.is_ascii_digit()) => Err(invalid()),
        _ => check_count(digits.parse().unwrap_or(usize::MAX), LABELS_MAX, Type::Lquery),
    };
    let inner = text.strip_suffix('}').filter(|inner| !inner.is_empty()).ok_or_else(invalid)?;
    let (low, high) = inner.split_once(',').unwrap_or((inner, inner));
    Some((bound(low, 0)?, bound(high, LABELS_MAX)?)).filter(|(low, high)| low <= high).ok_or_else(invalid)
}

impl Level {
    fn parse(text: &str) -> Result<Self> {
        let (labels, bounds) =
            text.split_once('{').map_or((text, None), |(labels, bounds)| (labels, Some(bounds)));
        let patterns = labels.strip_prefix('!').unwrap_or(labels).split('|').filter(|_| labels != "*");
        Ok(Self {
            alternatives: patterns
                .map(|pattern| LabelPattern::parse(pattern, Type::Lquery))
                .collect::<Result<_>>()?,
            is_negated: labels.starts_with('!'),
            quantifier: bounds.map(quantifier).transpose()?,
        })
    }

    /// The least and the greatest number of labels that it matches.
    #[inline]
    pub fn bounds(&self) -> (usize, usize) {
        self.quantifier.unwrap_or(if self.alternatives.is_empty() { (0, LABELS_MAX) } else { (1, 1) })
    }

    fn matches(&self, label: &str) -> bool {
        self.alternatives.is_empty()
            || self.alternatives.iter().any(|pattern| pattern.matches(label)) != self.is_negated
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.alternatives.iter().map(LabelPattern::weight).sum::<usize>()
    }

    fn text(&self) -> String {
        let patterns: Vec<String> = self.alternatives.iter().map(LabelPattern::to_string).collect();
        let labels = match patterns.is_empty() {
            true => "*".to_owned(),
            false => format!("{}{}", if self.is_negated { "!" } else { "" }, patterns.join("|")),
        };
        let shown =
            |bound: usize, omitted: usize| if bound == omitted { String::new() } else { bound.to_string() };
        match self.quantifier {
            None => labels,
            Some((0, LABELS_MAX)) if patterns.is_empty() => labels,
            Some((low, high)) if low == high => format!("{labels}{{{low}}}"),
            Some((low, high)) => format!("{labels}{{{},{}}}", shown(low, 0), shown(high, LABELS_MAX)),
        }
    }
}

impl Lquery {
    /// Takes one pass over the labels for each level, without backtracking.
    pub fn matches(&self, path: &Ltree) -> Result<bool> {
        let labels: Vec<&str> = path.labels().collect();
        // The numbers of labels that the levels so far can consume, in ascending order.
        let mut ends = vec![0_usize];
        for level in &self.0 {
            let ((low, high), cost, mut matched) = (level.bounds(), level.weight(), 0);
            spend(ends.len())?;
            for start in std::mem::take(&mut ends) {
                matched = usize::max(matched, start);
                while matched < labels.len().min(start + high)
                    && spend(cost).map(|()| level.matches(labels[matched]))?
                {
                    matched += 1;
                }
                let first = usize::max(start + low, ends.last().map_or(0, |last| last + 1));
                ends.extend(first..=matched);
            }
        }
        Ok(ends.last() == Some(&labels.len()))
    }
}

impl Scalar for Lquery {
    const TYPE: Type = Type::Lquery;

    fn parse(text: &str) -> Result<Self> {
        check_count(text.split(['.', '|']).count(), LABELS_MAX, Self::TYPE)?;
        text.split('.').map(Level::parse).collect::<Result<_>>().map(Self)
    }

    fn text(&self) -> String {
        self.0.iter().map(Level::text).collect::<Vec<_>>().join(".")
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        read_versioned(bytes)
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        write_versioned(self, out);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }

    fn weight(&self) -> usize {
        self.0.iter().map(Level::weight).sum()
    }
}
