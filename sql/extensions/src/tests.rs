//! Calls every function with every combination of extreme arguments.

use std::panic::{AssertUnwindSafe, catch_unwind};
use trandb_sql_expr::functions::{ANY, ANY_ARRAY, Environment, Function, all};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::scalars::CallTypes;
use trandb_sql_types::value::zone::{Zone, within};
use trandb_sql_types::value::{Value, from_text, natural_type, to_text};

fn samples(ty: Type) -> Vec<Value> {
    let texts: &[&str] = match ty {
        Type::Range(_) => &["empty", "(,)", "[-2147483648,2147483647)", "[1,2)"],
        Type::Multirange(_) => &["{}", "{(,1),[5,)}"],
        Type::Inet | Type::Cidr => &["0.0.0.0/0", "255.255.255.255", "::/0", "ffff::ffff"],
        Type::Macaddr => &["ffffffffffff"],
        Type::Bit | Type::Varbit => &["", "1", "xffffffffffffffffff"],
        Type::Point => &["0,0", "NaN,1e308"],
        Type::Geometry | Type::Geography => {
            &["POINT EMPTY", "POINT(1e308 -1e308 0)", "POLYGON((0 0,1 1,1 0,0 1,0 0))"]
        }
        Type::Array(Type::Geometry) => &["{}", "{POINT(0 0):NULL:LINESTRING(0 0,0 0)}"],
        Type::Box2d => &["BOX(0 0,0 1e308)"],
        Type::Box3d => &["BOX3D(0 0 0,1 1 1)"],
        Type::Spheroid => &[r#"SPHEROID["",1,2]"#],
        Type::Timetz => &["00:00+15", "24:00-15"],
        Type::Tsvector | Type::Tsquery => &["", "a", "ä"],
        Type::Jsonpath => &["$", "strict $.a[*]"],
        Type::Xid | Type::Xid8 => &["0"],
        Type::PgLsn => &["0/0", "FFFFFFFF/FFFFFFFF"],
        Type::PgSnapshot | Type::TxidSnapshot => &["1:1:", "1:9223372036854775807:1,5"],
        Type::Hstore => &["", r#"""=>NULL, ä=>1e999999, t=>t"#],
        Type::Ltree => &["", "ä", "a.b_c.a"],
        Type::Lquery => &["*", "!ä%@*|b{0}.*{65535}"],
        Type::Ltxtquery => &["a", "!(ä%@* | b) & c"],
        Type::Money => &["0", "92233720368547758.07", "-92233720368547758.08"],
        Type::Record => return vec![Value::Record([Value::Null].into())],
        Type::Array(_) => {
            &["{}", "{1,NULL}", "{{1},{2}}", "[-2147483648:-2147483648]={1}", "[2147483646:2147483646]={1}"]
        }
        Type::Bool => &["t", "f"],
        Type::Int2 => &["0", "-1", "32767", "-32768"],
        Type::Int4 => &["0", "1", "-1", "2147483647", "-2147483648"],
        Type::Int8 => &["0", "1", "-1", "9223372036854775807", "-9223372036854775808"],
        Type::Float4 | Type::Float8 => &["0", "-1.5", "1e38", "NaN", "-Infinity"],
        Type::Numeric => &["0", "1", "-1.5", "1e-300", "1e300", "-9223372036854775808"],
        Type::Date => &["2024-02-29", "4713-01-01 BC", "5874897-12-31", "infinity", "-infinity"],
        Type::Time => &["00:00", "24:00"],
        Type::Timestamp | Type::Timestamptz => {
            &["2024-02-29", "4713-01-01 BC", "294276-12-31 23:59:59", "infinity", "-infinity"]
        }
        Type::Interval => {
            &["0", "-1 mon 1 day", "2147483647 mons 2147483647 days", "-2147483647 mons", "-2000000000 hours"]
        }
        Type::Json | Type::Jsonb => &["null", "[]", r#"{"ä": [1, "x"]}"#],
        Type::Uuid => &["00000000-0000-0000-0000-000000000000"],
        Type::Bytea => &["", r"\xff00"],
        Type::Internal => return (0..5).map(Value::Int).collect(),
        ty if ty.is_object_number() => return vec![Value::Int(0), Value::Int(1259)],
        _ => &["", "ä", "\\", "%9$s(", "week", "hour", "millennium", "YYYY IW J 999.9", "hex"],
    };
    let values: Vec<Value> = texts.iter().filter_map(|text| from_text(text, ty).ok()).collect();
    assert!(!values.is_empty(), "no samples of {ty}");
    values
}

fn concrete(ty: Type) -> Type {
    match ty {
        ANY_ARRAY | Type::AnyArray | Type::AnyCompatibleArray => Type::Array(&Type::Int4),
        Type::AnyRange => Type::named("int4range").expect("is built in"),
        Type::AnyMultirange => Type::named("int4multirange").expect("is built in"),
        _ if ty.is_polymorphic() || matches!(ty, ANY | Type::Any) => Type::Int4,
        _ => ty,
    }
}

fn argument_lists(function: &Function) -> Vec<Vec<Value>> {
    let args: Vec<Type> = function.args.iter().copied().map(concrete).collect();
    let mut lists: Vec<Vec<Value>> = args.iter().fold(vec![Vec::new()], |lists, ty| {
        let mut values = samples(*ty);
        values.extend((!function.strict).then_some(Value::Null));
        lists
            .iter()
            .flat_map(|list| values.iter().map(|value| [&list[..], std::slice::from_ref(value)].concat()))
            .collect()
    });
    if function.is_typed {
        let returns = function.types(&args).map_or(Type::Int4, |(_, returns)| returns);
        let types = Value::scalar(CallTypes { args, returns });
        lists.iter_mut().for_each(|list| list.push(types.clone()));
    }
    lists
}

#[test]
fn no_function_panics_on_extreme_arguments() {
    crate::register();
    let environment = Environment::of_times((0, 0));
    let zone = Zone::parse("Pacific/Auckland").expect("is known");
    let mut panics = Vec::new();
    for function in all() {
        let panics_with = |args: &Vec<Value>| {
            let call =
                || (function.run)(args, &environment).map(|result| to_text(&result, natural_type(&result)));
            within(&zone, || catch_unwind(AssertUnwindSafe(call)).is_err())
        };
        panics.extend(
            argument_lists(function)
                .into_iter()
                .find(panics_with)
                .map(|args| format!("{function:?}{args:?}")),
        );
    }
    assert!(panics.is_empty(), "{panics:#?}");
}
