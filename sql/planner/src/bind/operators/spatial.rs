//! Resolves the names of the extensions whose types exist only once they are created, mainly `postgis`.

use crate::bind::Binder;
use trandb_sql_catalog::definitions::extensions::{POSTGIS, extension_of};
use trandb_sql_catalog::definitions::{Name, ObjectId, PG_CATALOG};
use trandb_sql_expr::functions::names::{name_in, type_name};
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::functions::{Environment, Function, Returns, exists, resolve};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Span, TypeName};

fn is_spatial(function: &Function) -> bool {
    function.args.iter().any(|ty| ty.is_spatial()) || extension_of(function.name) == Some(POSTGIS.name)
}

/// The extension without which a function does not exist, judging by its types.
fn required_extension(function: &Function) -> Option<&'static str> {
    let result = if let Returns::Is(ty) = function.returns { Some(ty) } else { None };
    function.args.iter().copied().chain(result).find_map(Type::required_extension)
}

/// The same for the operator on these types. Operators on all arrays, and the concatenation of text, belong to no extension.
pub(in crate::bind) fn operator_extension(operator: &str, types: &[Type]) -> Option<&'static str> {
    let of_scalar =
        || types.iter().filter(|ty| ty.element().is_none()).find_map(|ty| ty.required_extension());
    match types.iter().find_map(|ty| ty.required_extension())? {
        "postgis" => of_scalar().filter(|_| operator != "||"),
        _ if super::comparison(operator).is_some() => of_scalar(),
        _ => required_extension(resolve(operator, types).ok()?),
    }
}

/// The error for a call that is outside of the implemented subset.
fn refusal(name: &str, args: &[Type]) -> Option<SqlError> {
    let planar: Vec<Type> =
        args.iter().map(|ty| if *ty == Type::Geography { Type::Geometry } else { *ty }).collect();
    let is_operator = matches!(
        name,
        "&&&" | "&<" | "&>" | "&<|" | "|&>" | "<<" | ">>" | "<<|" | "|>>" | "<#>" | "<<->>" | "|=|"
    );
    if resolve(name, &planar).is_ok_and(is_spatial) {
        Some(SqlError::unsupported(format!("{name} on geography")).hint("Cast the argument to geometry."))
    } else if is_operator && planar.contains(&Type::Geometry) {
        Some(SqlError::unsupported(format!("the spatial operator {name}")))
    } else if name.starts_with("st_") && exists(name) && args.iter().any(|ty| ty.is_spatial()) {
        let types: Vec<String> = args.iter().map(ToString::to_string).collect();
        Some(SqlError::unsupported(format!("function {name}({})", types.join(", "))))
    } else {
        is_unsupported(name).then(|| SqlError::unsupported(format!("function {name}")))
    }
}

impl Binder<'_> {
    fn has_postgis(&self) -> bool {
        self.environment.catalog.has_extension(POSTGIS.name)
    }

    /// A stored definition was checked when it was created. It must also bind where its table was restored without the extension.
    fn is_checked(&self) -> bool {
        self.is_stored.get() && self.record.borrow().is_none()
    }

    pub(in crate::bind) fn stored_extension_type(&self, name: &Name) -> Option<Type> {
        let is_built_in = self.is_checked() && name.schema.as_deref() == Some("pg_catalog");
        is_built_in.then(|| Type::named(&name.name))?.filter(|ty| ty.required_extension().is_some())
    }

    /// Resolves a built-in function. A spatial one needs its extension.
    pub(super) fn visible_function(&self, name: &str, args: &[Type]) -> Result<&'static Function> {
        match resolve(name, args) {
            Ok(function) if is_spatial(function) && !self.is_checked() && !self.has_postgis() => {
                Err(Function::undefined(name, args)
                    .detail("Spatial functions and operators need CREATE EXTENSION postgis."))
            }
            Ok(function)
                if let Some(extension) = required_extension(function)
                    && !self.is_checked()
                    && !self.environment.catalog.has_extension(extension) =>
            {
                Err(Function::undefined(name, args).detail(format!("It needs CREATE EXTENSION {extension}.")))
            }
            Err(_) if self.environment.catalog.is_unsupported_function(name) => {
                Err(SqlError::unsupported(format!("function {name}")))
            }
            Err(error) if self.has_postgis() => Err(refusal(name, args).unwrap_or(error)),
            resolved => resolved,
        }
    }

    /// A stored definition qualifies a type that can be hidden, so that no later type or table of the user can take its place.
    pub(in crate::bind) fn mention_hideable_type(&self, written: &TypeName) {
        let Environment { catalog, path, .. } = self.environment;
        if self.record.borrow().is_some()
            && let Ok((ty, Modifier::NONE)) = self.data_type(&TypeName::named(written.name.clone()))
            && ty.can_be_hidden()
        {
            self.mention_extension(
                written.name.span(),
                format!("pg_catalog.{ty}"),
                type_name(ty, Modifier::NONE, catalog, path),
            );
        }
    }

    /// Like [`Self::mention_hideable_type`], for a relation of any extension.
    pub(in crate::bind) fn mention_extension_relation(&self, span: Span, id: ObjectId) {
        if self.record.borrow().is_some()
            && let Some((stored, shown)) = self.extension_relation_names(id)
        {
            self.mention_extension(span, stored, shown);
        }
    }

    /// The stored and the shown name of an extension's relation. None for any other relation.
    pub(in crate::bind) fn extension_relation_names(&self, id: ObjectId) -> Option<(String, String)> {
        let catalog = &self.environment.catalog;
        let table = catalog.system_tables().find(|table| table.id == id && table.schema == PG_CATALOG)?;
        let (home, stored) =
            (catalog.extension_schema(table.extension()?), format!("pg_catalog.{}", table.name));
        let is_hidden = catalog.is_taken(home, table.name);
        let shown = if is_hidden { stored.clone() } else { name_in(home, table.name, catalog, &[]) };
        Some((stored, shown))
    }

    /// Binds an operator with its schema and position. An extension's is shown with its schema if PostgreSQL would not find it otherwise.
    pub(in crate::bind) fn written_binary(
        &self,
        operator: &str,
        (schema, span): (Option<&str>, Span),
        left: Expr,
        right: Expr,
    ) -> Result<Expr> {
        let Environment { catalog, path, .. } = self.environment;
        if let Some(schema) = schema.filter(|schema| *schema != "public" && !catalog.has_extension_in(schema))
        {
            return Err(SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("operator does not exist: {schema}.{operator}"),
            ));
        }
        let extension = || operator_extension(operator, &[left.ty, right.ty]);
        if self.record.borrow().is_some() && (schema.is_some() || extension().is_some()) {
            let qualified = |schema: &str| format!("OPERATOR({}.{operator})", quote_name(schema));
            // A written schema may be renamed later, and it affects the precedence.
            let stored = schema.map_or_else(|| operator.to_owned(), |_| qualified("pg_catalog"));
            let home = extension().map(|name| catalog.schema_name(catalog.extension_schema(name)));
            let shown = home
                .filter(|home| !path.contains(home))
                .map_or_else(|| stored.clone(), |home| qualified(&home));
            self.mention_extension(span, stored, shown);
        }
        self.binary(operator, left, right)
    }

    /// Casts between `geometry` and `text`, `bytea` or a box are implicit both ways. An operator means the spatial one.
    pub(super) fn spatial_operands(&self, operator: &str, left: Expr, right: Expr) -> Result<(Expr, Expr)> {
        let types = [left.ty, right.ty];
        let converts =
            |ty: &Type| matches!(ty, Type::Geometry | Type::Box2d | Type::Box3d | Type::Text | Type::Bytea);
        if types.iter().any(|ty| ty.is_spatial()) && types.iter().all(converts) && operator != "||" {
            return Ok((self.implicit(left, Type::Geometry)?, self.implicit(right, Type::Geometry)?));
        }
        Ok((left, right))
    }
}

/// Whether a function name belongs to PostGIS and is not implemented.
fn is_unsupported(name: &str) -> bool {
    const PREFIXES: &[&str] = &["st_", "_st_", "postgis_"];
    const OTHERS: &[&str] = &[
        "addgeometrycolumn",
        "dropgeometrycolumn",
        "dropgeometrytable",
        "find_srid",
        "populate_geometry_columns",
        "updategeometrysrid",
    ];
    (PREFIXES.iter().any(|prefix| name.starts_with(prefix)) || OTHERS.contains(&name)) && !exists(name)
}
