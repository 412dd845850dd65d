//! `CREATE DOMAIN` and `ALTER DOMAIN`.

use super::wrong_kind;
use crate::Schema;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::{Domain, DomainCheck, Table, TypeKind, TypeReference, UserType};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_planner::bind::{Binder, Stored, check_domain, domain_condition, kept_default};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    self, AlterDomain, Constraint, ConstraintKind, CreateDomain, QualifiedName,
};

/// The rows that are validated per read.
const PAGE_ROWS: usize = 1000;

fn check_place(domain: &Domain, domain_name: &str, name: &str) -> Result<usize> {
    domain.checks.iter().position(|check| check.name == name).ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("constraint \"{name}\" of domain \"{domain_name}\" does not exist"),
        )
    })
}

fn free_check_name(domain: &Domain, domain_name: &str, name: &str) -> Result<String> {
    match check_place(domain, domain_name, name) {
        Ok(_) => Err(SqlError::new(
            state::DUPLICATE_OBJECT,
            format!("constraint \"{name}\" for domain \"{domain_name}\" already exists"),
        )),
        Err(_) => Ok(name.to_owned()),
    }
}

impl Schema<'_> {
    pub(crate) async fn create_domain(&mut self, create: &CreateDomain) -> Result<()> {
        let new = self.new_type(&create.name).await?;
        let (ty, modifier) = self.data_type(&create.ty)?;
        if ty.is_pseudo() {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("\"{ty}\" is not a valid base type for a domain"),
            ));
        }
        let base = self.collated_type((ty, modifier), create.collation.as_ref())?;
        let default = match &create.default {
            Some(default) => Some(self.domain_default(default, base)?),
            None => self.catalog.domain_default(modifier).map(str::to_owned),
        };
        let mut domain = Domain { base, not_null: create.not_null, default, checks: Vec::new() };
        for constraint in &create.constraints {
            self.add_domain_check(&new, &mut domain, constraint).await?;
        }
        self.put_type(UserType { kind: TypeKind::Domain(domain), ..new });
        Ok(())
    }

    pub(crate) async fn alter_domain(&mut self, name: &QualifiedName, action: &AlterDomain) -> Result<()> {
        let old = self.user_type_named(name)?;
        let mut domain = old.domain().ok_or_else(|| wrong_kind(name, "a domain"))?.clone();
        match action {
            AlterDomain::SetDefault(default) => {
                domain.default = Some(self.domain_default(default, domain.base)?)
            }
            AlterDomain::DropDefault => domain.default = None,
            AlterDomain::SetNotNull => domain.not_null = true,
            AlterDomain::DropNotNull => domain.not_null = false,
            AlterDomain::AddConstraint(constraint) => {
                self.add_domain_check(&old, &mut domain, constraint).await?
            }
            AlterDomain::DropConstraint { name, if_exists } => {
                match check_place(&domain, &old.name, &name.name) {
                    Err(error) if *if_exists => {
                        self.notices.push(format!("{}, skipping", error.fields().message))
                    }
                    place => drop(domain.checks.remove(place?)),
                }
            }
            AlterDomain::RenameConstraint { from, to } => {
                let place = check_place(&domain, &old.name, &from.name)?;
                domain.checks[place].name = free_check_name(&domain, &old.name, &to.name)?;
            }
            AlterDomain::ValidateConstraint(name) => {
                let place = check_place(&domain, &old.name, &name.name)?;
                domain.checks[place].is_not_valid = false;
            }
        }

        let new = UserType { kind: TypeKind::Domain(domain), ..UserType::clone(&old) };
        if let Some(added) = new.constraints_since(&old) {
            self.check_domain_columns(&added).await?;
        }
        self.put_type(new);
        Ok(())
    }

    fn domain_default(&self, default: &ast::Expr, base: TypeReference) -> Result<String> {
        let ty = self.catalog.type_of(base.type_id).unwrap_or(Type::Unknown);
        let text = kept_default(default, ty, self.environment)?;
        let bound = Binder::new(self.environment, Vec::new()).default(&text, ty, base.modifier)?;
        if bound.any(&mut |part| part.subplan().is_some()) {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "cannot use subquery in DEFAULT expression",
            ));
        }
        Ok(text)
    }

    async fn add_domain_check(
        &mut self,
        own: &UserType,
        domain: &mut Domain,
        constraint: &Constraint,
    ) -> Result<()> {
        let ConstraintKind::Check(condition) = &constraint.kind else {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "only check constraints are possible for domains",
            ));
        };
        if constraint.options.no_inherit {
            return Err(SqlError::new(
                state::INVALID_OBJECT_DEFINITION,
                "check constraints for domains cannot be marked NO INHERIT",
            ));
        }
        let taken: Vec<String> = domain.checks.iter().map(|check| check.name.clone()).collect();
        let name = match &constraint.name {
            Some(name) => free_check_name(domain, &own.name, &name.name)?,
            None => self.free_name(own.schema, &[&own.name], "check", &taken),
        };

        let expression = Stored::OfRow(&domain.value_table(&self.catalog))
            .define(&condition.to_string(), self.environment)?;
        domain_condition(&expression, domain, self.environment)?;
        domain.checks.push(DomainCheck {
            id: self.next_id().await?,
            name,
            expression,
            is_not_valid: constraint.options.not_valid,
        });
        // They are tested in this order.
        domain.checks.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(())
    }

    /// Checks all stored values of a domain against the constraints of this record.
    pub fn check_domain_columns<'f>(&'f mut self, own: &'f UserType) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let mut places = Vec::new();
            for (table, column) in
                self.catalog.columns_containing(own.id).into_iter().filter(|(_, column)| column.is_visible())
            {
                if !self.catalog.domain_chain(column.modifier()).any(|(other, _)| other.id == own.id) {
                    let message = format!(
                        "cannot alter type \"{}\" because column \"{}.{}\" uses it",
                        own.name, table.name, column.name
                    );
                    return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
                }
                places.extend(table.place(column.id).map(|place| (table.clone(), place)));
            }

            for (table, place) in places {
                self.check_domain_column(own, &table, place).await?;
            }
            Ok(())
        })
    }

    async fn check_domain_column(&mut self, own: &UserType, table: &Table, place: usize) -> Result<()> {
        let column = &table.columns[place].name;
        let in_column = |error: SqlError| {
            let what = match error.state() {
                state::NOT_NULL_VIOLATION => "null values",
                state::CHECK_VIOLATION => "values that violate the new constraint",
                _ => return error,
            };
            SqlError::new(
                error.state(),
                format!("column \"{column}\" of table \"{}\" contains {what}", table.name),
            )
            .table(&table.name)
            .column(column)
        };

        let read_mode = self.prepare_scan(table, ast::LockMode::Share, ReadMode::Snapshot).await?;
        let mut next = Some(Bytes::new());
        while let Some(start) = next {
            let range = Range {
                keyspace: table.rows.keyspace.clone(),
                start,
                end: None,
                limit: PAGE_ROWS,
                read_mode,
            };
            let page = trandb_sql_exec::kv::rows::scan_rows(&mut self.store, table, range).await?;
            trandb_sql_types::budget::spend(PAGE_ROWS * trandb_sql_types::budget::STEP)?;
            for (key, value) in page.entries {
                let row = trandb_sql_catalog::stored::read_row(table, key, value)?;
                check_domain(own, &row.values[place], self.environment).map_err(in_column)?;
            }
            next = page.next;
        }
        Ok(())
    }
}
