//! `CREATE TYPE … AS RANGE`.

use crate::Schema;
use crate::table::plain_column;
use trandb_sql_catalog::definitions::{TypeKind, UserType};
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::data_types::TypeIdentity;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Attribute, QualifiedName};

fn multirange_name(range: &str) -> String {
    let name = if range.contains("range") {
        range.replacen("range", "multirange", 1)
    } else {
        format!("{range}_multirange")
    };
    trandb_sql_types::parse::truncated(&name).to_owned()
}

impl Schema<'_> {
    pub(crate) async fn create_range(
        &mut self,
        name: &QualifiedName,
        attributes: &[Attribute],
    ) -> Result<()> {
        let new = self.new_type(name).await?;
        let (mut subtype, mut place) = (None, (new.schema, multirange_name(&new.name)));
        let mut collation = None;
        for attribute in attributes {
            match (&*attribute.option.name, &attribute.ty) {
                ("subtype", Some(ty)) => subtype = Some(self.data_type(ty)?),
                ("multirange_type_name", Some(ty)) => {
                    place =
                        self.catalog.place(&self.catalog.object_name(&ty.name)?, &self.environment.path)?
                }
                ("collation", Some(written)) => collation = Some(&written.name),
                // A performance hint for GiST indexes.
                ("subtype_diff", _) => {}
                (name @ ("canonical" | "subtype_opclass"), _) => {
                    return Err(SqlError::unsupported(format!("the range attribute {name}")));
                }
                (name, _) => {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        format!("type attribute \"{name}\" not recognized"),
                    ));
                }
            }
        }

        let (ty, modifier) = subtype
            .ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, "type attribute \"subtype\" is required"))?;
        if ty.is_pseudo() {
            return Err(SqlError::new(state::DATATYPE_MISMATCH, format!("range subtype cannot be {ty}")));
        }
        trandb_sql_catalog::encoding::check_type(ty)?;

        let subtype = self.collated_type((ty, modifier.only_domain()), collation)?;
        let mut bound = plain_column(String::new(), ty, modifier);
        self.set_collation(&mut bound, subtype.collation);
        if bound.collator.is_some()
            || Binder::new(self.environment, Vec::new()).has_collated_fields(&bound, true)
        {
            return Err(SqlError::unsupported("a range type with a linguistic collation")
                .hint("Use COLLATION = \"C\"."));
        }
        let (schema, name) = place;
        if schema != new.schema {
            return Err(SqlError::unsupported("a multirange type in another schema than its range type"));
        }
        self.check_type_name(schema, &name)?;
        let multirange =
            TypeIdentity { id: self.next_id().await?, array_id: self.next_id().await?, schema, name };
        self.put_type(UserType { kind: TypeKind::Range { subtype, multirange }, ..new });
        Ok(())
    }
}
