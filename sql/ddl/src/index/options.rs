//! Resolves and checks the access method, operator classes and storage parameters of an index.

use trandb_sql_catalog::definitions::{
    ExclusionOperator, Index, IndexMethod, OperatorClass, Table, btree_gist_class,
};
use trandb_sql_catalog::encoding::check_type;
use trandb_sql_exec::system::operator_class;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{CreateIndex, NamedOption};

/// The most key columns of an inverted index, as in PostgreSQL. An entry names its column in one byte.
const INVERTED_COLUMNS_MAX: usize = 32;

/// The parameter that makes an index local or global.
pub(super) const PLACEMENT: &str = "placement";

pub(super) fn method_of(create: &CreateIndex) -> Result<IndexMethod> {
    let name = create.method.as_ref().map_or("btree", |method| &method.name);
    let method = match IndexMethod::ALL.into_iter().find(|method| method.name() == name) {
        Some(method) => method,
        None if name == "spgist" => return Err(SqlError::unsupported("the access method spgist")),
        None => {
            return Err(SqlError::new(
                state::UNDEFINED_OBJECT,
                format!("access method \"{name}\" does not exist"),
            ));
        }
    };
    let is_sorted = create.keys.iter().any(|key| key.sort.descending || key.sort.nulls_first.is_some());
    let feature = match method {
        IndexMethod::Btree => return Ok(method),
        _ if !create.include.is_empty() && method != IndexMethod::Gist => "included columns",
        _ if create.is_unique => "unique indexes",
        _ if is_sorted => "ASC/DESC options",
        IndexMethod::Hash if create.keys.len() > 1 => "multicolumn indexes",
        _ if create.keys.len() > INVERTED_COLUMNS_MAX => {
            return Err(SqlError::new(
                "54011",
                format!("cannot use more than {INVERTED_COLUMNS_MAX} columns in an index"),
            ));
        }
        _ => return Ok(method),
    };
    Err(SqlError::new(
        state::FEATURE_NOT_SUPPORTED,
        format!("access method \"{name}\" does not support {feature}"),
    ))
}

/// The operator class of a key column of this type.
pub(super) fn class_of(method: IndexMethod, name: Option<&str>, ty: Type) -> Result<OperatorClass> {
    use OperatorClass::{
        Array, CharPattern, Geography, Geometry, GeometryNd, Hstore, Jsonb, JsonbPath, Ltree, LtreeArray,
        Scalar, TextPattern, Trigram, Tsvector, VarcharPattern,
    };
    let Some(name) = name else {
        return match (method, ty) {
            (IndexMethod::Gin | IndexMethod::Gist, Type::Tsvector) => Ok(Tsvector),
            (IndexMethod::Gin | IndexMethod::Gist, Type::Hstore) => Ok(Hstore),
            (IndexMethod::Gist, Type::Ltree) => Ok(Ltree),
            (IndexMethod::Gist, Type::Array(Type::Ltree)) => Ok(LtreeArray),
            (IndexMethod::Gin, Type::Jsonb) => Ok(Jsonb),
            (IndexMethod::Gin, Type::Array(_)) => Ok(Array),
            (IndexMethod::Gist, Type::Geometry) => Ok(Geometry),
            (IndexMethod::Gist, Type::Geography) => Ok(Geography),
            (IndexMethod::Gin | IndexMethod::Brin, Type::Geometry | Type::Geography) => {
                Err(SqlError::unsupported(format!("a {} index on type {ty}", method.name()))
                    .hint("Use a gist index."))
            }
            (IndexMethod::Gist, Type::Range(_) | Type::Multirange(_)) => Ok(OperatorClass::Range),
            (IndexMethod::Gist, _) if btree_gist_class(ty).is_some() => Ok(Scalar),
            (IndexMethod::Gist, _) => Err(SqlError::unsupported(format!("a GiST index on type {ty}"))),
            _ => Ok(Scalar),
        };
    };
    let classes: &[OperatorClass] = match method {
        IndexMethod::Btree | IndexMethod::Hash => &[TextPattern, VarcharPattern, CharPattern],
        IndexMethod::Gin => &[Array, Jsonb, JsonbPath, Tsvector, Trigram, Hstore],
        IndexMethod::Gist => &[Tsvector, Trigram, Geometry, GeometryNd, Geography, Hstore, Ltree, LtreeArray],
        IndexMethod::Brin => &[],
    };
    match classes.iter().find(|class| class.name(method) == Some(name)) {
        Some(TextPattern | VarcharPattern | CharPattern) if !ty.is_collatable() => Err(SqlError::new(
            state::DATATYPE_MISMATCH,
            format!("operator class \"{name}\" does not accept data type {ty}"),
        )),
        Some(class) => Ok(*class),
        None if method == IndexMethod::Gist
            && let Some(default) = btree_gist_class(ty) =>
        {
            match name == default {
                true => Ok(Scalar),
                false => Err(SqlError::unsupported(format!("the gist operator class {name} for type {ty}"))),
            }
        }
        None if ty == Type::Hstore && name == format!("{}_hstore_ops", method.name()) => Ok(Scalar),
        None if name == "varchar_ops" || name == operator_class(ty).1 => class_of(method, None, ty),
        None => {
            Err(SqlError::unsupported(format!("the {} operator class {name} for type {ty}", method.name())))
        }
    }
}

/// Gives a spatial index with a default operator class that of its column's new type.
pub(crate) fn update_spatial_classes(table: &mut Table) {
    for position in 0..table.indexes.len() {
        let parts = table.parts(&table.indexes[position]);
        for (class, part) in table.indexes[position].options.classes.iter_mut().zip(parts) {
            match (*class, part.ty) {
                (OperatorClass::Geometry, Type::Geography) => *class = OperatorClass::Geography,
                (OperatorClass::Geography, Type::Geometry) => *class = OperatorClass::Geometry,
                _ => {}
            }
        }
    }
}

/// Checks that the operator classes of an index accept the types of its columns.
pub(crate) fn check_index(table: &Table, index: &Index) -> Result<()> {
    if index.options.is_spatial() && index.columns.len() > 1 {
        return Err(SqlError::unsupported("a spatial index with several key columns"));
    }
    for (position, part) in table.parts(index).into_iter().enumerate() {
        let (class, ty) = (index.options.class(position), part.ty);
        let is_accepted = match class {
            OperatorClass::Jsonb | OperatorClass::JsonbPath => ty == Type::Jsonb,
            OperatorClass::Geometry | OperatorClass::GeometryNd => ty == Type::Geometry,
            OperatorClass::Geography => ty == Type::Geography,
            OperatorClass::Range if ty.range_type().is_none() => return Err(no_gist_class(ty)),
            _ if index.options.is_btree_gist(position) && btree_gist_class(ty).is_none() => {
                return Err(no_gist_class(ty));
            }
            OperatorClass::Hstore => ty == Type::Hstore,
            OperatorClass::Ltree => ty == Type::Ltree,
            OperatorClass::LtreeArray => ty == Type::Array(&Type::Ltree),
            OperatorClass::Tsvector => ty == Type::Tsvector,
            OperatorClass::Trigram => matches!(ty, Type::Text | Type::Varchar | Type::Citext),
            OperatorClass::Array => check_type(ty).map(|()| ty.element().is_some())?,
            _ => check_type(ty).map(|()| true)?,
        };
        if !is_accepted {
            let name = class.name(index.options.method).unwrap_or_default();
            let message = format!("operator class \"{name}\" does not accept data type {ty}");
            return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
        }
    }
    if index.is_exclusion() { check_exclusion(table, index) } else { Ok(()) }
}

pub(super) fn no_gist_class(ty: Type) -> SqlError {
    let message = format!("data type {ty} has no default operator class for access method \"gist\"");
    SqlError::new(state::UNDEFINED_OBJECT, message)
}

/// Checks that the operator classes of an exclusion constraint have its operators.
fn check_exclusion(table: &Table, index: &Index) -> Result<()> {
    let options = &index.options;
    if table.is_partitioned() {
        return Err(SqlError::unsupported("an exclusion constraint on a partitioned table"));
    }
    if matches!(options.method, IndexMethod::Gin | IndexMethod::Brin) {
        return Err(SqlError::unsupported(format!(
            "an exclusion constraint with access method \"{}\"",
            options.method.name()
        )));
    }
    for (position, (operator, part)) in options.exclusion.iter().zip(table.parts(index)).enumerate() {
        let (sign, ty, class) = (operator.sign(), part.ty, options.class(position));
        if !matches!(class, OperatorClass::Scalar | OperatorClass::Range) {
            return Err(SqlError::unsupported(format!("an exclusion constraint on type {ty}")));
        }
        let is_member = match operator {
            ExclusionOperator::Equal => true,
            ExclusionOperator::NotEqual => options.is_btree_gist(position),
            ExclusionOperator::Overlaps | ExclusionOperator::Adjacent => class == OperatorClass::Range,
        };
        let has_bounds =
            matches!(ty, Type::Range(_) | Type::Multirange(_) | Type::Array(_) | Type::Inet | Type::Cidr);
        if operator.compares_bounds() && !has_bounds {
            return Err(SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("operator does not exist: {ty} {sign} {ty}"),
            ));
        }
        if !is_member {
            let message = format!(
                "operator {sign} is not in the {} operator class of type {ty}",
                options.method.name()
            );
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        }
    }
    Ok(())
}

/// Validates the storage parameters of `WITH`.
pub(crate) fn index_parameters(
    method: IndexMethod,
    options: &[NamedOption],
) -> Result<Vec<(String, String)>> {
    use IndexMethod::{Brin, Btree, Gin, Gist, Hash};
    let invalid = |message| Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    let mut parameters = Vec::with_capacity(options.len());
    for option in options {
        let (name, value) = (option.name.as_str(), option.value.as_deref().unwrap_or("true"));
        let is_within = |min, max| value.parse::<i32>().is_ok_and(|number| (min..=max).contains(&number));
        let is_valid = match (method, name) {
            (Btree | Hash | Gist, "fillfactor") => is_within(10, 100),
            (Btree, "deduplicate_items") | (Gin, "fastupdate") | (Brin, "autosummarize") => {
                option.is_on().is_some()
            }
            (Gin, "gin_pending_list_limit") => is_within(64, i32::MAX),
            (Gist, "buffering") => value == "auto" || option.is_on().is_some(),
            (_, PLACEMENT) => ["local", "global"].iter().any(|known| value.eq_ignore_ascii_case(known)),
            (Brin, "pages_per_range") => is_within(1, 1 << 17),
            _ => return invalid(format!("unrecognized parameter \"{name}\"")),
        };
        if !is_valid {
            return invalid(format!("invalid value for option \"{name}\": {value}"));
        }
        parameters.push((name.to_owned(), value.to_owned()));
    }
    Ok(parameters)
}
