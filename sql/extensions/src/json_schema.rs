//! The functions of `pg_jsonschema`.
//!
//! The validator cannot be interrupted, and references can make its work exponential. So [`Work`] first walks every subschema that could
//! apply to the document, which can be cancelled and is limited. References must be JSON pointers into the schema; nothing is fetched.

use jsonschema::{PatternOptions, Validator};
use serde_json::Value as Document;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use trandb_sql_expr::functions::json::{TEXTS, json};
use trandb_sql_expr::functions::{Environment, Function, f, invalid, text_at};
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::data_types::Type::{Bool, Json as Plain, Jsonb};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Json, Value};

/// The size of a schema, the number of its patterns, and the compiled size of each. Beyond them: `54000` or `22023`.
const SCHEMA_BYTES_MAX: usize = 256 << 10;
const PATTERNS_MAX: usize = 256;
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// The keywords that one validation may apply, and how deep subschemas may nest through references. Beyond them: `54001`.
const STEPS_MAX: usize = 2_000_000;
const DEPTH_MAX: usize = 1000;

/// The messages that `jsonschema_validation_errors` returns.
const ERRORS_MAX: usize = 100;

/// The compiled schemas that a thread keeps.
const CACHED_MAX: usize = 8;

struct Schema {
    text: String,
    document: Document,
    validator: Validator,
}

thread_local! {
    static CACHE: RefCell<VecDeque<Rc<Schema>>> = const { RefCell::new(VecDeque::new()) };
}

fn convert(json: &Json) -> Result<Document> {
    reserve(size_of::<Document>())?;
    Ok(match json {
        Json::Null => Document::Null,
        Json::Bool(value) => (*value).into(),
        Json::Text(text) => text.as_str().into(),
        Json::Number(number) => Document::Number(number.to_string().parse().map_err(|_| {
            SqlError::new(
                state::NUMERIC_VALUE_OUT_OF_RANGE,
                "a number is out of range for JSON Schema validation",
            )
        })?),
        Json::Array(elements) => Document::Array(elements.iter().map(convert).collect::<Result<_>>()?),
        Json::Object(members) => Document::Object(
            members.iter().map(|(key, value)| Ok((key.clone(), convert(value)?))).collect::<Result<_>>()?,
        ),
    })
}

/// The elements of an array, or the values of an object.
fn children(document: &Document) -> impl Iterator<Item = &Document> {
    document
        .as_array()
        .into_iter()
        .flatten()
        .chain(document.as_object().into_iter().flat_map(|members| members.values()))
}

fn referenced<'a>(root: &'a Document, reference: &str) -> Result<&'a Document> {
    let pointer = reference.strip_prefix('#').filter(|pointer| !pointer.contains('%'));
    pointer.and_then(|pointer| root.pointer(pointer)).ok_or_else(|| {
        SqlError::unsupported(format!(
            "the reference \"{reference}\", which is not a JSON pointer to a part of the schema,"
        ))
    })
}

/// Refuses the references that [`Work`] cannot follow, and returns the number of patterns.
fn inspect(root: &Document, part: &Document) -> Result<usize> {
    let text = |keyword: &str| part.get(keyword).and_then(Document::as_str);
    let has_own_base =
        !std::ptr::eq(root, part) && text("$id").or(text("id")).is_some_and(|id| !id.starts_with('#'));
    if text("$dynamicRef").or(text("$recursiveRef")).is_some()
        || has_own_base && part.to_string().contains("\"$ref\"")
    {
        return Err(SqlError::unsupported("a dynamic JSON Schema reference, or one below a nested $id,"));
    }
    text("$ref").map(|reference| referenced(root, reference)).transpose()?;
    let own = usize::from(text("pattern").is_some()) + children(&part["patternProperties"]).count();
    children(part).try_fold(own, |sum, child| Ok(sum + inspect(root, child)?))
}

fn compiled(text: &str) -> Result<Rc<Schema>> {
    if let Some(schema) = CACHE.with_borrow(|cache| cache.iter().find(|schema| schema.text == text).cloned())
    {
        return Ok(schema);
    }
    let document = convert(&Json::parse(text)?)?;
    if text.len() > SCHEMA_BYTES_MAX || inspect(&document, &document)? > PATTERNS_MAX {
        let message =
            format!("a JSON Schema has at most {SCHEMA_BYTES_MAX} bytes and {PATTERNS_MAX} patterns");
        return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Work { root: &document, steps: 0 }.walk_each(&document)?;

    let options = jsonschema::options()
        .offline()
        .with_pattern_options(PatternOptions::regex().size_limit(PATTERN_BYTES_MAX));
    let validator =
        options.build(&document).map_err(|error| invalid(format!("invalid JSON Schema: {error}")))?;
    let schema = Rc::new(Schema { text: text.to_owned(), document, validator });
    CACHE.with_borrow_mut(|cache| {
        cache.truncate(CACHED_MAX - 1);
        cache.push_front(schema.clone());
    });
    Ok(schema)
}

/// Counts the steps that a validation takes if no keyword ends it early.
struct Work<'a> {
    root: &'a Document,
    steps: usize,
}

impl Work<'_> {
    /// Covers the compilation, which may expand references too.
    fn walk_each(&mut self, part: &Document) -> Result<()> {
        self.walk(part, &Document::Null, 0)?;
        children(part).try_for_each(|child| self.walk_each(child))
    }

    fn count(&mut self, steps: usize, depth: usize) -> Result<()> {
        self.steps += steps;
        if self.steps > STEPS_MAX || depth > DEPTH_MAX {
            return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, "JSON Schema validation is too complex"));
        }
        spend(steps * STEP)
    }

    fn walk(&mut self, schema: &Document, instance: &Document, depth: usize) -> Result<()> {
        self.count(1 + instance.as_str().map_or(0, str::len) / 64, depth)?;
        let Document::Object(keywords) = schema else {
            return children(schema).try_for_each(|part| self.walk(part, instance, depth + 1));
        };
        // These keywords evaluate their siblings again.
        let passes = if keywords.keys().any(|keyword| keyword.starts_with("unevaluated")) { 3 } else { 1 };
        std::iter::repeat_n(keywords, passes)
            .flatten()
            .try_for_each(|(keyword, value)| self.keyword(keyword, value, instance, depth + 1))
    }

    fn keyword(&mut self, keyword: &str, value: &Document, instance: &Document, depth: usize) -> Result<()> {
        self.count(1 + children(value).size_hint().0 / 16, depth)?;
        match (keyword, value) {
            ("$ref", Document::String(reference)) => {
                self.walk(referenced(self.root, reference)?, instance, depth)
            }
            ("allOf" | "anyOf" | "oneOf" | "not" | "if" | "then" | "else", _) => {
                self.walk(value, instance, depth)
            }
            ("dependentSchemas" | "dependencies", _) => {
                children(value).try_for_each(|part| self.walk(part, instance, depth))
            }
            ("properties", Document::Object(named)) => named.iter().try_for_each(|(name, part)| {
                instance.get(name).map_or(Ok(()), |member| self.walk(part, member, depth))
            }),
            ("prefixItems" | "items", Document::Array(parts)) => parts
                .iter()
                .zip(children(instance))
                .try_for_each(|(part, child)| self.walk(part, child, depth)),
            ("patternProperties", _) => children(value)
                .try_for_each(|part| self.keyword("additionalProperties", part, instance, depth)),
            ("items" | "additionalItems" | "unevaluatedItems" | "contains" | "uniqueItems", _)
                if instance.is_array() =>
            {
                children(instance).try_for_each(|child| self.walk(value, child, depth))
            }
            ("additionalProperties" | "unevaluatedProperties" | "propertyNames", _)
                if instance.is_object() =>
            {
                children(instance).try_for_each(|child| self.walk(value, child, depth))
            }
            _ => Ok(()),
        }
    }
}

/// The schema and the instance of a call, if the validation is affordable.
fn prepared(args: &[Value]) -> Result<(Rc<Schema>, Document)> {
    let (schema, instance) = (compiled(text_at(args, 0))?, convert(&*json(args, 1)?)?);
    Work { root: &schema.document, steps: 0 }.walk(&schema.document, &instance, 0)?;
    Ok((schema, instance))
}

fn matches(args: &[Value], _: &Environment) -> Result<Value> {
    prepared(args).map(|(schema, instance)| Value::Bool(schema.validator.is_valid(&instance)))
}

fn errors(args: &[Value], _: &Environment) -> Result<Value> {
    let (schema, instance) = prepared(args)?;
    let messages =
        schema.validator.iter_errors(&instance).take(ERRORS_MAX).map(|error| Ok(error.to_string().into()));
    let messages = trandb_sql_types::value::size::collect(messages)?;
    Ok(Value::Array(Arc::new(Array::of(messages))))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("json_matches_schema", &[Plain, Plain], Bool, matches),
    f("jsonb_matches_schema", &[Plain, Jsonb], Bool, matches),
    f("jsonschema_validation_errors", &[Plain, Plain], TEXTS, errors),
    f("jsonschema_is_valid", &[Plain], Bool, |args, _| match compiled(text_at(args, 0)) {
        Err(error) if error.state() != state::INVALID_PARAMETER_VALUE => Err(error),
        schema => Ok(Value::Bool(schema.is_ok())),
    }),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[allow(clippy::disallowed_methods, reason = "a test's own thread has less stack than a node's")]
    fn check(schema: &str, instance: &str) -> String {
        let args = [Value::text(schema), Value::text(instance)];
        let thread = std::thread::Builder::new().stack_size(trandb_sql_types::STACK_BYTES);
        match thread.spawn(move || matches(&args, &Environment::of_times((0, 0)))).unwrap().join().unwrap() {
            Ok(value) => value.is_true().to_string(),
            Err(error) => error.state().to_owned(),
        }
    }

    #[test]
    fn follows_recursive_references() {
        let tree = r##"{"required": ["name"], "properties": {"name": {"pattern": "^[a-z]+$"}, "children": {"items": {"$ref": "#"}}}}"##;
        assert_eq!(check(tree, r#"{"name": "a", "children": [{"name": "b"}]}"#), "true");
        assert_eq!(check(tree, r#"{"name": "a", "children": [{"name": "B"}]}"#), "false");
        assert_eq!(check(r#"{"type": "colour"}"#, "1"), "22023");
    }

    #[test]
    fn refuses_external_references_and_unbounded_work() {
        assert_eq!(check(r#"{"$ref": "urn:example:other"}"#, "1"), "0A000");
        assert_eq!(check(r##"{"$ref": "#"}"##, "1"), "54001");
        let doubling = r##"{"items": {"allOf": [{"$ref": "#"}, {"$ref": "#"}]}}"##;
        assert_eq!(check(doubling, &("[".repeat(60) + &"]".repeat(60))), "54001");
    }
}
