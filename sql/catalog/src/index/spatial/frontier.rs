//! The unread key ranges of a nearest-neighbour search, by their least distance from the origin.
//!
//! The search reads outwards, in both directions of the curve, from the nearest unread cell. So it needs no initial radius, and crosses an
//! empty area of any size with one request.

use super::entry::{Class, PREFIX_BYTES, z_of};
use super::grid::{GridBox, z_order};
use super::{Footprint, KeyRange, Origin, Region};
use std::ops::RangeInclusive;

/// The nearest cell of a key range.
#[derive(Clone, Copy)]
struct Nearest {
    distance: f64,
    z: u128,
}

/// See the [module](self).
pub struct Frontier {
    origin: Origin,
    /// Further conditions. Ranges outside of them are not read.
    regions: Vec<Region>,
    /// The nearest range is the last.
    unread: Vec<(Nearest, KeyRange)>,
}

impl Frontier {
    pub fn new(origin: Origin, regions: Vec<Region>) -> Self {
        Self { origin, regions, unread: Vec::new() }
    }

    /// A lower bound of a value's distance. Infinite if the value cannot pass the conditions.
    pub fn distance_of(&self, footprint: Footprint) -> f64 {
        match footprint {
            _ if !self.regions.iter().all(|region| region.admits(footprint)) => f64::INFINITY,
            Footprint::Box(bounds) => self.origin.distance_min(bounds),
            _ => f64::NEG_INFINITY,
        }
    }

    /// A lower bound of the distance of all unread entries. None if there are none.
    pub fn distance_min(&self) -> Option<f64> {
        self.unread.last().map(|(nearest, _)| nearest.distance)
    }

    /// Adds unread keys of one class.
    pub fn add(&mut self, keys: KeyRange) {
        if keys.is_empty() {
            return;
        }
        let class = Class::of_key(&keys.start);
        let last = match Class::of_key(&keys.end) == class {
            true => z_of(&keys.end).saturating_sub((keys.end.len() <= PREFIX_BYTES).into()),
            false => u128::MAX,
        };

        let mut nearest = Nearest { distance: f64::INFINITY, z: 0 };
        if class == Class::UNBOUNDED {
            nearest.distance = self.distance_of(Footprint::Unbounded);
        } else {
            self.descend((GridBox::ALL, 0, u128::MAX), class, &(z_of(&keys.start)..=last), &mut nearest);
        }
        if nearest.distance < f64::INFINITY {
            let position = self.unread.partition_point(|(other, _)| other.distance > nearest.distance);
            self.unread.insert(position, (nearest, keys));
        }
    }

    /// Branch and bound over the halves of the grid, at most 128 levels deep. `cells` fills the curve from `first` to `last`.
    fn descend(
        &self,
        (cells, first, last): (GridBox, u128, u128),
        class: Class,
        curve: &RangeInclusive<u128>,
        best: &mut Nearest,
    ) {
        let visited = |half @ (cells, first, last): (GridBox, u128, u128)| {
            let distance = match last < *curve.start() || first > *curve.end() {
                true => f64::INFINITY,
                false => self.distance_of(Footprint::Box(cells.extent(class.size()))),
            };
            (distance, !curve.contains(&first) || !curve.contains(&last), half)
        };
        let (Some([lower, upper]), middle) = (cells.split(), first.midpoint(last)) else { return };
        let mut halves = [(lower, first, middle), (upper, middle + 1, last)].map(visited);
        halves.sort_by(|left, right| left.1.cmp(&right.1).then(left.0.total_cmp(&right.0)));
        for (distance, is_partial, half) in halves {
            match is_partial {
                _ if distance >= best.distance => {}
                true => self.descend(half, class, curve, best),
                false => *best = Nearest { distance, z: z_order(half.0.clamp(self.origin.cell())) },
            }
        }
    }

    /// Removes the nearest range. Returns its keys before its nearest cell, and those from there on.
    pub fn take_nearest(&mut self) -> Option<[KeyRange; 2]> {
        let (nearest, KeyRange { start, end }) = self.unread.pop()?;
        let pivot = Class::of_key(&start).key_at(nearest.z).clamp(start.clone(), end.clone());
        Some([start..pivot.clone(), pivot..end])
    }
}
