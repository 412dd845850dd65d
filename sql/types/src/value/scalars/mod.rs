//! The types that implement [`Scalar`](super::Scalar).

mod bits;
mod call_types;
mod citext;
mod hstore;
mod inet;
mod lsn;
mod macaddr;
mod money;
mod point;
mod snapshot;
mod tid;
mod unloaded;

pub use bits::Bits;
pub use call_types::CallTypes;
pub use citext::Citext;
pub use hstore::Hstore;
pub use inet::{Address, Cidr, Inet};
pub use lsn::Lsn;
pub use macaddr::Macaddr;
pub use money::Money;
pub use point::Point;
pub use snapshot::Snapshot;
pub(crate) use tid::Tid;
pub use unloaded::Unloaded;

use super::scalar::Input;
use super::{datetime, jsonpath, ltree, spatial, text_search};
use crate::data_types::Type;

/// The input functions of a type, if it is one of these.
pub(super) fn input(ty: Type) -> Option<Input> {
    Some(match ty {
        Type::Bit | Type::Varbit => Input::of::<Bits>(),
        Type::Cidr => Input::of::<Cidr>(),
        Type::Citext => Input::of::<Citext>(),
        Type::Hstore => Input::of::<Hstore>(),
        Type::Ltree => Input::of::<ltree::Ltree>(),
        Type::Lquery => Input::of::<ltree::Lquery>(),
        Type::Ltxtquery => Input::of::<ltree::Ltxtquery>(),
        Type::Inet => Input::of::<Inet>(),
        Type::Jsonpath => Input::of::<jsonpath::JsonPath>(),
        Type::Macaddr => Input::of::<Macaddr>(),
        Type::Money => Input::of::<Money>(),
        Type::PgLsn => Input::of::<Lsn>(),
        Type::PgSnapshot => Input::of::<Snapshot<false>>(),
        Type::TxidSnapshot => Input::of::<Snapshot<true>>(),
        Type::Point => Input::of::<Point>(),
        Type::Tid => Input::of::<Tid>(),
        Type::Timetz => Input::of::<datetime::TimeTz>(),
        Type::Tsquery => Input::of::<text_search::TsQuery>(),
        Type::Tsvector => Input::of::<text_search::TsVector>(),
        Type::Geometry => Input::of::<spatial::Geometry>(),
        Type::Geography => Input::of::<spatial::Geography>(),
        Type::Box2d => Input::of::<spatial::Box2d>(),
        Type::Box3d => Input::of::<spatial::Box3d>(),
        Type::Spheroid => Input::of::<spatial::Spheroid>(),
        _ => return None,
    })
}
