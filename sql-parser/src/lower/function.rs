//! `CREATE FUNCTION`, `ALTER FUNCTION` and `DROP FUNCTION`.

use super::name::{string, words};
use super::{Lowering, set_once, unsupported_in};
use crate::ast::{CreateFunction, Ddl, Parameter, Signature};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

const COMMAND: &str = "CREATE FUNCTION";

impl Lowering<'_> {
    pub(super) fn create_function(&mut self, node: Node<'_>) -> Result<Ddl> {
        let options: Vec<Node<'_>> = node.child(FUNC_OPTION_LIST).into_iter().flat_map(Node::nodes).collect();
        let (mut language, mut body, mut volatility, mut is_strict, mut parallel) = Default::default();
        for &option in options.iter().filter(|option| option.kind() == LANGUAGE_FUNC_OPTION) {
            let name = self.option_value(option.single()?)?;
            if !name.eq_ignore_ascii_case("sql") {
                return Err(ParseError::unsupported(
                    format_args!("{COMMAND} … LANGUAGE {name}"),
                    option.offset(),
                ));
            }
            set_once(&mut language, (), option)?;
        }
        if let Some(inline) = node.child(RETURN_STMT).or(node.child(ATOMIC_BODY)) {
            return Err(ParseError::unsupported("a function body that is not a string", inline.offset()));
        }
        for option in options {
            match option.kind() {
                LANGUAGE_FUNC_OPTION | SECURITY_INVOKER_FUNC_OPTION | NOT_LEAKPROOF_FUNC_OPTION => {}
                AS_FUNC_OPTION => set_once(&mut body, string(option.single()?.single()?)?, option)?,
                IMMUTABLE | STABLE | VOLATILE => set_once(&mut volatility, words(option), option)?,
                CALLED_ON_NULL_INPUT_FUNC_OPTION => set_once(&mut is_strict, false, option)?,
                STRICT_FUNC_OPTION | RETURNS_NULL_ON_NULL_INPUT_FUNC_OPTION => {
                    set_once(&mut is_strict, true, option)?
                }
                PARALLEL_FUNC_OPTION => {
                    set_once(&mut parallel, words(option.required(option.tokens().nth(1))?), option)?
                }
                _ => return Err(unsupported_in(COMMAND, option)),
            }
        }

        let parameters = self.parameters(node.required(node.child(PARAM_LIST))?)?;
        let returns = node.required(node.child(RET_TYPE))?;
        if returns.has(TABLE_KW) {
            return Err(unsupported_in(COMMAND, returns));
        }
        node.required(language)?;
        Ok(Ddl::CreateFunction(CreateFunction {
            name: self.name(node.required(node.nodes().find(|part| part.kind() != OR_REPLACE))?)?,
            or_replace: node.has(OR_REPLACE),
            parameters,
            returns: self.parameter_type(returns.single()?)?,
            body: node.required(body)?,
            volatility,
            is_strict: is_strict.unwrap_or(false),
            parallel,
        }))
    }

    fn parameters(&mut self, list: Node<'_>) -> Result<Vec<Parameter>> {
        let mut parameters = Vec::new();
        for parameter in list.nodes() {
            let (mut name, mut ty) = (None, None);
            for part in parameter.nodes() {
                match part.kind() {
                    PARAM_IN => {}
                    PARAM_NAME => name = Some(self.ident(part)?),
                    PARAM_OUT | PARAM_IN_OUT | PARAM_VARIADIC | PARAM_DEFAULT => {
                        return Err(ParseError::unsupported(
                            "an OUT, VARIADIC or optional parameter",
                            part.offset(),
                        ));
                    }
                    _ => ty = Some(self.parameter_type(part)?),
                }
            }
            parameters.push(Parameter { name, ty: parameter.required(ty)? });
        }
        Ok(parameters)
    }

    fn parameter_type(&mut self, node: Node<'_>) -> Result<crate::ast::TypeName> {
        match node.kind() {
            PERCENT_TYPE => Err(ParseError::unsupported("%TYPE", node.offset())),
            _ => self.type_name(node),
        }
    }

    fn signature(&mut self, node: Node<'_>) -> Result<Signature> {
        let parameters = node.child(PARAM_LIST).map(|list| self.parameters(list)).transpose()?;
        Ok(Signature { name: self.name(node.required(node.nodes().next())?)?, parameters })
    }

    pub(super) fn alter_function(&mut self, node: Node<'_>) -> Result<Ddl> {
        let [function, action] = node.exactly()?;
        if action.kind() != OWNER_TO {
            return Err(unsupported_in("ALTER FUNCTION", action));
        }
        Ok(Ddl::SetFunctionOwner { function: self.signature(function)?, owner: self.role(action.single()?)? })
    }

    /// Nothing can depend on a function, so `CASCADE` changes nothing.
    pub(super) fn drop_functions(&mut self, node: Node<'_>) -> Result<Ddl> {
        let functions = node.required(node.child(FUNCTION_SIG_LIST))?.nodes();
        let functions = functions.map(|function| self.signature(function)).collect::<Result<_>>()?;
        Ok(Ddl::DropFunctions { functions, if_exists: node.has(IF_EXISTS) })
    }
}
