//! `CREATE`, `ALTER` and `DROP` of functions and procedures. The session checks their bodies and settings.

use super::Schema;
use super::function_signature::{check_replacement, invalid, set_signature};
use std::sync::Arc;
use trandb_sql_catalog::definitions::routines::Language;
use trandb_sql_catalog::definitions::{Name, Object, Routine, TEMPORARY, Volatility};
use trandb_sql_expr::functions::routines::identity;
use trandb_sql_planner::bind::{Binder, Stored};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    AlterFunction, CreateFunction, FunctionBody, FunctionOptions, RoutineKind, SetValue, SettingChange,
    Signature,
};

fn body_of(create: &CreateFunction) -> Result<(Language, String)> {
    let language = create.language.as_deref().map(str::to_lowercase);
    match (language.as_deref(), &create.body) {
        (Some(name @ ("c" | "internal")), _) => Err(SqlError::unsupported(format!("LANGUAGE {name}"))),
        (Some(name), _) if !["sql", "plpgsql"].contains(&name) => {
            Err(SqlError::new(state::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist")))
        }
        (_, None) => Err(invalid("no function body specified")),
        (None, Some(FunctionBody::Text(_))) => Err(invalid("no language specified")),
        (Some("plpgsql"), Some(FunctionBody::Text(text))) => Ok((Language::PlPgSql, text.clone())),
        (Some("plpgsql"), _) => Err(invalid("inline SQL function body only valid for language SQL")),
        (_, Some(FunctionBody::Text(text))) => Ok((Language::Sql, text.clone())),
        (_, Some(FunctionBody::Return(text))) => Ok((Language::SqlReturn, text.clone())),
        (_, Some(FunctionBody::Atomic(statements))) => {
            Ok((Language::SqlAtomic, statements.iter().flat_map(|text| [" ", text, ";\n"]).collect()))
        }
    }
}

fn check_options(routine: &Routine, options: &FunctionOptions) -> Result<()> {
    let of_procedures = FunctionOptions {
        is_security_definer: options.is_security_definer,
        settings: options.settings.clone(),
        ..Default::default()
    };
    if routine.is_procedure && *options != of_procedures {
        return Err(invalid("invalid attribute in procedure definition"));
    }
    if options
        .parallel
        .as_deref()
        .is_some_and(|parallel| !["safe", "restricted", "unsafe"].contains(&parallel))
    {
        return Err(SqlError::new(
            state::SYNTAX_ERROR,
            "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE",
        ));
    }
    if options.cost.into_iter().chain(options.rows).any(|number| number <= 0.0 || !number.is_finite()) {
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "COST and ROWS must be positive"));
    }
    if options.rows.is_some() && !routine.returns_set {
        return Err(SqlError::new(
            state::INVALID_PARAMETER_VALUE,
            "ROWS is not applicable when function does not return a set",
        ));
    }
    Ok(())
}

fn duplicate(routine: &Routine) -> SqlError {
    SqlError::new(
        state::DUPLICATE_FUNCTION,
        format!("function \"{}\" already exists with same argument types", routine.name),
    )
}

impl Schema<'_> {
    fn set_function_options(&self, routine: &mut Routine, options: &FunctionOptions) -> Result<()> {
        check_options(routine, options)?;
        routine.volatility = match options.volatility.as_deref() {
            Some("immutable") => Volatility::Immutable,
            Some("stable") => Volatility::Stable,
            Some(_) => Volatility::Volatile,
            None => routine.volatility,
        };
        routine.is_strict = options.is_strict.unwrap_or(routine.is_strict);
        routine.is_security_definer = options.is_security_definer.unwrap_or(routine.is_security_definer);
        routine.is_leakproof = options.is_leakproof.unwrap_or(routine.is_leakproof);
        (routine.cost, routine.rows) = (options.cost.or(routine.cost), options.rows.or(routine.rows));
        if let Some(parallel) = &options.parallel {
            routine.parallel.clone_from(parallel);
        }
        options.settings.iter().try_for_each(|change| self.set_function_setting(routine, change))
    }

    fn set_function_setting(&self, routine: &mut Routine, change: &SettingChange) -> Result<()> {
        let (name, value) = match change {
            SettingChange::Set { name, value: SetValue::Text(value) } => (Some(name), Some(value.clone())),
            SettingChange::Set { .. } => {
                return Err(SqlError::unsupported("SET TIME ZONE INTERVAL for a function"));
            }
            SettingChange::FromCurrent(name) => {
                self.environment.check_setting_access(name)?;
                (Some(name), Some(self.environment.setting(name).unwrap_or_default()))
            }
            SettingChange::Reset(name) => (name.as_ref(), None),
        };
        routine.settings.retain(|(known, _)| name.is_some_and(|name| !known.eq_ignore_ascii_case(name)));
        routine.settings.extend(name.cloned().zip(value));
        Ok(())
    }

    pub(crate) async fn create_function(&mut self, create: &CreateFunction) -> Result<()> {
        let (schema, name) = match self.catalog.object_name(&create.name)? {
            Name { schema: Some(schema), name } if self.catalog.schema(&schema) == Some(TEMPORARY) => {
                (TEMPORARY, name)
            }
            name => self.catalog.place(&name, &self.environment.path)?,
        };
        let ((language, body), CreateFunction { is_procedure, returns_set, .. }) = (body_of(create)?, create);
        let mut routine = Routine {
            schema,
            name,
            language,
            body,
            is_procedure: *is_procedure,
            returns_set: *returns_set,
            parallel: "unsafe".to_owned(),
            has_standard_names: true,
            has_standard_syntax: true,
            ..Routine::default()
        };
        set_signature(&mut routine, create, self.environment)?;
        self.set_function_options(&mut routine, &create.options)?;
        if routine.has_standard_body() {
            routine.body = Stored::Body(&routine).define(&routine.body, self.environment)?;
        }

        routine.id = match self.catalog.named(schema, &routine.unique_name()) {
            Some(Object::Function(old)) if create.or_replace => {
                check_replacement(old, &routine).map(|()| old.id)?
            }
            Some(_) => return Err(duplicate(&routine)),
            None => self.next_id().await?,
        };
        self.put(Object::Function(Arc::new(routine)));
        Ok(())
    }

    pub(crate) fn find_function(&self, signature: &Signature) -> Result<&Arc<Routine>> {
        Binder::new(self.environment, Vec::new()).find_routine(signature)
    }

    pub(crate) fn find_routine(&self, kind: RoutineKind, signature: &Signature) -> Result<&Arc<Routine>> {
        let (routine, wanted) = (self.find_function(signature)?, kind.keyword().to_lowercase());
        if kind == RoutineKind::Routine || wanted == routine.kind_name() {
            return Ok(routine);
        }
        Err(SqlError::new(
            if signature.parameters.is_some() { state::WRONG_OBJECT_TYPE } else { state::UNDEFINED_FUNCTION },
            format!("{} is not a {wanted}", identity(routine, self.environment)),
        ))
    }

    pub(crate) async fn alter_function(
        &mut self,
        kind: RoutineKind,
        signature: &Signature,
        action: &AlterFunction,
    ) -> Result<()> {
        let mut routine = Routine::clone(self.find_routine(kind, signature)?);
        match action {
            AlterFunction::SetOwner(owner) => return self.change_owner(routine.id, owner).await,
            AlterFunction::Options(options) => self.set_function_options(&mut routine, options)?,
            AlterFunction::Rename(name) => routine.name.clone_from(&name.name),
            AlterFunction::SetSchema(schema) => {
                let (schema, _) = self
                    .catalog
                    .place(&Name { schema: Some(schema.name.clone()), name: routine.name.clone() }, &[])?;
                if [schema, routine.schema].contains(&TEMPORARY) {
                    return Err(SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        "cannot move objects into or out of temporary schemas",
                    ));
                }
                routine.schema = schema;
            }
        }
        if self
            .catalog
            .named(routine.schema, &routine.unique_name())
            .is_some_and(|other| other.id() != routine.id)
        {
            return Err(duplicate(&routine));
        }
        self.put(Object::Function(Arc::new(routine)));
        Ok(())
    }

    pub(crate) async fn drop_functions(
        &mut self,
        kind: RoutineKind,
        functions: &[Signature],
        if_exists: bool,
        cascade: bool,
    ) -> Result<()> {
        const MISSING: [&str; 3] =
            [state::UNDEFINED_FUNCTION, state::UNDEFINED_OBJECT, state::INVALID_SCHEMA_NAME];
        let mut objects = Vec::new();
        for function in functions {
            match self.find_routine(kind, function) {
                Err(error) if if_exists && MISSING.contains(&error.state()) => {
                    self.notices.push(format!("{}, skipping", error.fields().message))
                }
                found => objects.push(Object::Function(found?.clone())),
            }
        }
        self.drop_together(objects, cascade).await
    }
}
