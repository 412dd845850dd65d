//! `pg_type`, `pg_enum`, `pg_range` and `pg_cast`.

use super::attributes::{alignment, is_by_value, storage};
use super::definition::{Definition, computed};
use super::indexes::operator_class;
use super::listing::Listing;
use super::pg::ACL;
use trandb_sql_catalog::definitions::{Catalog, Domain, Object};
use trandb_sql_expr::functions::access::{acl_value, owner_oid};
use trandb_sql_expr::functions::built_in::{routines_named, support_function};
use trandb_sql_expr::functions::definitions::classes::relation_of;
use trandb_sql_expr::functions::system::{OWNER, typed_default};
use trandb_sql_expr::functions::{CastKind, Environment, can_cast};
use trandb_sql_types::data_types::Type::{
    Bool, Float4, Int2, Int4, Name, NodeTree, Oid, OneChar, Regproc, Text,
};
use trandb_sql_types::data_types::{Modifier, RangeType, Type, TypeIdentity};
use trandb_sql_types::parse::truncated;

/// A row of `pg_type`.
#[derive(Clone)]
struct Entry<'a> {
    identity: TypeIdentity,
    /// For a domain, its base type.
    ty: Type,
    element: u32,
    object: Option<&'a Object>,
    domain: Option<&'a Domain>,
}

impl<'a> Entry<'a> {
    fn built_in(ty: Type, catalog: &Catalog) -> Self {
        let schema = catalog.type_schema(ty);
        let identity = TypeIdentity {
            id: ty.oid(),
            array_id: ty.array().map_or(0, Type::oid),
            schema,
            name: ty.catalog_name(),
        };
        Self { identity, ty, element: 0, object: None, domain: None }
    }

    fn defined_by(object: &'a Object, catalog: &'a Catalog) -> impl Iterator<Item = Self> {
        let own = if let Object::Type(own) = object { Some(own) } else { None };
        let identities =
            object.row_type_identity().into_iter().chain(own.and_then(|own| own.multirange().cloned()));
        identities.filter_map(move |identity| {
            Some(Self {
                ty: catalog.type_of(identity.id)?,
                identity,
                element: 0,
                object: Some(object),
                domain: own.and_then(|own| own.domain()),
            })
        })
    }

    fn array(&self) -> Option<Self> {
        let TypeIdentity { id, array_id, schema, ref name } = self.identity;
        let identity = TypeIdentity {
            id: array_id,
            array_id: 0,
            schema,
            name: truncated(&format!("_{name}")).to_owned(),
        };
        (array_id != 0).then(|| Self {
            identity,
            ty: self.ty.array().unwrap_or(self.ty),
            element: id,
            object: self.object,
            domain: None,
        })
    }

    /// The type of its elements. Some built-in types have one without being true arrays.
    fn subscripted(&self) -> u32 {
        match self.ty {
            _ if self.element != 0 || self.domain.is_some() => self.element,
            Type::Int2Vector => Int2.oid(),
            Type::OidVector => Oid.oid(),
            Name => OneChar.oid(),
            Type::Point => Type::Float8.oid(),
            _ => 0,
        }
    }

    fn kind(&self) -> char {
        match self.ty {
            _ if self.domain.is_some() => 'd',
            Type::Enum(_) => 'e',
            Type::Composite(_) => 'c',
            Type::Range(_) => 'r',
            Type::Multirange(_) => 'm',
            _ if matches!(self.category(), 'P' | 'X') => 'p',
            _ => 'b',
        }
    }

    /// Returns the OID of a support function, or zero. Drivers choose their codecs by the names of these.
    fn function(&self, suffix: &str) -> u32 {
        let prefix = match self.ty {
            _ if self.domain.is_some() && !matches!(suffix, "out" | "send") => "domain".to_owned(),
            Type::Array(element) if suffix.starts_with("typmod") && self.object.is_none() => {
                element.catalog_name()
            }
            Type::Array(_) | Type::Enum(_) | Type::Composite(_) | Type::Range(_) | Type::Multirange(_) => {
                operator_class(self.ty).1.replace("_ops", "")
            }
            Type::Money => "cash".to_owned(),
            Type::Refcursor => "text".to_owned(),
            ty => ty.catalog_name(),
        };
        support_function(&prefix, suffix)
    }

    fn subscript_handler(&self) -> u32 {
        let prefix = match self.ty {
            _ if self.domain.is_some() => return 0,
            Name | Type::Point => "raw_array",
            Type::Jsonb => "jsonb",
            _ if self.subscripted() != 0 => "array",
            _ => return 0,
        };
        support_function(prefix, "subscript_handler")
    }

    fn relation(&self, catalog: &Catalog) -> Option<u32> {
        let id = self.object.map(relation_of).or_else(|| catalog.type_definer(self.identity.id));
        id.filter(|_| self.kind() == 'c')
    }

    fn category(&self) -> char {
        if self.element == Type::Record.oid() { 'P' } else { self.ty.category() }
    }

    fn default(&self, environment: &Environment) -> Option<String> {
        domain_default(self.domain?, environment)
    }
}

pub(super) fn domain_default(domain: &Domain, environment: &Environment) -> Option<String> {
    Some(typed_default(
        domain.default.clone()?,
        environment.catalog.type_of(domain.base.type_id)?,
        environment,
    ))
}

fn entries(listing: Listing<'_>) -> impl Iterator<Item = Entry<'_>> {
    let catalog = listing.catalog();
    let defined = listing.type_definers().flat_map(|object| Entry::defined_by(object, catalog));
    let built_in = listing.built_in_types().map(|ty| Entry::built_in(ty, catalog));
    let of_system = listing.system_tables().filter_map(move |table| {
        let ty = catalog.row_type(table.id)?;
        Some(Entry { identity: ty.identity()?, ty, element: 0, object: None, domain: None })
    });
    built_in.chain(of_system).chain(defined).flat_map(|entry| {
        let array = entry.array();
        std::iter::once(entry).chain(array)
    })
}

/// Returns the type, the position, the sort order and the text of each label. The order is that of the stored numbers, unless these
/// are too close for a `real`.
fn labels(listing: Listing<'_>) -> impl Iterator<Item = (u32, u32, f32, &String)> {
    let order = |number: &i64| *number as f32 / 2_f32.powi(32);
    listing.user_types().flat_map(move |own| {
        let are_distinct = own.labels.keys().map(order).is_sorted_by(|left, right| left < right);
        (1_u32..).zip(&own.labels).map(move |(position, (number, label))| {
            (own.id, position, if are_distinct { order(number) } else { position as f32 }, label)
        })
    })
}

fn ranges(listing: Listing<'_>) -> impl Iterator<Item = &'static RangeType> {
    entries(listing).filter(|entry| entry.kind() == 'r').filter_map(|entry| entry.ty.range_type())
}

/// The function that is named after the target of a cast.
fn cast_function(from: Type, to: Type) -> Option<u32> {
    let mut overloads = routines_named(&to.catalog_name()).iter();
    overloads.find(|own| own.parameters.first().is_some_and(|(_, ty)| *ty == from.oid())).map(|own| own.id)
}

fn cast_method(from: Type, to: Type) -> char {
    let is_oid = |ty: Type| ty == Int4 || ty.is_object_number();
    match (from, to) {
        _ if from == to => 'f',
        (Text | Type::Varchar, Text | Type::Varchar | Type::Char)
        | (Type::Cidr, Type::Inet)
        | (NodeTree, Text) => 'b',
        _ if is_oid(from) && is_oid(to) || [from.category(), to.category()] == ['V'; 2] => 'b',
        (Type::Json, Type::Jsonb) | (Type::Jsonb, Type::Json) => 'i',
        _ if from.is_catalog_text() => 'i',
        _ => 'f',
    }
}

/// Returns the casts other than those through the text format.
fn casts(catalog: &Catalog) -> impl Iterator<Item = (Type, Type, char)> {
    let types = || catalog.built_in_types().filter(|ty| !ty.is_pseudo() && !ty.is_unsupported());
    let pairs = types().flat_map(move |from| types().map(move |to| (from, to)));
    // A cast to the same type applies a modifier.
    pairs.filter(|(from, to)| from != to || cast_function(*from, *to).is_some()).filter_map(|(from, to)| {
        let context = match can_cast(from, to)? {
            CastKind::Implicit => 'i',
            CastKind::Assignment => 'a',
            CastKind::Explicit => 'e',
        };
        let is_text = |ty: Type| ty.is_text() || ty == Type::Citext;
        let is_listed = is_text(from) == is_text(to) || context == 'i' || cast_function(from, to).is_some();
        is_listed.then_some((from, to, context))
    })
}

fn range_collation(range: &RangeType, catalog: &Catalog) -> u32 {
    let declared = catalog.object(range.identity.id).and_then(|object| object.declared_collations().pop());
    declared.unwrap_or_else(|| catalog.type_collation(range.subtype, range.modifier))
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        1247 PG_CATALOG.pg_type(environment, _, listing)
        by [oid: Object, typname: TypeName, typnamespace: Schema, typrelid: Optional, typarray: Optional] density 1.0
        for entry in entries(listing);
        oid: Oid = entry.identity.id,
        typname: Name = entry.identity.name,
        typnamespace: Oid = entry.identity.schema,
        typowner: Oid = entry.object.map_or(OWNER, |object| owner_oid(object.id(), environment)),
        typlen: Int2 = entry.ty.size(),
        typbyval: Bool = is_by_value(entry.ty),
        typtype: OneChar = entry.kind(),
        typcategory: OneChar = entry.category(),
        typispreferred: Bool = entry.object.is_none() && entry.ty.is_preferred(),
        typisdefined: Bool = true,
        typdelim: OneChar = entry.ty.delimiter(),
        typrelid: Oid = entry.relation(&environment.catalog).unwrap_or(0),
        typsubscript: Regproc = entry.subscript_handler(),
        typelem: Oid = entry.subscripted(),
        typarray: Oid = entry.identity.array_id,
        typinput: Regproc = entry.function("in"),
        typoutput: Regproc = entry.function("out"),
        typreceive: Regproc = entry.function("recv"),
        typsend: Regproc = entry.function("send"),
        typmodin: Regproc = entry.function("typmodin"),
        typmodout: Regproc = entry.function("typmodout"),
        typanalyze: Regproc = 0,
        typalign: OneChar = alignment(entry.ty),
        typstorage: OneChar = storage(entry.ty),
        typnotnull: Bool = entry.domain.is_some_and(|domain| domain.not_null),
        typbasetype: Oid = entry.domain.map_or(0, |domain| domain.base.oid()),
        typtypmod: Int4 = entry.domain.map_or(-1, |domain| domain.base.modifier.typmod()),
        typndims: Int4 = i32::from(entry.domain.is_some() && entry.ty.element().is_some()),
        typcollation: Oid = environment.catalog.type_collation(entry.ty, Modifier::of_domain(entry.identity.id)),
        typdefaultbin: NodeTree = entry.default(environment),
        typdefault: Text = entry.default(environment).map(|text| environment.shown_expression(&text, None, false)),
        typacl: ACL =
            entry.object.filter(|own| own.id() == entry.identity.id).map(|own| acl_value(own.id(), environment)),
    },
    computed! {
        3501 PG_CATALOG.pg_enum(_, _, listing)
        by [enumtypid: Object] density 0.1
        for (ty, position, order, label) in labels(listing);
        oid: Oid = (ty << 11).wrapping_add(position),
        enumtypid: Oid = ty,
        enumsortorder: Float4 = f64::from(order),
        enumlabel: Name = label,
    },
    computed! {
        3541 PG_CATALOG.pg_range(_, _, listing)
        by [rngtypid: Object] density 0.03
        for range in ranges(listing);
        rngtypid: Oid = range.identity.id,
        rngsubtype: Oid = range.modifier.type_oid(range.subtype),
        rngmultitypid: Oid = range.multirange.id,
        rngcollation: Oid = range_collation(range, listing.catalog()),
        rngsubopc: Oid = operator_class(range.subtype).0,
        rngcanonical: Regproc = 0,
        rngsubdiff: Regproc = 0,
    },
    computed! {
        2605 PG_CATALOG.pg_cast(_, catalog)
        for (id, (from, to, context)) in (10_000_u32..).zip(casts(catalog));
        oid: Oid = id,
        castsource: Oid = from.oid(),
        casttarget: Oid = to.oid(),
        castfunc: Oid = cast_function(from, to).unwrap_or(0),
        castcontext: OneChar = context,
        castmethod: OneChar = cast_method(from, to),
    },
];
