//! `CREATE TYPE … AS (…)`, and changes of attributes.

use super::wrong_kind;
use crate::Schema;
use trandb_sql_catalog::definitions::{TypeKind, TypeReference, UserType};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    AlterColumn, AlterTableAction, ColumnDef, Ident, QualifiedName, TypeName,
};

/// The most attributes of a type, including dropped ones, as in PostgreSQL.
const ATTRIBUTES_MAX: usize = 1600;

type Attributes = Vec<Option<(String, TypeReference)>>;

fn place_of(attributes: &Attributes, name: &Ident) -> Result<usize> {
    let place =
        attributes.iter().position(|attribute| attribute.as_ref().is_some_and(|(own, _)| *own == name.name));
    place.ok_or_else(|| SqlError::missing_column(&name.name))
}

fn free_name(attributes: &Attributes, name: &Ident) -> Result<String> {
    match place_of(attributes, name) {
        Ok(_) => {
            Err(SqlError::new(state::DUPLICATE_COLUMN, format!("column \"{}\" already exists", name.name)))
        }
        Err(_) => Ok(name.name.clone()),
    }
}

impl Schema<'_> {
    pub(crate) async fn create_composite(
        &mut self,
        name: &QualifiedName,
        fields: &[ColumnDef],
    ) -> Result<()> {
        let new = self.new_type(name).await?;
        let mut attributes = Vec::new();
        fields.iter().try_for_each(|field| self.add_attribute(&mut attributes, field))?;

        let relation = self.next_id().await?;
        self.put_type(UserType { kind: TypeKind::Composite { relation, attributes }, ..new });
        Ok(())
    }

    pub(crate) async fn alter_composite(
        &mut self,
        name: &QualifiedName,
        actions: &[AlterTableAction],
    ) -> Result<()> {
        let mut changed = UserType::clone(&*self.user_type_named(name)?);
        let TypeKind::Composite { attributes, .. } = &mut changed.kind else {
            return Err(wrong_kind(name, "a composite type"));
        };

        actions.iter().try_for_each(|action| self.alter_attribute(attributes, action))?;
        self.put_type(changed);
        Ok(())
    }

    fn alter_attribute(&mut self, attributes: &mut Attributes, action: &AlterTableAction) -> Result<()> {
        match action {
            AlterTableAction::AddColumn { column, .. } => self.add_attribute(attributes, column)?,
            AlterTableAction::DropColumn { name, if_exists, .. } => match place_of(attributes, name) {
                Err(error) if *if_exists => {
                    self.notices.push(format!("{}, skipping", error.fields().message))
                }
                place => attributes[place?] = None,
            },
            AlterTableAction::RenameColumn { from, to } => {
                let (place, name) = (place_of(attributes, from)?, free_name(attributes, to)?);
                attributes[place] = attributes[place].take().map(|(_, ty)| (name, ty));
            }
            AlterTableAction::AlterColumn { name, action: AlterColumn::SetType { ty, collation, .. } } => {
                let place = place_of(attributes, name)?;
                attributes[place] =
                    Some((name.name.clone(), self.attribute_type(name, ty, collation.as_ref())?));
            }
            _ => return Err(SqlError::unsupported("this action of ALTER TYPE")),
        }
        Ok(())
    }

    fn add_attribute(&self, attributes: &mut Attributes, field: &ColumnDef) -> Result<()> {
        if attributes.len() == ATTRIBUTES_MAX {
            return Err(SqlError::new(
                state::TOO_MANY_COLUMNS,
                format!("types can have at most {ATTRIBUTES_MAX} attributes"),
            ));
        }
        let name = free_name(attributes, &field.name)?;
        attributes.push(Some((name, self.attribute_type(&field.name, &field.ty, field.collation.as_ref())?)));
        Ok(())
    }

    fn attribute_type(
        &self,
        name: &Ident,
        ty: &TypeName,
        collation: Option<&QualifiedName>,
    ) -> Result<TypeReference> {
        match self.data_type(ty)? {
            (ty, _) if ty.is_pseudo() => Err(SqlError::new(
                state::INVALID_TABLE_DEFINITION,
                format!("column \"{}\" has pseudo-type {ty}", name.name),
            )),
            declared => self.collated_type(declared, collation),
        }
    }
}
