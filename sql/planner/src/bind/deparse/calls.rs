//! Calls of functions and aggregates, sort keys and windows.

use super::layout::{Doc, text};
use super::term::{Class, Term, list};
use super::{Printer, unsupported};
use crate::bind::{Field, Scope};
use trandb_sql_catalog::definitions::Routine;
use trandb_sql_catalog::definitions::extensions::extension_of;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::functions::{ANY, ANY_ARRAY, CastKind, can_cast, exists};
use trandb_sql_expr::plan::{Expr, Kind, SubplanKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{
    self, Call, CallSyntax, FrameBound, FrameExclusion, FrameUnit, Ident, JsonClauses, Over, SortBy,
    WindowSpec,
};

/// A call without the clauses that do not affect its types.
fn without_clauses(call: &Call) -> Call {
    Call {
        arg_names: call.arg_names.clone(),
        is_variadic: call.is_variadic,
        is_star: call.is_star,
        over: call.over.as_ref().map(|_| Over::Spec(Box::default())),
        ..Call::new(call.name.clone(), call.syntax, Vec::new())
    }
}

/// The types that the arguments of a built-in function get. `Any` stands for no cast.
fn parameter_types(name: &str, given: &[Type], bound: &Expr) -> Vec<Type> {
    // These depend on the type before the cast.
    let keeps_types = given == [Type::Char] && name.ends_with("length")
        || given.contains(&Type::Citext) && name.starts_with("regexp_");
    let takes_any = matches!(name, "count" | "any_value")
        || name.starts_with("stddev")
        || matches!(name, "variance" | "var_pop" | "var_samp")
        || name.contains("json") && ["_agg", "_build_", "to_json"].iter().any(|part| name.contains(part));
    let (args, declared): (&[Expr], &[Type]) = match &bound.kind {
        _ if keeps_types || takes_any => (&[], &[]),
        Kind::Aggregate(aggregate) => (&aggregate.args, &[]),
        Kind::Window(window) => (&window.args, &[]),
        _ if name.starts_with("json") && name.contains("_record") => {
            let document = if name.starts_with("jsonb") { Type::Jsonb } else { Type::Json };
            return (1..=given.len())
                .map(|number| if number == given.len() { document } else { Type::Any })
                .collect();
        }
        Kind::Rows(call) => (&call.args, &[]),
        Kind::Call { function, args } if function.name == name => (args, function.args),
        Kind::Call { function, args } if function.name.ends_with("range()") => (&args[1..], &[]),
        Kind::Subplan(subplan) if let SubplanKind::Sequence { args, .. } = &subplan.what => (args, &[]),
        _ => (&[], &[]),
    };
    let parameter = |(at, given): (usize, &Type)| match args.get(at).map(|arg| arg.ty) {
        _ if matches!(declared.get(at).or(declared.last()), Some(&ANY | Type::Any))
            && !declared.contains(&ANY_ARRAY) =>
        {
            Type::Any
        }
        // The weights are `text` here, and `"char"` in PostgreSQL.
        Some(ty) if at == 1 && *given == Type::Unknown && matches!(name, "setweight" | "ts_filter") => {
            if ty == Type::Text { Type::OneChar } else { Type::Array(&Type::OneChar) }
        }
        Some(Type::Varchar) if matches!(name, "min" | "max") => Type::Text,
        ty => ty.filter(|ty| can_cast(*given, *ty) == Some(CastKind::Implicit)).unwrap_or(Type::Any),
    };
    given.iter().enumerate().map(parameter).collect()
}

/// Whether PostgreSQL has this call in the extension `citext`. Without that schema, it would find the function for `text`.
fn ignores_case(name: &str, args: &[Term]) -> bool {
    let [first, rest @ ..] = args else { return false };
    let has_pattern = rest.first().is_some_and(|arg| matches!(arg.ty, Type::Citext | Type::Unknown));
    first.ty == Type::Citext
        && match name {
            "min" | "max" => true,
            "replace" | "split_part" | "strpos" | "translate" => has_pattern,
            "regexp_match"
            | "regexp_matches"
            | "regexp_replace"
            | "regexp_split_to_array"
            | "regexp_split_to_table" => has_pattern && !rest.iter().any(|arg| arg.ty.is_integer()),
            _ => false,
        }
}

impl Printer<'_> {
    /// Casts the arguments of a built-in function.
    pub(super) fn arguments(&self, name: &str, args: Vec<Term>, bound: &Expr) -> Result<Vec<Term>> {
        let types = parameter_types(name, &args.iter().map(|arg| arg.ty).collect::<Vec<_>>(), bound);
        args.into_iter().zip(types).map(|(arg, ty)| self.implicit(arg, ty)).collect()
    }

    pub(super) fn call(&self, call: &Call) -> Result<Term> {
        Ok(self.bound_call(call, None)?.0)
    }

    /// Also returns the call as the binder resolves it. `columns` is its column definition list.
    pub(super) fn bound_call(&self, call: &Call, columns: Option<&[Field]>) -> Result<(Term, Expr)> {
        let (name, args) = (call.name.name(), self.exprs(&call.args)?);
        let stand_ins: Vec<Expr> = args.iter().map(Term::stand_in).collect();
        if !call.within_group.is_empty() {
            return self.ordered_set(call, args).map(|term| (term.clone(), term.stand_in()));
        }
        let mut bare = without_clauses(call);
        let bound = self.binder.call_with(&bare, stand_ins.clone(), columns, &Scope::default())?;
        let ty =
            if bound.ty == Type::Varchar && matches!(name, "min" | "max") { Type::Text } else { bound.ty };
        let finished = |doc: Doc, class: Class| {
            Ok((Term::new(doc, class, ty).with_modifier(bound.modifier), bound.clone()))
        };

        match call.syntax {
            CallSyntax::IsJson(test) => {
                let operand = self.operand(self.settled(args[0].clone())?, Class::Cast, false);
                return finished(text!["(", operand, format!(" {test})")], Class::Call);
            }
            CallSyntax::Json(clauses) => {
                let clauses = JsonClauses { returns_jsonb: Some(ty == Type::Jsonb), ..clauses };
                let args: Vec<String> = args.into_iter().map(|arg| self.bare(arg).render(0, None)).collect();
                let order = self.order_by(&call.order_by, |expr| self.key(self.expr(expr)?))?.render(0, None);
                let order = if order.is_empty() { order } else { format!(" ORDER BY {order}") };
                return finished(
                    text![clauses.written(name, &args, &order), self.clauses(call)?],
                    Class::Call,
                );
            }
            _ => {}
        }
        let resolved =
            self.binder.resolve_parameters(&bare, &stand_ins)?.filter(|found| !found.routine.is_native());
        let (routine, mut args) = match resolved {
            Some(found) => {
                let cast = |(arg, ty): (Term, (Type, Modifier))| {
                    if ty.1.domain().is_some() { self.cast(arg, ty, false) } else { self.implicit(arg, ty.0) }
                };
                let mut args = args.into_iter().zip(found.types).map(cast).collect::<Result<Vec<_>>>()?;
                if let Some(first) = found.first_collected {
                    let elements = args.split_off(first);
                    args.push(self.array(self.unified(elements)?)?);
                    bare.is_variadic = true;
                }
                (Some(&**found.routine), args)
            }
            None if let Some((doc, class)) = self.special_call(call, &args, &bound)? => {
                return finished(doc, class);
            }
            None if !call.arg_names.is_empty() || call.is_variadic => {
                let is_kept = |arg: &Term| arg.ty == Type::Unknown || name != "make_interval";
                let cast = |(arg, name): (Term, Option<&Ident>)| match name
                    .filter(|name| name.name == "secs" && !is_kept(&arg))
                {
                    Some(_) => self.implicit(arg, Type::Float8),
                    None => Ok(arg),
                };
                let names = std::iter::repeat_n(None, args.len() - call.arg_names.len())
                    .chain(call.arg_names.iter().map(Some));
                (None, args.into_iter().zip(names).map(cast).collect::<Result<_>>()?)
            }
            None if name.contains("_extract_path") && args.len() > 1 => {
                let mut args = self.arguments(name, args, &bound)?;
                let path = args.split_off(1);
                args.push(self.array(self.unified(path)?)?);
                bare.is_variadic = true;
                (None, args)
            }
            None => (None, self.arguments(name, args, &bound)?),
        };

        let mut doc = text![
            self.function_name(routine, bare.clone(), &args),
            "(",
            if call.is_distinct { "DISTINCT " } else { "" }
        ];
        let (unnamed, last) = (args.len() - call.arg_names.len(), args.len().saturating_sub(1));
        let argument = |(at, arg): (usize, Term)| {
            let name =
                at.checked_sub(unnamed).map(|at| format!("{} => ", quote_name(&call.arg_names[at].name)));
            text![
                if bare.is_variadic && at == last { "VARIADIC " } else { "" },
                name.unwrap_or_default(),
                arg.doc
            ]
        };
        // The sort key of an aggregate with `DISTINCT` is its argument, including the cast.
        let cast_argument = |expr: &ast::Expr| {
            call.args.iter().position(|arg| call.is_distinct && arg.to_string() == expr.to_string())
        };
        let key =
            |expr: &ast::Expr| cast_argument(expr).map_or_else(|| self.expr(expr), |at| Ok(args[at].clone()));
        let order = self.order_by(&call.order_by, |expr| self.key(key(expr)?))?;
        doc.push(if call.is_star {
            "*".into()
        } else {
            Doc::join(args.drain(..).enumerate().map(argument), ", ")
        });
        if !call.order_by.is_empty() {
            doc.push(text![" ORDER BY ", order]);
        }
        finished(text![doc, ")", self.clauses(call)?], Class::Call)
    }

    /// The constructs that only look like calls, or that have keywords between their arguments.
    fn special_call(&self, call: &Call, args: &[Term], bound: &Expr) -> Result<Option<(Doc, Class)>> {
        let name = call.name.name();
        let bare = |function: &str| -> Result<Vec<Doc>> {
            Ok(self
                .arguments(function, args.to_vec(), bound)?
                .into_iter()
                .map(|arg| self.bare(arg))
                .collect())
        };
        let between = |words: &[&str]| -> Result<Doc> {
            let parts = words.iter().zip(bare(name)?).map(|(word, arg)| text![*word, arg]);
            Ok(text![name.to_uppercase(), Doc::join(parts, ""), ")"])
        };
        let keyword = |args: Doc| (text![name.to_uppercase(), "(", args, ")"], Class::Atom);
        Ok(Some(match (call.syntax, name, args) {
            (CallSyntax::Keyword, ..) => (name.to_uppercase().into(), Class::Atom),
            (
                _,
                "current_time" | "current_timestamp" | "localtime" | "localtimestamp" | "grouping",
                [_, ..],
            ) => keyword(list(args.to_vec())),
            (_, "coalesce" | "greatest" | "least", _) => keyword(list(self.unified(args.to_vec())?.0)),
            (_, "nullif", [left, right]) => {
                let (left, right, _) = self.operands("=", left.clone(), right.clone())?;
                keyword(list([left, right]))
            }
            (CallSyntax::Extract, _, [field, _]) => {
                let field = field.constant.as_ref().and_then(|field| field.as_text()).unwrap_or_default();
                (text![format!("EXTRACT({field} FROM "), bare(name)?.remove(1), ")"], Class::Call)
            }
            (CallSyntax::Position, ..) => {
                (text!["POSITION((", Doc::join(bare("strpos")?, ") IN ("), "))"], Class::Call)
            }
            (CallSyntax::Overlay, ..) => (between(&["(", " PLACING ", " FROM ", " FOR "])?, Class::Call),
            (CallSyntax::Substring, _, [_, start, ..]) if start.ty.is_integer() => {
                (between(&["(", " FROM ", " FOR "])?, Class::Call)
            }
            (CallSyntax::Trim, ..) => {
                let side = match name {
                    "ltrim" => "LEADING",
                    "rtrim" => "TRAILING",
                    _ => "BOTH",
                };
                let mut args = bare(name)?;
                let characters = Doc::join(args.drain(1..).map(|arg| text![" ", arg]), "");
                (text!["TRIM(", side, characters, " FROM ", args.remove(0), ")"], Class::Call)
            }
            (_, "normalize" | "is_normalized", [_, form])
                if let Some(form @ ("NFC" | "NFD" | "NFKC" | "NFKD")) =
                    form.constant.as_ref().and_then(|form| form.as_text()) =>
            {
                let string = self.without_cast(self.arguments(name, args.to_vec(), bound)?.remove(0));
                match name {
                    "normalize" => (text!["NORMALIZE(", string.doc, format!(", {form})")], Class::Call),
                    _ => (
                        text![
                            "(",
                            self.operand(string, Class::Cast, false),
                            format!(" IS {form} NORMALIZED)")
                        ],
                        Class::Call,
                    ),
                }
            }
            (_, "overlaps", [_, _, _, _]) => {
                let mut first = bare(name)?;
                let second = first.split_off(2);
                (
                    text!["((", Doc::join(first, ", "), ") OVERLAPS (", Doc::join(second, ", "), "))"],
                    Class::Call,
                )
            }
            (_, _, [only])
                if !exists(name)
                    && !self.binder.environment.catalog.has_range_named(name)
                    && self.is_cast(call, bound) =>
            {
                let cast = self.cast(only.clone(), (bound.ty, bound.modifier), true)?;
                return Ok(Some((cast.doc, cast.class)).filter(|(_, class)| *class != Class::Cast));
            }
            _ => return Ok(None),
        }))
    }

    /// Whether a call is a cast, such as `text(5)`.
    fn is_cast(&self, call: &Call, bound: &Expr) -> bool {
        self.binder.data_type(&ast::TypeName::named(call.name.clone())).is_ok_and(|(ty, _)| ty == bound.ty)
    }

    /// A function has its schema unless the session finds it by its name and arguments.
    fn function_name(&self, routine: Option<&Routine>, mut call: Call, args: &[Term]) -> String {
        let (catalog, path) = (&self.binder.environment.catalog, &self.binder.environment.path);
        let name = routine.map_or(call.name.name(), |routine| &routine.name).to_owned();
        if routine.is_none()
            && catalog.has_range_named(&name)
            && let Ok((ty, _)) = self.binder.data_type(&ast::TypeName::named(call.name.clone()))
        {
            return self.type_name(ty, Modifier::NONE);
        }

        call.name = Ident::quoted(name.as_str()).into();
        let found = self.reader.resolve_routine(&call, &args.iter().map(Term::stand_in).collect::<Vec<_>>());
        let is_found = found.is_ok_and(|found| {
            found.filter(|found| !found.is_native()).map(|found| found.id)
                == routine.map(|routine| routine.id)
        });
        let extension = if ignores_case(&name, args) { Some("citext") } else { extension_of(&name) };
        let extension = extension.filter(|extension| routine.is_none() && catalog.has_extension(extension));
        let schema = routine
            .map(|routine| routine.schema)
            .or(extension.map(|extension| catalog.extension_schema(extension)));
        match schema.map(|schema| catalog.schema_name(schema)).filter(|schema| schema != "pg_catalog") {
            Some(schema) if !is_found || !path.contains(&schema) => {
                format!("{}.{}", quote_name(&schema), quote_name(&name))
            }
            None if !is_found => format!("pg_catalog.{}", quote_name(&name)),
            _ => quote_name(&name),
        }
    }

    fn ordered_set(&self, call: &Call, args: Vec<Term>) -> Result<Term> {
        let name = call.name.name();
        let mut keys = call
            .within_group
            .iter()
            .map(|key| self.settled(self.expr(&key.expr)?))
            .collect::<Result<Vec<_>>>()?;
        if name == "percentile_cont" && keys[0].ty != Type::Interval {
            keys[0] = self.implicit(keys[0].clone(), Type::Float8)?;
        }
        let is_array = args.first().is_some_and(|first| first.ty.element().is_some());
        let (parameters, ty) = match name {
            "mode" => (Vec::new(), keys[0].ty),
            "percentile_cont" | "percentile_disc" if is_array => {
                (vec![Type::Array(&Type::Float8)], keys[0].ty.array().map_or_else(unsupported, Ok)?)
            }
            "percentile_cont" | "percentile_disc" => (vec![Type::Float8], keys[0].ty),
            _ => (
                keys.iter().map(|key| key.ty).collect(),
                if name.ends_with("_dist") || name == "percent_rank" { Type::Float8 } else { Type::Int8 },
            ),
        };
        let cast = |(arg, ty): (Term, Type)| {
            if name.starts_with("percentile") { self.implicit(arg, ty) } else { self.assigned(arg, ty) }
        };
        let args = args.into_iter().zip(parameters).map(cast).collect::<Result<Vec<_>>>()?;
        let mut keys = keys.into_iter();
        let order =
            self.order_by(&call.within_group, |_| self.key(keys.next().map_or_else(unsupported, Ok)?))?;
        Ok(Term::new(
            text![
                quote_name(name),
                "(",
                list(args),
                ") WITHIN GROUP (ORDER BY ",
                order,
                ")",
                self.clauses(call)?
            ],
            Class::Call,
            ty,
        ))
    }

    /// `FILTER` and `OVER`.
    fn clauses(&self, call: &Call) -> Result<Doc> {
        let mut doc = Doc::default();
        if let Some(filter) = &call.filter {
            doc.push(text![" FILTER (WHERE ", self.bare(self.condition(filter)?), ")"]);
        }
        match &call.over {
            Some(Over::Named(name)) => doc.push(text![" OVER ", quote_name(&name.name)]),
            Some(Over::Spec(window)) => doc.push(text![" OVER ", self.window(window)?]),
            None => {}
        }
        Ok(doc)
    }

    /// An expression that rows are sorted or grouped by.
    pub(super) fn key(&self, term: Term) -> Result<Doc> {
        let term = self.settled(term)?;
        Ok(match (&term.constant, term.class) {
            (Some(value), _) => self.typed_constant(value, term.ty, Modifier::NONE),
            (_, Class::Column) => term.doc,
            (_, class) if self.is_pretty || matches!(class, Class::Call | Class::Cast) => {
                text!["(", term.doc, ")"]
            }
            _ => term.doc,
        })
    }

    pub(super) fn order_by(
        &self,
        keys: &[SortBy],
        mut print: impl FnMut(&ast::Expr) -> Result<Doc>,
    ) -> Result<Doc> {
        let key = |key: &SortBy| {
            let order = match (key.descending, key.nulls_first.unwrap_or(key.descending)) {
                (false, false) => "",
                (false, true) => " NULLS FIRST",
                (true, true) => " DESC",
                (true, false) => " DESC NULLS LAST",
            };
            Ok(text![print(&key.expr)?, order])
        };
        Ok(Doc::join(keys.iter().map(key).collect::<Result<Vec<_>>>()?, ", "))
    }

    pub(super) fn window(&self, window: &WindowSpec) -> Result<Doc> {
        let mut parts: Vec<Doc> = window.base.iter().map(|base| quote_name(&base.name).into()).collect();
        if !window.partition_by.is_empty() {
            let keys = window.partition_by.iter().map(|expr| self.key(self.expr(expr)?));
            parts.push(text!["PARTITION BY ", Doc::join(keys.collect::<Result<Vec<_>>>()?, ", ")]);
        }
        if !window.order_by.is_empty() {
            parts.push(text![
                "ORDER BY ",
                self.order_by(&window.order_by, |expr| self.key(self.expr(expr)?))?
            ]);
        }
        if let Some(frame) = &window.frame {
            let (unit, ty) = match frame.unit {
                FrameUnit::Rows => ("ROWS", Type::Int8),
                FrameUnit::Groups => ("GROUPS", Type::Int8),
                FrameUnit::Range => ("RANGE", Type::Unknown),
            };
            let bound = |bound: &FrameBound| -> Result<Doc> {
                Ok(match bound {
                    FrameBound::Preceding(offset) => {
                        text![self.assigned(self.expr(offset)?, ty)?.doc, " PRECEDING"]
                    }
                    FrameBound::Following(offset) => {
                        text![self.assigned(self.expr(offset)?, ty)?.doc, " FOLLOWING"]
                    }
                    other => other.to_string().into(),
                })
            };
            let exclusion = match frame.exclusion {
                FrameExclusion::NoOthers => "",
                FrameExclusion::CurrentRow => " EXCLUDE CURRENT ROW",
                FrameExclusion::Group => " EXCLUDE GROUP",
                FrameExclusion::Ties => " EXCLUDE TIES",
            };
            parts.push(text![
                unit,
                " BETWEEN ",
                bound(&frame.start)?,
                " AND ",
                bound(&frame.end)?,
                exclusion
            ]);
        }
        Ok(text!["(", Doc::join(parts, " "), ")"])
    }
}
