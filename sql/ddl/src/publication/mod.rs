//! `CREATE`, `ALTER` and `DROP PUBLICATION`.

mod members;
mod tables;

use crate::Schema;
use crate::access::Editor;
use crate::errors::fail;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::publications::{ChangeLog, Operation, Publication, missing_publication};
use trandb_sql_catalog::definitions::{AclKind, RoleId};
use trandb_sql_catalog::privileges::{Privileges, Rights};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{AlterPublication, NamedOption, PublicationStatement};

fn set_options(publication: &mut Publication, options: &[NamedOption]) -> Result<()> {
    let mut seen = BTreeSet::new();
    for option in options {
        match (option.name.as_str(), &option.value, option.is_on()) {
            (name, ..) if !seen.insert(name) => {
                return fail(state::SYNTAX_ERROR, "conflicting or redundant options");
            }
            ("publish", Some(list), _) if list.trim().is_empty() => publication.operations.clear(),
            ("publish", Some(list), _) => {
                publication.operations = list.split(',').map(operation_named).collect::<Result<_>>()?
            }
            ("publish_via_partition_root", _, Some(is_on)) => publication.via_root = is_on,
            (name @ ("publish" | "publish_via_partition_root"), ..) => {
                return fail(
                    state::SYNTAX_ERROR,
                    format!("invalid value for publication parameter \"{name}\""),
                );
            }
            (name, ..) => {
                return fail(state::SYNTAX_ERROR, format!("unrecognized publication parameter: \"{name}\""));
            }
        }
    }
    Ok(())
}

fn operation_named(name: &str) -> Result<Operation> {
    let found =
        Operation::ALL.into_iter().find(|operation| operation.name().eq_ignore_ascii_case(name.trim()));
    found.ok_or_else(|| {
        SqlError::new(state::SYNTAX_ERROR, format!("unrecognized \"publish\" value: \"{}\"", name.trim()))
    })
}

impl Schema<'_> {
    pub(crate) async fn publication_statement(&mut self, statement: &PublicationStatement) -> Result<()> {
        match statement {
            PublicationStatement::Create { name, all_tables, objects, options } => {
                let mut publication = self.new_publication(&name.name, *all_tables).await?;
                set_options(&mut publication, options)?;
                self.add_members(&mut publication, objects).await?;
                self.put_publication(publication)
            }
            PublicationStatement::Alter { name, action } => {
                let mut publication = self.owned_publication(&name.name)?;
                self.alter_publication(&mut publication, action).await?;
                self.put_publication(publication)
            }
            PublicationStatement::Drop { names, if_exists } => {
                let mut ids = Vec::new();
                for name in names {
                    match self.owned_publication(&name.name) {
                        Err(error) if error.state() == state::UNDEFINED_OBJECT => {
                            self.skip_if(*if_exists, error)?
                        }
                        found => ids.push(found?.id),
                    }
                }
                self.drop_publications(|publication| ids.contains(&publication.id))
            }
        }
    }

    async fn new_publication(&mut self, name: &str, all_tables: bool) -> Result<Publication> {
        self.environment.authority.require_on_database(Privileges::CREATE, &self.catalog)?;
        self.require_free_publication_name(name)?;
        let mut editor = self.editor();
        editor.require(
            !all_tables || editor.rights().owns_everything,
            "must be superuser to publish all tables",
        )?;
        Ok(Publication {
            id: editor.next_id().await?,
            name: name.to_owned(),
            owner: editor.stored_id("current_user").await?,
            all_tables,
            operations: Operation::ALL.into(),
            ..Publication::default()
        })
    }

    fn require_free_publication_name(&self, name: &str) -> Result<()> {
        match self.catalog.publication(name) {
            Ok(_) => fail(state::DUPLICATE_OBJECT, format!("publication \"{name}\" already exists")),
            Err(_) => Ok(()),
        }
    }

    fn owned_publication(&mut self, name: &str) -> Result<Publication> {
        let editor = self.editor();
        let found = editor.publications().into_iter().find(|known| known.name == name);
        let publication = found.ok_or_else(|| missing_publication(name))?;
        editor.require(
            editor.rights().inherits(publication.owner),
            &format!("must be owner of publication {name}"),
        )?;
        Ok(publication)
    }

    async fn alter_publication(
        &mut self,
        publication: &mut Publication,
        action: &AlterPublication,
    ) -> Result<()> {
        match action {
            AlterPublication::Add(_) | AlterPublication::Set(_) | AlterPublication::Drop(_)
                if publication.all_tables =>
            {
                let message = format!("publication \"{}\" is defined as FOR ALL TABLES", publication.name);
                return fail(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
            }
            AlterPublication::Add(objects) => self.add_members(publication, objects).await?,
            AlterPublication::Set(objects) => {
                publication.schemas.clear();
                self.remove_all_tables(publication.id)?;
                self.add_members(publication, objects).await?;
            }
            AlterPublication::Drop(objects) => self.remove_members(publication, objects)?,
            AlterPublication::Options(options) => set_options(publication, options)?,
            AlterPublication::Owner(name) => {
                let owner = self.editor().new_owner(&name.name).await?;
                self.editor().give_publication(publication, owner)?;
            }
            AlterPublication::Rename(name) => {
                self.require_free_publication_name(&name.name)?;
                publication.name.clone_from(&name.name);
            }
            AlterPublication::Comment(text) => {
                publication.comment = text.clone().filter(|text| !text.is_empty())
            }
        }
        Ok(())
    }

    fn put_publication(&mut self, mut publication: Publication) -> Result<()> {
        self.check_members(&publication)?;
        publication.revision += 1;
        let mut all = self.editor().publications();
        match all.iter_mut().find(|known| known.id == publication.id) {
            Some(known) => *known = publication,
            None => all.push(publication),
        }
        self.editor().put_publications(all);
        Ok(())
    }

    pub(crate) fn drop_publications(&mut self, is_dropped: impl Fn(&Publication) -> bool) -> Result<()> {
        let (dropped, kept): (Vec<_>, _) = self.editor().publications().into_iter().partition(is_dropped);
        self.editor().put_publications(kept);
        dropped.iter().try_for_each(|publication| self.remove_all_tables(publication.id))
    }
}

impl Editor<'_> {
    fn publications(&self) -> Vec<Publication> {
        self.database_access(self.catalog.own_database_key()).publications
    }

    fn put_publications(&mut self, publications: Vec<Publication>) {
        let key = self.catalog.own_database_key();
        let mut database = self.database_access(key);
        database.change_log = if publications.is_empty() { ChangeLog::Off } else { ChangeLog::On };
        database.publications = publications;
        self.put_database(key, database);
    }

    /// Unless a superuser does it, the new owner must have been able to create the publication.
    fn give_publication(&self, publication: &mut Publication, owner: RoleId) -> Result<()> {
        let rights = Rights::of(owner, &self.directory());
        if owner != publication.owner && !self.rights().owns_everything && !rights.owns_everything {
            let database = self.database_access(self.catalog.own_database_key()).access;
            let may_create = rights.by_access(&database, AclKind::Database).0.contains(Privileges::CREATE);
            self.require(
                may_create && !publication.all_tables && publication.schemas.is_empty(),
                &format!("permission denied to change owner of publication \"{}\"", publication.name),
            )?;
        }
        publication.owner = owner;
        Ok(())
    }

    pub(crate) fn reassign_publications(&mut self, roles: &[RoleId], owner: RoleId) -> Result<()> {
        let mut all = self.publications();
        for publication in all.iter_mut().filter(|publication| roles.contains(&publication.owner)) {
            self.give_publication(publication, owner)?;
        }
        self.put_publications(all);
        Ok(())
    }
}
