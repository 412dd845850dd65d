//! Functions, procedures and aggregates.

use super::name::{string, words};
use super::{Lowering, set_option, unsupported_in};
use crate::ast::{
    AlterFunction, Attribute, CreateAggregate, CreateFunction, Ddl, FunctionBody, FunctionOptions, Ident,
    NamedOption, Parameter, ParameterMode, ParameterType, RoutineKind, Signature, Statement, TypeName,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::token::significant;
use squawk_parser::SyntaxKind::*;

/// The keywords that can name a column, but no function or parameter.
const COLUMN_KEYWORDS: &str = "between bigint bit boolean char character coalesce dec decimal exists extract float greatest \
    grouping inout int integer interval least national nchar none normalize nullif numeric out overlay position precision \
    real row setof smallint substring time timestamp treat trim values varchar";

/// Returns the kind of routine that the keywords of a node name.
pub(super) fn routine_kind(node: Node<'_>) -> RoutineKind {
    let kind = node.children().find_map(|word| match word.kind() {
        PROCEDURE_KW | PROCEDURES_KW => Some(RoutineKind::Procedure),
        ROUTINE_KW | ROUTINES_KW => Some(RoutineKind::Routine),
        AGGREGATE_KW => Some(RoutineKind::Aggregate),
        _ => None,
    });
    kind.unwrap_or(RoutineKind::Function)
}

fn invalid_definition(message: &str, node: Node<'_>) -> ParseError {
    ParseError::new("42P13", message, node.offset())
}

/// Returns the body that is written in SQL rather than as a string.
fn inline_body(node: Node<'_>) -> Result<FunctionBody> {
    if node.kind() == RETURN_STMT {
        return Ok(FunctionBody::Return(node.single()?.text().to_owned()));
    }
    // The grammar needs no semicolon after a statement.
    for statement in node.nodes().filter(|part| !part.text().ends_with(';')) {
        let rest = node.text().get(statement.span().range().end - node.offset()..).unwrap_or_default();
        if significant(rest).next().is_some_and(|next| next.text != ";") {
            return Err(statement.syntax_error_after());
        }
    }
    let text = |statement: Node<'_>| match statement.kind() {
        RETURN_STMT => Ok(format!("SELECT {}", statement.single()?.text())),
        _ => Ok(statement.text().trim_end_matches(';').to_owned()),
    };
    node.nodes()
        .filter(|part| part.kind() != EMPTY_STMT)
        .map(text)
        .collect::<Result<_>>()
        .map(FunctionBody::Atomic)
}

impl Lowering<'_> {
    pub(super) fn create_function(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut function = CreateFunction {
            name: self.name(node.required(node.nodes().find(|part| part.kind() != OR_REPLACE))?)?,
            is_procedure: node.kind() == CREATE_PROCEDURE,
            or_replace: node.has(OR_REPLACE),
            parameters: self.parameters(node.expect(PARAM_LIST)?)?,
            returns: None,
            returns_set: false,
            language: None,
            body: None,
            options: FunctionOptions::default(),
        };
        if let Some(returns) = node.child(RET_TYPE) {
            self.returns(returns.single()?, &mut function)?;
        }

        for option in node.items(FUNC_OPTION_LIST) {
            match option.kind() {
                LANGUAGE_FUNC_OPTION => set_option(
                    &mut function.language,
                    self.option_value(option.single()?)?.to_lowercase(),
                    option,
                )?,
                AS_FUNC_OPTION if option.has(AS_OBJ_FILE) => {
                    return Err(ParseError::unsupported("a function in a shared library", option.offset()));
                }
                AS_FUNC_OPTION => {
                    set_option(&mut function.body, FunctionBody::Text(string(option.single()?)?), option)?
                }
                _ => self.function_option(option, &mut function.options)?,
            }
        }
        if let Some(body) = node.child(RETURN_STMT).or(node.child(ATOMIC_BODY))
            && function.body.replace(inline_body(body)?).is_some()
        {
            return Err(invalid_definition("duplicate function body specified", body));
        }
        Ok(Ddl::CreateFunction(function))
    }

    fn returns(&mut self, node: Node<'_>, function: &mut CreateFunction) -> Result<()> {
        if node.kind() != RETURN_TABLE_ARG_LIST {
            function.returns_set = node.starts_with(SETOF_KW);
            function.returns = Some(self.parameter_type(node)?);
            return Ok(());
        }
        if function
            .parameters
            .iter()
            .any(|other| matches!(other.mode, ParameterMode::Out | ParameterMode::InOut))
        {
            return Err(ParseError::syntax(
                "OUT and INOUT arguments aren't allowed in TABLE functions",
                node.offset(),
            ));
        }
        function.returns_set = true;
        for column in node.nodes() {
            let [name, ty] = column.exactly()?;
            let (name, ty) = (Some(self.parameter_name(name)?), self.parameter_type(ty)?);
            function.parameters.push(Parameter { mode: ParameterMode::Table, name, ty, default: None });
        }
        Ok(())
    }

    fn function_option(&mut self, node: Node<'_>, options: &mut FunctionOptions) -> Result<()> {
        let kind = node.kind();
        match kind {
            IMMUTABLE | STABLE | VOLATILE => set_option(&mut options.volatility, words(node), node),
            CALLED_ON_NULL_INPUT_FUNC_OPTION => set_option(&mut options.is_strict, false, node),
            STRICT_FUNC_OPTION | RETURNS_NULL_ON_NULL_INPUT_FUNC_OPTION => {
                set_option(&mut options.is_strict, true, node)
            }
            SECURITY_INVOKER_FUNC_OPTION | SECURITY_DEFINER_FUNC_OPTION => {
                set_option(&mut options.is_security_definer, node.has(DEFINER_KW), node)
            }
            LEAKPROOF_FUNC_OPTION | NOT_LEAKPROOF_FUNC_OPTION => {
                set_option(&mut options.is_leakproof, !node.has(NOT_KW), node)
            }
            PARALLEL_FUNC_OPTION => {
                set_option(&mut options.parallel, words(node.required(node.tokens().nth(1))?), node)
            }
            COST_FUNC_OPTION | ROWS_FUNC_OPTION => {
                let number = self.option_value(node.single()?)?.parse().map_err(|_| node.syntax_error())?;
                set_option(
                    if kind == COST_FUNC_OPTION { &mut options.cost } else { &mut options.rows },
                    number,
                    node,
                )
            }
            SET_FUNC_OPTION | RESET_FUNC_OPTION => {
                options.settings.push(self.setting_change(node.child(SET_CONFIG_PARAM).unwrap_or(node))?);
                Ok(())
            }
            _ => Err(ParseError::unsupported(
                format_args!("a function with {}", node.feature()),
                node.offset(),
            )),
        }
    }

    fn parameters(&mut self, list: Node<'_>) -> Result<Vec<Parameter>> {
        list.nodes().map(|parameter| self.parameter(parameter)).collect()
    }

    fn parameter(&mut self, node: Node<'_>) -> Result<Parameter> {
        if node.kind() == AGGREGATE_ORDER_BY {
            return Err(ParseError::unsupported("a user-defined ordered-set aggregate", node.offset()));
        }
        let (mut mode, mut name, mut ty, mut default) = (ParameterMode::In, None, None, None);
        for part in node.nodes() {
            match part.kind() {
                PARAM_IN => {}
                PARAM_OUT => mode = ParameterMode::Out,
                PARAM_IN_OUT => mode = ParameterMode::InOut,
                PARAM_VARIADIC => mode = ParameterMode::Variadic,
                PARAM_NAME => name = Some(self.parameter_name(part)?),
                PARAM_DEFAULT => default = Some(self.inner_expr(part)?),
                _ if part.starts_with(SETOF_KW) => {
                    return Err(invalid_definition("functions cannot accept set arguments", part));
                }
                _ => ty = Some(self.parameter_type(part)?),
            }
        }
        Ok(Parameter { mode, name, ty: node.required(ty)?, default })
    }

    fn parameter_name(&mut self, node: Node<'_>) -> Result<Ident> {
        if self.is_strict() && COLUMN_KEYWORDS.split(' ').any(|word| node.text().eq_ignore_ascii_case(word)) {
            return Err(node.syntax_error());
        }
        self.ident(node)
    }

    fn parameter_type(&mut self, node: Node<'_>) -> Result<ParameterType> {
        match node.kind() {
            PERCENT_TYPE => self.name(node).map(ParameterType::OfColumn),
            _ => self.type_after_setof(node).map(ParameterType::Named),
        }
    }

    pub(super) fn signature(&mut self, node: Node<'_>) -> Result<Signature> {
        let parameters = self.optional(node, PARAM_LIST, Self::parameters)?;
        Ok(Signature { name: self.name(node.first()?)?, parameters })
    }

    /// Lowers the signatures that a statement lists.
    pub(super) fn signatures(&mut self, node: Node<'_>) -> Result<Vec<Signature>> {
        let is_signature =
            |part: &Node<'_>| matches!(part.kind(), FUNCTION_SIG | PROCEDURE_SIG | ROUTINE_SIG | AGGREGATE);
        node.descendants().filter(is_signature).map(|part| self.signature(part)).collect()
    }

    pub(super) fn alter_function(&mut self, node: Node<'_>) -> Result<Ddl> {
        let [function, action] = node.exactly()?;
        let action = match action.kind() {
            OWNER_TO => AlterFunction::SetOwner(self.role(action.single()?)?),
            SET_SCHEMA => AlterFunction::SetSchema(self.inner_ident(action)?),
            FUNC_OPTION_LIST => {
                let mut options = FunctionOptions::default();
                action.nodes().try_for_each(|option| self.function_option(option, &mut options))?;
                AlterFunction::Options(options)
            }
            _ if action.has(RENAME_KW) => AlterFunction::Rename(self.inner_ident(action)?),
            _ => return Err(unsupported_in("ALTER FUNCTION", action)),
        };
        Ok(Ddl::AlterFunction { kind: routine_kind(node), function: self.signature(function)?, action })
    }

    pub(super) fn drop_functions(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (kind, functions) = (routine_kind(node), self.signatures(node)?);
        Ok(Ddl::DropFunctions { kind, functions, if_exists: node.has(IF_EXISTS), cascade: node.has(CASCADE) })
    }

    pub(super) fn create_aggregate(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut attributes = self.attributes(node.expect(ATTRIBUTE_LIST)?)?;
        let parameters = match node.child(PARAM_LIST) {
            Some(list) => self.parameters(list)?,
            None => {
                let base = attributes.extract_if(.., |attribute| attribute.option.name == "basetype").next();
                let ty = base
                    .and_then(|base| base.ty)
                    .ok_or_else(|| invalid_definition("aggregate input type must be specified", node))?;
                let ty = (!ty.name.name().eq_ignore_ascii_case("any")).then_some(ParameterType::Named(ty));
                Vec::from_iter(ty.map(|ty| Parameter {
                    mode: ParameterMode::In,
                    name: None,
                    ty,
                    default: None,
                }))
            }
        };
        let name = self.name(node.expect(AGGREGATE_NAME)?)?;
        Ok(Ddl::CreateAggregate(CreateAggregate {
            name,
            or_replace: node.has(OR_REPLACE),
            parameters,
            attributes,
        }))
    }

    pub(super) fn attributes(&mut self, list: Node<'_>) -> Result<Vec<Attribute>> {
        let attribute = |node: Node<'_>| {
            let name = self.ident(node.first()?)?.name;
            let written = node.child(ATTRIBUTE_VALUE);
            let value =
                written.map(|value| self.option_value(value).unwrap_or_else(|_| value.text().to_owned()));
            let ty = match written.and_then(|value| value.nodes().next()) {
                Some(literal) if literal.kind() == LITERAL => {
                    string(literal).ok().map(|name| TypeName::named(Ident::quoted(name).into()))
                }
                other => other.and_then(|ty| self.type_name(ty).ok()),
            };
            Ok(Attribute { option: NamedOption { name, value }, ty })
        };
        list.nodes().map(attribute).collect()
    }

    pub(super) fn do_block(&mut self, node: Node<'_>) -> Result<Statement> {
        let language =
            self.optional(node, DO_LANGUAGE, |this, clause| this.option_value(clause.single()?))?;
        Ok(Statement::Do { language, body: string(node.expect(LITERAL)?)? })
    }
}
