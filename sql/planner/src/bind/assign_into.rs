//! Assignment to a part of a value: `a[1]`, `a[1:2]`, `a.field`.

use super::subscripts::{has_slice, integer, split_step};
use super::{Binder, Scope};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Accessor;

/// Removes the check of a domain. After several assignments to one value, only the final result has to pass it.
fn unchecked(base: Expr) -> Expr {
    match base.kind {
        Kind::Cast { expr, .. } if expr.ty == base.ty && base.modifier.domain().is_some() => {
            Expr { modifier: base.modifier, ..*expr }
        }
        _ => base,
    }
}

impl Binder<'_> {
    /// Returns `base` with the part at `path` replaced by `value`.
    pub fn assign_into(&self, base: Expr, path: &[Accessor], value: Expr, scope: &Scope<'_>) -> Result<Expr> {
        super::bounds::check_subscripts(path.len())?;
        let (ty, modifier, (step, rest)) = (base.ty, base.modifier, split_step(path));
        match step {
            [] => return self.coerce(value, ty, modifier, CastKind::Assignment),
            [Accessor::Field(field)] if !ty.is_record() => {
                let message = format!(
                    "cannot assign to field \"{}\" because its type {ty} is not a composite type",
                    field.name
                );
                return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
            }
            _ => {}
        }

        let base = unchecked(base);
        let part = self.assign_into(self.subscripts(self.copy(&base)?, step, scope)?, rest, value, scope)?;
        let changed = self.replace_part(base, step, part, scope)?;
        match self.environment.catalog.domain_of(modifier) {
            Some(_) => self.coerce(changed, ty, modifier, CastKind::Assignment),
            None => Ok(Expr { modifier, ..changed }),
        }
    }

    fn replace_part(&self, base: Expr, step: &[Accessor], part: Expr, scope: &Scope<'_>) -> Result<Expr> {
        if let [Accessor::Field(field)] = step {
            let place = base
                .ty
                .attributes()
                .unwrap_or_default()
                .iter()
                .take_while(|other| other.name != field.name)
                .count();
            return self.call_bound(".=", vec![base, integer(place as i64), part]);
        }

        let function = match base.ty {
            Type::Jsonb => "jsonb_assign",
            _ if has_slice(step) => "[:]=",
            _ => "[]=",
        };
        let subscripts = self.subscript_values(base.ty, step, [i64::MIN, i64::MAX], scope)?;
        self.call_bound(function, [base, part].into_iter().chain(subscripts).collect())
    }
}
