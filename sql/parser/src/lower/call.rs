//! Calls, sort keys and windows.

use super::expr::is_keyword_function;
use super::json::constructor_name;
use super::name::implied;
use super::operator::operator_name;
use super::{Lowering, set_once};
use crate::ast::{
    Call, CallSyntax, Expr, Frame, FrameBound, FrameExclusion, FrameUnit, Literal, Over, QualifiedName,
    SortBy, Span, WindowSpec,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn call_expr(&mut self, node: Node<'_>) -> Result<Expr> {
        match node.child(EXISTS_FN) {
            Some(exists) => Ok(Expr::Exists(self.query(exists.single()?)?)),
            None if let Some(name) = constructor_name(node.first()?) => self.json_constructor(name, node),
            None => Ok(Expr::Call(self.call(node)?)),
        }
    }

    pub(super) fn call(&mut self, node: Node<'_>) -> Result<Box<Call>> {
        let mut parts = node.nodes();
        let first = node.required(parts.next())?;
        if !node.has(ARG_LIST) {
            return self.special_call(node.single()?).map(Box::new);
        }
        let name = self.function_name(first)?;
        let mut call = Box::new(Call::new(name, CallSyntax::Plain, Vec::new()));
        for part in parts {
            self.call_clause(part, &mut call)?;
        }
        let takes_precision = [CURRENT_TIME_KW, CURRENT_TIMESTAMP_KW, LOCALTIME_KW, LOCALTIMESTAMP_KW]
            .into_iter()
            .any(|keyword| first.starts_with(keyword));
        if self.is_strict()
            && is_keyword_function(first)
            && !first.starts_with(CURRENT_SCHEMA_KW)
            && !(takes_precision && matches!(call.args[..], [Expr::Literal(Literal::Number(_), _)]))
        {
            return Err(first.syntax_error_after());
        }
        // PostgreSQL reads the precision of a type there.
        if self.is_strict()
            && first.kind() == NAME_REF
            && first.starts_with(TIMESTAMP_KW)
            && call.args.len() == 1
        {
            return Err(first.syntax_error_after());
        }
        if first.starts_with(NORMALIZE_KW)
            && let [_, form] = &mut call.args[..]
            && let Some(name @ ("nfc" | "nfd" | "nfkc" | "nfkd")) = form.as_name()
        {
            *form = Expr::Literal(Literal::String(name.to_uppercase()), Span::default());
        }
        Ok(call)
    }

    pub(super) fn call_clause(&mut self, part: Node<'_>, call: &mut Call) -> Result<()> {
        match part.kind() {
            ARG_LIST => self.arguments(part, call)?,
            WITHIN_CLAUSE => call.within_group = self.order_by(part.single()?)?,
            FILTER_CLAUSE => call.filter = Some(self.inner_expr(part)?),
            OVER_CLAUSE => {
                let window = part.single()?;
                call.over = Some(match window.kind() {
                    WINDOW_REF => Over::Named(self.ident(window)?),
                    _ => Over::Spec(Box::new(self.window(window.child(WINDOW_SPEC))?)),
                });
            }
            _ => return Err(part.unsupported()),
        }
        Ok(())
    }

    pub(super) fn function_name(&mut self, node: Node<'_>) -> Result<QualifiedName> {
        match node.kind() {
            NAME_REF | PROCEDURE_NAME_REF => self.name(node),
            FIELD_EXPR if let Expr::Column(name) = self.primary(node)? => Ok(name),
            _ => Err(node.syntax_error_after()),
        }
    }

    fn arguments(&mut self, list: Node<'_>, call: &mut Call) -> Result<()> {
        for arg in list.children() {
            match arg.kind() {
                STAR => call.is_star = true,
                ALL => {}
                DISTINCT => call.is_distinct = true,
                ARG if call.order_by.is_empty() && !call.is_variadic => {
                    arg.children().try_for_each(|part| self.argument(part, call))?
                }
                // The grammar may end a sort list at a comma.
                ARG => return Err(arg.syntax_error()),
                _ => return Err(arg.unsupported()),
            }
        }
        Ok(())
    }

    fn argument(&mut self, part: Node<'_>, call: &mut Call) -> Result<()> {
        match part.kind() {
            ORDER_BY_CLAUSE => call.order_by = self.order_by(part)?,
            NAMED_ARG => {
                let [name, value] = part.exactly()?;
                call.arg_names.push(self.ident(name)?);
                call.args.push(self.expr(value)?);
            }
            VARIADIC_KW => call.is_variadic = true,
            _ if !call.arg_names.is_empty() => {
                return Err(ParseError::syntax(
                    "positional argument cannot follow named argument",
                    part.offset(),
                ));
            }
            _ => call.args.push(self.expr(part)?),
        }
        Ok(())
    }

    /// Lowers a function that has keywords between its arguments.
    fn special_call(&mut self, node: Node<'_>) -> Result<Call> {
        let (name, syntax, args) = match node.kind() {
            EXTRACT_FN => {
                let [field, source] = node.exactly()?;
                let field =
                    Expr::Literal(Literal::String(self.option_value(field)?.to_lowercase()), Span::default());
                ("extract", CallSyntax::Extract, vec![field, self.expr(source)?])
            }
            JSON_OBJECT_FN if node.nodes().all(|arg| !format!("{:?}", arg.kind()).starts_with("JSON_")) => {
                ("json_object", CallSyntax::Plain, self.exprs(node)?)
            }
            JSON_FN if node.nodes().count() == 1 => ("json", CallSyntax::Plain, self.exprs(node)?),
            COLLATION_FOR_FN => ("pg_collation_for", CallSyntax::Plain, self.exprs(node)?),
            POSITION_FN => ("position", CallSyntax::Position, self.exprs(node)?),
            OVERLAY_FN => {
                let list = node.single()?;
                let syntax =
                    if list.kind() == OVERLAY_PLACING { CallSyntax::Overlay } else { CallSyntax::Plain };
                ("overlay", syntax, self.exprs(list)?)
            }
            SUBSTRING_FN => {
                let list = node.single()?;
                let mut args = self.exprs(list)?;
                match list.kind() {
                    SUBSTRING_FOR_FROM if args.len() == 3 => args.swap(1, 2),
                    SUBSTRING_FOR_FROM => {
                        args.insert(1, Expr::Literal(Literal::Number("1".to_owned()), Span::default()))
                    }
                    _ => {}
                }
                let has_keywords = matches!(list.kind(), SUBSTRING_FOR_FROM | SUBSTRING_FROM_FOR);
                ("substring", if has_keywords { CallSyntax::Substring } else { CallSyntax::Plain }, args)
            }
            TRIM_FN => {
                let list = node.required(node.nodes().last())?;
                let mut args = self.exprs(list)?;
                if list.kind() == TRIM_EXPR_FROM {
                    args.rotate_left(1);
                }
                let name = if node.has(TRIM_LEADING) {
                    "ltrim"
                } else if node.has(TRIM_TRAILING) {
                    "rtrim"
                } else {
                    "btrim"
                };
                // The stored form has no `LEADING` or `TRAILING` without characters: those are plain calls.
                let has_syntax = args.len() == 2 || args.len() == 1 && name == "btrim";
                (name, if has_syntax { CallSyntax::Trim } else { CallSyntax::Plain }, args)
            }
            ANY_FN | SOME_FN | ALL_FN => return Err(node.syntax_error()),
            _ => return Err(node.required(node.tokens().next())?.unsupported()),
        };
        // The name of a plain call may be replaced in the text.
        let keyword = node.tokens().next().filter(|first| first.text().eq_ignore_ascii_case(name));
        Ok(Call::new(
            implied(name, keyword.map_or(Span { end: node.span().start, ..node.span() }, Node::span)),
            syntax,
            args,
        ))
    }

    pub(super) fn order_by(&mut self, clause: Node<'_>) -> Result<Vec<SortBy>> {
        clause.single()?.nodes().map(|key| self.sort_by(key)).collect()
    }

    /// Lowers an expression with its direction. The caller reads an operator class.
    pub(super) fn sort_by(&mut self, node: Node<'_>) -> Result<SortBy> {
        let mut parts = node.nodes();
        let mut key =
            SortBy { expr: self.expr(node.required(parts.next())?)?, descending: false, nulls_first: None };
        for part in parts {
            match part.kind() {
                SORT_ASC | OP_CLASS_REF | ATTRIBUTE_LIST => {}
                SORT_DESC => key.descending = true,
                SORT_USING => match operator_name(part.single()?)?.as_str() {
                    direction @ ("<" | ">") => key.descending = direction == ">",
                    other => {
                        return Err(ParseError::unsupported(
                            format_args!("ORDER BY USING {other}"),
                            part.offset(),
                        ));
                    }
                },
                NULLS_FIRST | NULLS_LAST => key.nulls_first = Some(part.kind() == NULLS_FIRST),
                _ => return Err(part.unsupported()),
            }
        }
        Ok(key)
    }

    pub(super) fn window(&mut self, spec: Option<Node<'_>>) -> Result<WindowSpec> {
        let mut window = WindowSpec::default();
        for part in spec.into_iter().flat_map(Node::children) {
            match part.kind() {
                WINDOW_REF => window.base = Some(self.ident(part)?),
                PARTITION_BY_CLAUSE => window.partition_by = self.exprs(part)?,
                ORDER_BY_CLAUSE => window.order_by = self.order_by(part)?,
                FRAME_CLAUSE => set_once(&mut window.frame, self.frame(part)?, part)?,
                _ => return Err(part.unsupported()),
            }
        }
        Ok(window)
    }

    fn frame(&mut self, node: Node<'_>) -> Result<Frame> {
        let mut frame = Frame {
            unit: FrameUnit::Range,
            start: FrameBound::CurrentRow,
            end: FrameBound::CurrentRow,
            exclusion: FrameExclusion::NoOthers,
        };
        for part in node.children() {
            match part.kind() {
                FRAME_RANGE => {}
                FRAME_ROWS => frame.unit = FrameUnit::Rows,
                FRAME_GROUPS => frame.unit = FrameUnit::Groups,
                FRAME_EXCLUDE => {
                    frame.exclusion = match part.single()?.kind() {
                        CURRENT_ROW => FrameExclusion::CurrentRow,
                        GROUP => FrameExclusion::Group,
                        TIES => FrameExclusion::Ties,
                        _ => FrameExclusion::NoOthers,
                    }
                }
                FRAME_BETWEEN => {
                    let [start, end] = part.exactly()?;
                    (frame.start, frame.end) = (self.frame_bound(start)?, self.frame_bound(end)?);
                }
                _ => frame.start = self.frame_bound(part)?,
            }
        }
        let message = match (&frame.start, &frame.end) {
            (FrameBound::UnboundedFollowing, _) => "frame start cannot be UNBOUNDED FOLLOWING",
            (_, FrameBound::UnboundedPreceding) => "frame end cannot be UNBOUNDED PRECEDING",
            _ if !self.is_strict() => return Ok(frame),
            (FrameBound::CurrentRow | FrameBound::Following(_), FrameBound::Preceding(_))
            | (FrameBound::Following(_), FrameBound::CurrentRow) => "frame cannot end before it starts",
            _ => return Ok(frame),
        };
        Err(ParseError::new("42P20", message, node.offset()))
    }

    fn frame_bound(&mut self, node: Node<'_>) -> Result<FrameBound> {
        Ok(match node.kind() {
            UNBOUNDED_PRECEDING => FrameBound::UnboundedPreceding,
            EXPR_PRECEDING => FrameBound::Preceding(self.inner_expr(node)?),
            CURRENT_ROW => FrameBound::CurrentRow,
            EXPR_FOLLOWING => FrameBound::Following(self.inner_expr(node)?),
            UNBOUNDED_FOLLOWING => FrameBound::UnboundedFollowing,
            _ => return Err(node.unsupported()),
        })
    }
}
