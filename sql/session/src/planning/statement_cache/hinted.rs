//! Prepares and caches a statement for the [`Hint`]s of its values.
//!
//! If the statement does not bind with the types of all values, as many as possible keep theirs, and the types of the others are inferred.

use super::StatementKey;
use crate::planning::Planned;
use crate::{Prepared, Session};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_planner::bind::hints::{Hint, Usage};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};

/// The most bindings in the search for values that cannot keep their type. The types of the remaining values are then inferred.
const ATTEMPTS_MAX: usize = 64;

/// More parameters with the same own and inferred type, as in a long `VALUES` list, are not searched: they keep their type together or not at all.
const SEARCHED_GROUP_MAX: usize = 16;

/// Whether declaring the values' types would change nothing.
fn fits(hints: &[Hint], inferred: &Prepared) -> bool {
    hints.iter().zip(&inferred.params).all(|(hint, &ty)| [Type::Unknown, ty].contains(&hint.declared(ty)))
}

/// Whether other parameter types might avoid an error.
fn is_type_error(error: &SqlError) -> bool {
    ["42", "22", "0A"].iter().any(|class| error.state().starts_with(class))
}

/// An upper bound of the number of parameters in a text.
fn parameters_in(text: &str) -> usize {
    let number = |rest: &str| rest.split(|next: char| !next.is_ascii_digit()).next()?.parse().ok();
    text.split('$').skip(1).filter_map(number).max().unwrap_or(0)
}

fn usage_in(planned: &Planned, parameters: usize) -> Usage {
    let mut usage = Usage::new(parameters);
    if let Planned::Change(change, _) = planned {
        change.exprs().into_iter().for_each(|expr| usage.add(expr));
    }
    planned.each_node(&mut |node| node.parts().0.into_iter().for_each(|expr| usage.add(expr)));
    usage
}

impl Session {
    /// Prepares a statement for certain values, or finds it in the statement cache. An error does not yet fail the transaction.
    ///
    /// # Errors
    /// See [`Self::prepare`].
    pub fn prepare_for<'f>(
        &'f mut self,
        text: &'f str,
        hints: &'f [Hint],
    ) -> BoxFuture<'f, Result<Arc<Prepared>>> {
        Box::pin(async move {
            let untyped_key = StatementKey(text, &[], true);
            let cached = self.cached_statement(untyped_key).await;
            if let Some(inferred) = cached.as_ref().filter(|inferred| fits(hints, inferred)) {
                return Ok(inferred.clone());
            }
            let types: Vec<Type> = hints.iter().flat_map(|hint| hint.key()).collect();
            let key = StatementKey(text, &types, true);
            if let Some(prepared) = self.cached_statement(key).await {
                return Ok(prepared);
            }

            let inferred = match cached {
                Some(inferred) => Ok(inferred),
                None => try_types(self, text, &[]).await?,
            };
            let (key, prepared) = match inferred {
                Ok(inferred) if fits(hints, &inferred) => (untyped_key, inferred),
                Err(error) if hints.iter().all(|hint| *hint == Hint::Untyped) => return Err(error),
                inferred => (key, Box::pin(prepare_typed(self, text, hints, inferred.ok())).await?),
            };
            self.cache_statement(key, &prepared);
            Ok(prepared)
        })
    }
}

async fn prepare_typed(
    session: &mut Session,
    text: &str,
    hints: &[Hint],
    untyped: Option<Arc<Prepared>>,
) -> Result<Arc<Prepared>> {
    // A declared type for a surplus value would add a parameter.
    let inferred = match &untyped {
        Some(untyped) => untyped.params.clone(),
        None => vec![Type::Unknown; parameters_in(text).min(hints.len())],
    };
    let hints = &hints[..hints.len().min(inferred.len())];
    let each = |choose: fn(Hint, Type) -> Type, types: &[Type]| -> Vec<Type> {
        hints.iter().zip(types).map(|(hint, ty)| choose(*hint, *ty)).collect()
    };

    let mut declared = each(Hint::declared, &inferred);
    let typed = match try_types(session, text, &declared).await? {
        Ok(typed) => typed,
        Err(error) => {
            let preferred = declared;
            declared = match &untyped {
                Some(untyped) => match parameter_usage(session, untyped, &[]).await? {
                    Some(usage) => each(Hint::fallback, &usage.needed_types(&inferred)),
                    None => each(Hint::fallback, &inferred),
                },
                None => hints.iter().map(|hint| hint.ty()).collect(),
            };
            let mut fallback = try_types(session, text, &declared).await?;
            if fallback.is_err() && untyped.is_some() {
                // Inferred text does not always mean that there is no context. A list is no text, though.
                declared.iter_mut().filter(|ty| ty.element().is_none()).for_each(|ty| *ty = Type::Unknown);
                fallback = try_types(session, text, &declared).await?;
            }
            let Ok(fallback) = fallback else { return Err(error) };
            declare_most(session, text, &inferred, &preferred, &mut declared).await?.unwrap_or(fallback)
        }
    };

    let Some(usage) =
        parameter_usage(session, &typed, &declared).await?.filter(|_| typed.params.len() >= hints.len())
    else {
        return Ok(typed);
    };
    let refined = usage.refine(hints, &inferred, &declared, &typed.params);
    Ok(declare_most(session, text, &inferred, &refined, &mut declared).await?.unwrap_or(typed))
}

/// Changes as many of the `declared` types to the `preferred` ones as binding allows, by bisection. Returns none if it changes nothing.
async fn declare_most(
    session: &mut Session,
    text: &str,
    inferred: &[Type],
    preferred: &[Type],
    declared: &mut Vec<Type>,
) -> Result<Option<Arc<Prepared>>> {
    let mut differing: Vec<usize> =
        (0..preferred.len()).filter(|at| preferred[*at] != declared[*at]).collect();
    differing.sort_by_key(|at| (preferred[*at], inferred[*at]));
    let is_alike = |a: &usize, b: &usize| (preferred[*a], inferred[*a]) == (preferred[*b], inferred[*b]);
    let mut groups: Vec<&[usize]> = differing.chunk_by(is_alike).collect();

    let mut best = None;
    for _ in 0..ATTEMPTS_MAX {
        let Some(group) = groups.pop() else { break };
        let mut types = declared.clone();
        group.iter().for_each(|at| types[*at] = preferred[*at]);
        match try_types(session, text, &types).await? {
            Ok(prepared) => (*declared, best) = (types, Some(prepared)),
            Err(_) if !(2..=SEARCHED_GROUP_MAX).contains(&group.len()) => {}
            Err(_) => {
                let (first, second) = group.split_at(group.len() / 2);
                groups.extend([second, first]);
            }
        }
    }
    Ok(best)
}

/// Prepares a statement without failing the transaction. The inner error may depend on the types.
async fn try_types(session: &mut Session, text: &str, types: &[Type]) -> Result<Result<Arc<Prepared>>> {
    let was_failed = session.is_failed;
    // Each attempt repeats the parser's notices.
    session.notices.truncate(0);
    let result = session.prepare(text, types.to_vec()).await;
    session.is_failed = was_failed;
    match result {
        Err(error) if !is_type_error(&error) => Err(error),
        result => Ok(result.map(Arc::new)),
    }
}

/// None if the statement cannot run anyway, for lack of a privilege.
async fn parameter_usage(
    session: &mut Session,
    prepared: &Prepared,
    declared: &[Type],
) -> Result<Option<Usage>> {
    let Some(statement) = &prepared.statement else { return Ok(None) };
    let catalog = session.catalog(false).await?;
    let environment = session.environment(catalog);
    let bound = session.bind_statement(statement, &environment, declared.to_vec());
    Ok(bound.ok().map(|(planned, _)| usage_in(&planned, prepared.params.len())))
}
