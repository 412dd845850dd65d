//! Spatial predicates, and the access paths and join keys that follow from them.

use super::{Expr, Join, Kind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::spatial::SpatialModifier;

/// The predicates that hold only if the bounding boxes of their operands intersect, or both are empty.
const BOX_PREDICATES: [&str; 14] = [
    "&&",
    "~",
    "@",
    "~=",
    "st_contains",
    "st_containsproperly",
    "st_coveredby",
    "st_covers",
    "st_crosses",
    "st_equals",
    "st_intersects",
    "st_overlaps",
    "st_touches",
    "st_within",
];

/// A predicate that requires its operands to touch, or to be within a distance.
#[derive(Clone, Copy)]
pub struct SpatialPredicate<'a> {
    pub operands: [&'a Expr; 2],
    pub distance: Option<&'a Expr>,
}

/// The name and the arguments of a call on two geometries or two geographies.
fn spatial_call(expr: &Expr) -> Option<(&str, [&Expr; 2], &[Expr])> {
    let Kind::Call { function, args } = &expr.kind else { return None };
    let [left, right, rest @ ..] = &args[..] else { return None };
    (matches!(left.ty, Type::Geometry | Type::Geography) && left.ty == right.ty).then_some((
        function.name,
        [left, right],
        rest,
    ))
}

impl<'a> SpatialPredicate<'a> {
    pub fn of(predicate: &'a Expr) -> Option<Self> {
        match spatial_call(predicate)? {
            ("st_dwithin", operands, [distance, ..]) => Some(Self { operands, distance: Some(distance) }),
            (name, operands, []) if BOX_PREDICATES.contains(&name) => Some(Self { operands, distance: None }),
            _ => None,
        }
    }

    /// The condition on an operand that `is_tested` accepts, if `is_known` accepts the other arguments. Also returns that operand.
    pub fn solve(
        self,
        is_tested: impl Fn(&Expr) -> bool,
        is_known: impl Fn(&Expr) -> bool,
    ) -> Option<(&'a Expr, SpatialCondition)> {
        let [first, second] = self.operands;
        let (tested, operand) = [(first, second), (second, first)]
            .into_iter()
            .find(|(tested, operand)| is_tested(tested) && is_known(operand))?;
        self.distance.is_none_or(is_known).then(|| {
            let srid = SpatialModifier::unpack(tested.modifier).map_or(0, |modifier| modifier.srid);
            (tested, SpatialCondition { operand: operand.clone(), distance: self.distance.cloned(), srid })
        })
    }
}

/// The values that touch an operand, or are within a distance of it.
#[derive(Debug, Clone, PartialEq)]
pub struct SpatialCondition {
    pub operand: Expr,
    pub distance: Option<Expr>,
    /// The SRID that the type of the tested values declares, or 0.
    pub srid: i32,
}

/// An ascending order by the operator `<->`.
#[derive(Debug, Clone, PartialEq)]
pub struct Nearest {
    /// The call of the operator, on the scan's row.
    pub distance: Expr,
    /// The position of the argument that is the same for all rows.
    pub origin: usize,
}

impl Nearest {
    pub fn of(
        distance: &Expr,
        is_tested: impl Fn(&Expr) -> bool,
        is_known: impl Fn(&Expr) -> bool,
    ) -> Option<Self> {
        let ("<->", operands, []) = spatial_call(distance)? else { return None };
        let origin = (0..2).find(|origin| is_known(operands[*origin]) && is_tested(operands[1 - origin]))?;
        Some(Self { distance: distance.clone(), origin })
    }
}

/// A search of a spatial index. It finds candidates, which the scan's filter or the join's condition rechecks.
#[derive(Debug, Clone, PartialEq)]
pub struct SpatialAccess {
    pub conditions: Vec<SpatialCondition>,
    pub nearest: Option<Nearest>,
}

impl SpatialAccess {
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        let conditions = self
            .conditions
            .iter()
            .flat_map(|condition| std::iter::once(&condition.operand).chain(&condition.distance));
        conditions.chain(self.nearest.iter().map(|nearest| &nearest.distance))
    }

    pub(super) fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let conditions = self
            .conditions
            .iter_mut()
            .flat_map(|condition| std::iter::once(&mut condition.operand).chain(&mut condition.distance));
        conditions.chain(self.nearest.iter_mut().map(|nearest| &mut nearest.distance))
    }
}

/// Two rows match only if these regions overlap. Each refers to the row of its own side.
pub struct SpatialJoinKey {
    pub left: SpatialCondition,
    pub right: SpatialCondition,
}

impl SpatialJoinKey {
    /// From the first spatial predicate between the two sides of a join.
    pub fn of(join: &Join) -> Option<Self> {
        let width = join.left_width;
        let uses = |expr: &Expr, is_left: bool| {
            let mut is_used = false;
            expr.columns(0, &mut |column| is_used |= (column < width) == is_left);
            is_used
        };
        let key = |predicate: SpatialPredicate<'_>, is_left: bool| {
            let (tested, known) = predicate
                .solve(|expr| uses(expr, is_left) && !uses(expr, !is_left), |expr| !uses(expr, is_left))?;
            let is_join = uses(&known.operand, !is_left);
            let tested = SpatialCondition { operand: tested.clone(), distance: None, srid: 0 };
            let (left, right) = if is_left { (tested, known) } else { (known, tested) };
            let local = |expr: &Expr| expr.moved(&|column| column - width);
            let right = SpatialCondition {
                operand: local(&right.operand),
                distance: right.distance.as_ref().map(local),
                srid: right.srid,
            };
            is_join.then_some(Self { left, right })
        };
        let conjuncts = Expr::conjuncts_of(join.on.as_ref()).into_iter();
        let mut predicates =
            conjuncts.filter_map(|conjunct| SpatialPredicate::of(conjunct).filter(|_| conjunct.is_movable()));
        predicates.find_map(|predicate| key(predicate, true).or_else(|| key(predicate, false)))
    }
}
