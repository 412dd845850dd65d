//! Functions and operators of `inet`, `cidr` and `macaddr`.

use super::{Cast, CastKind, Function, f, int_at, invalid};
use trandb_sql_types::data_types::Type::{Bool, Cidr, Inet, Int4, Int8, Macaddr, Text, Varchar};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::{self, Address};

const MAC_MASK: u64 = (1 << 48) - 1;

/// The bits of a MAC address that identify the manufacturer.
const MANUFACTURER_MASK: u64 = 0xff_ffff << 24;

fn address(value: &Value) -> Address {
    let address = value
        .as_scalar::<scalars::Inet>()
        .map(|own| own.0)
        .or(value.as_scalar::<scalars::Cidr>().map(|own| own.0));
    address.unwrap_or(Address { width: 32, number: 0, prefix: 0 })
}

fn inet(address: Address) -> Result<Value> {
    Ok(Value::scalar(scalars::Inet(address)))
}

fn cidr(address: Address) -> Result<Value> {
    Ok(Value::scalar(scalars::Cidr(address.network())))
}

fn with_number(value: &Value, number: fn(Address) -> u128) -> Address {
    let own = address(value);
    Address { number: number(own) & own.all_ones(), ..own }
}

fn as_host(address: Address) -> Result<Value> {
    inet(Address { prefix: address.width, ..address })
}

fn contains(outer: &Value, inner: &Value, is_strict: bool) -> bool {
    let (outer, inner) = (address(outer), address(inner));
    outer.prefix + u8::from(is_strict) <= inner.prefix
        && Address { prefix: outer.prefix, ..inner }.network() == outer.network()
}

fn same_family(args: &[Value], verb: &str) -> Result<(Address, Address)> {
    let (left, right) = (address(&args[0]), address(&args[1]));
    if left.width == right.width {
        Ok((left, right))
    } else {
        Err(invalid(format!("cannot {verb} inet values of different sizes")))
    }
}

fn bitwise(args: &[Value], verb: &str, combine: fn(u128, u128) -> u128) -> Result<Value> {
    let (left, right) = same_family(args, verb)?;
    inet(Address {
        number: combine(left.number, right.number),
        prefix: left.prefix.max(right.prefix),
        ..left
    })
}

fn out_of_range() -> SqlError {
    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range")
}

fn add(value: &Value, offset: i128) -> Result<Value> {
    let own = address(value);
    let number = own.number.checked_add_signed(offset).filter(|number| *number <= own.all_ones());
    inet(Address { number: number.ok_or_else(out_of_range)?, ..own })
}

fn distance(args: &[Value]) -> Result<Value> {
    let (left, right) = same_family(args, "subtract")?;
    i64::try_from(left.number.wrapping_sub(right.number).cast_signed())
        .map(Value::Int)
        .map_err(|_| out_of_range())
}

fn with_prefix(args: &[Value]) -> Result<Address> {
    let own = address(&args[0]);
    match int_at(args, 1) {
        -1 => Ok(Address { prefix: own.width, ..own }),
        prefix if (0..=own.width.into()).contains(&prefix) => Ok(Address { prefix: prefix as u8, ..own }),
        prefix => Err(invalid(format!("invalid mask length: {prefix}"))),
    }
}

fn merge(args: &[Value]) -> Result<Value> {
    let (left, right) = same_family(args, "merge")?;
    let common = (left.number ^ right.number).leading_zeros() as u8 - (128 - left.width);
    cidr(Address { prefix: common.min(left.prefix).min(right.prefix), ..left })
}

/// Omits the octets or groups beyond the netmask.
fn abbreviated(network: Address) -> String {
    let host = network.host();
    let kept = match (network.width, host.strip_suffix("::")) {
        (32, _) => {
            host.split('.').take(network.prefix.div_ceil(8).max(1).into()).collect::<Vec<_>>().join(".")
        }
        (_, Some(groups)) if groups.split(':').count() == usize::from(network.prefix.div_ceil(16).max(2)) => {
            groups.to_owned()
        }
        _ => host,
    };
    format!("{kept}/{}", network.prefix)
}

fn mac(value: &Value) -> u64 {
    value.as_scalar::<scalars::Macaddr>().map_or(0, |own| own.0)
}

fn macaddr(number: u64) -> Result<Value> {
    Ok(Value::scalar(scalars::Macaddr(number & MAC_MASK)))
}

pub(super) const CASTS: &[Cast] = &[
    Cast { from: Cidr, to: Inet, kind: CastKind::Implicit, run: |value| inet(address(value)) },
    Cast { from: Inet, to: Cidr, kind: CastKind::Assignment, run: |value| cidr(address(value)) },
    Cast {
        from: Inet,
        to: Text,
        kind: CastKind::Assignment,
        run: |value| Ok(address(value).full_text().into()),
    },
    Cast {
        from: Inet,
        to: Varchar,
        kind: CastKind::Assignment,
        run: |value| Ok(address(value).full_text().into()),
    },
];

pub(super) const FUNCTIONS: &[Function] = &[
    f("<<", &[Inet, Inet], Bool, |args, _| Ok(contains(&args[1], &args[0], true).into())),
    f("<<=", &[Inet, Inet], Bool, |args, _| Ok(contains(&args[1], &args[0], false).into())),
    f(">>", &[Inet, Inet], Bool, |args, _| Ok(contains(&args[0], &args[1], true).into())),
    f(">>=", &[Inet, Inet], Bool, |args, _| Ok(contains(&args[0], &args[1], false).into())),
    f("&&", &[Inet, Inet], Bool, |args, _| {
        Ok((contains(&args[0], &args[1], false) || contains(&args[1], &args[0], false)).into())
    }),
    f("~", &[Inet], Inet, |args, _| inet(with_number(&args[0], |own| !own.number))),
    f("&", &[Inet, Inet], Inet, |args, _| bitwise(args, "AND", |left, right| left & right)),
    f("|", &[Inet, Inet], Inet, |args, _| bitwise(args, "OR", |left, right| left | right)),
    f("+", &[Inet, Int8], Inet, |args, _| add(&args[0], int_at(args, 1).into())),
    f("+", &[Int8, Inet], Inet, |args, _| add(&args[1], int_at(args, 0).into())),
    f("-", &[Inet, Inet], Int8, |args, _| distance(args)),
    f("-", &[Inet, Int8], Inet, |args, _| add(&args[0], -i128::from(int_at(args, 1)))),
    f("abbrev", &[Inet], Text, |args, _| Ok(trandb_sql_types::value::to_text(&args[0], Inet).into())),
    f("abbrev", &[Cidr], Text, |args, _| Ok(abbreviated(address(&args[0])).into())),
    f("broadcast", &[Inet], Inet, |args, _| inet(with_number(&args[0], |own| own.number | own.host_mask()))),
    f("family", &[Inet], Int4, |args, _| Ok(Value::Int(if address(&args[0]).width == 32 { 4 } else { 6 }))),
    f("host", &[Inet], Text, |args, _| Ok(address(&args[0]).host().into())),
    f("hostmask", &[Inet], Inet, |args, _| as_host(with_number(&args[0], Address::host_mask))),
    f("netmask", &[Inet], Inet, |args, _| as_host(with_number(&args[0], |own| !own.host_mask()))),
    f("network", &[Inet], Cidr, |args, _| cidr(address(&args[0]))),
    f("masklen", &[Inet], Int4, |args, _| Ok(Value::Int(address(&args[0]).prefix.into()))),
    f("set_masklen", &[Inet, Int4], Inet, |args, _| inet(with_prefix(args)?)),
    f("set_masklen", &[Cidr, Int4], Cidr, |args, _| cidr(with_prefix(args)?)),
    f("inet_merge", &[Inet, Inet], Cidr, |args, _| merge(args)),
    f("inet_same_family", &[Inet, Inet], Bool, |args, _| {
        Ok((address(&args[0]).width == address(&args[1]).width).into())
    }),
    f("~", &[Macaddr], Macaddr, |args, _| macaddr(!mac(&args[0]))),
    f("&", &[Macaddr, Macaddr], Macaddr, |args, _| macaddr(mac(&args[0]) & mac(&args[1]))),
    f("|", &[Macaddr, Macaddr], Macaddr, |args, _| macaddr(mac(&args[0]) | mac(&args[1]))),
    f("trunc", &[Macaddr], Macaddr, |args, _| macaddr(mac(&args[0]) & MANUFACTURER_MASK)),
];
