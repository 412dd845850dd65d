//! Evaluates the accessors, filters and methods of a JSON path.

use super::datetime::DateTime;
use super::evaluator::{Evaluator, Flow, Item, Operand, Sink, fail, state};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::value::jsonpath::{LAST_LEVEL, Method, Node, Step};
use trandb_sql_types::value::{Decimal, Json};

/// Visits the values from level `first` to `last`, each before its children. `{last}` alone selects the scalars.
fn descend(item: Item<'_>, level: u32, (first, last): (u32, u32), sink: Sink<'_>) -> Flow {
    spend(STEP)?;
    if level >= first
        || (first, last) == (LAST_LEVEL, LAST_LEVEL)
            && level > 0
            && matches!(item, Item::Json(json) if json.is_scalar())
    {
        sink(item)?;
    }
    let visit = |child: &Json| descend(Item::Json(child), level + 1, (first, last), sink);
    match item {
        Item::Json(Json::Array(elements)) if level < last => elements.iter().try_for_each(visit),
        Item::Json(Json::Object(members)) if level < last => {
            members.iter().map(|(_, value)| value).try_for_each(visit)
        }
        _ => Ok(()),
    }
}

/// The result of a numeric method. None if it does not accept the item.
fn calculate(method: Method, item: Item<'_>) -> Option<Decimal> {
    let Item::Json(json) = item else { return None };
    match (method, json) {
        (Method::Abs, Json::Number(number)) => Some(number.abs()),
        (Method::Floor, Json::Number(number)) => Some(number.floor()),
        (Method::Ceiling, Json::Number(number)) => Some(number.ceil()),
        (Method::Double, Json::Number(number)) => number.to_f64().is_finite().then(|| number.clone()),
        (Method::Double, Json::Text(text)) => Decimal::from_f64(
            text.trim().parse().ok().filter(|number: &f64| number.is_finite())?,
            f64::DIGITS as usize,
        ),
        _ => None,
    }
}

impl Evaluator<'_> {
    /// Applies steps to an item.
    pub(super) fn follow(self, steps: &[Step], item: Item<'_>, sink: Sink<'_>) -> Flow {
        spend(STEP)?;
        let [step, rest @ ..] = steps else { return sink(item) };
        let after = Self {
            reports_mismatches: self.reports_mismatches && !matches!(step, Step::Descendants(..)),
            ..self
        };
        let next: Sink<'_> = &mut |item| after.follow(rest, item, sink);
        match step {
            Step::Descendants(first, last) => descend(item, 0, (*first, *last), next),
            Step::Elements(ranges) => self.elements(ranges, item, next),
            Step::AnyElement => {
                (0..self.length(item)?.unwrap_or(0)).try_for_each(|at| next(element(item, at)))
            }
            Step::Member(key) => self.unwrapped(item, &mut |item| match item {
                Item::Json(json) if let Some(value) = json.member(key) => next(Item::Json(value)),
                _ => self.mismatch(
                    state::MEMBER_NOT_FOUND,
                    format_args!("JSON item does not contain key \"{key}\""),
                ),
            }),
            Step::AnyMember => self.unwrapped(item, &mut |item| match item {
                Item::Json(Json::Object(_)) => descend(item, 0, (1, 1), next),
                _ => self.mismatch(
                    state::OBJECT_NOT_FOUND,
                    "jsonpath wildcard member accessor can only be applied to an object",
                ),
            }),
            Step::Filter(filter) => self.unwrapped(item, &mut |current| {
                if (Evaluator { current, ..self }).test(filter)? == Some(true) {
                    next(current)
                } else {
                    Ok(())
                }
            }),
            Step::Datetime(template) => self.unwrapped(item, &mut |item| match item {
                Item::Json(Json::Text(text)) => next(Item::Time(DateTime::parse(text, template.as_deref())?)),
                _ => fail(
                    state::INVALID_DATETIME_ARGUMENT,
                    "jsonpath item method .datetime() can only be applied to a string",
                ),
            }),
            Step::Method(method) => self.method(*method, item, next),
        }
    }

    fn mismatch(self, state: &'static str, message: impl ToString) -> Flow {
        if self.reports_mismatches { fail(state, message.to_string()) } else { Ok(()) }
    }

    /// The length of an array. In lax mode, any other item counts as an array of itself.
    fn length(self, item: Item<'_>) -> Flow<Option<i64>> {
        match item {
            Item::Json(Json::Array(elements)) => Ok(Some(elements.len() as i64)),
            _ if !self.is_strict => Ok(Some(1)),
            _ => self
                .mismatch(state::ARRAY_NOT_FOUND, "jsonpath array accessor can only be applied to an array")
                .map(|()| None),
        }
    }

    fn subscript(self, node: &Node) -> Flow<i64> {
        let [Operand::Scalar(Json::Number(number))] = &self.operands(node, false)?[..] else {
            return fail(state::INVALID_SUBSCRIPT, "jsonpath array subscript is not a single numeric value");
        };
        match number.truncate(0).to_i64().filter(|number| i32::try_from(*number).is_ok()) {
            Some(number) => Ok(number),
            None => fail(state::INVALID_SUBSCRIPT, "jsonpath array subscript is out of integer range"),
        }
    }

    fn elements(self, ranges: &[(Node, Option<Node>)], item: Item<'_>, sink: Sink<'_>) -> Flow {
        let Some(length) = self.length(item)? else { return Ok(()) };
        let inner = Self { last: length - 1, ..self };
        for (first, last) in ranges {
            let first = inner.subscript(first)?;
            let last = last.as_ref().map_or(Ok(first), |last| inner.subscript(last))?;
            if first < 0 || first > last || last >= length {
                self.mismatch(state::INVALID_SUBSCRIPT, "jsonpath array subscript is out of bounds")?;
            }
            (first.max(0)..length.min(last + 1)).try_for_each(|at| sink(element(item, at)))?;
        }
        Ok(())
    }

    fn method(self, method: Method, item: Item<'_>, sink: Sink<'_>) -> Flow {
        match (method, item) {
            (Method::Type, Item::Json(json)) => sink(Item::Json(&Json::Text(json.kind().into()))),
            (Method::Type, Item::Time(time)) => sink(Item::Json(&Json::Text(time.type_name().into()))),
            (Method::Size, _) => {
                self.length(item)?.map_or(Ok(()), |length| sink(Item::Json(&Json::Number(length.into()))))
            }
            (Method::KeyValue, _) => self.unwrapped(item, &mut |item| self.key_values(item, sink)),
            _ => self.unwrapped(item, &mut |item| match calculate(method, item) {
                Some(number) => sink(Item::Json(&Json::Number(number))),
                None => fail(
                    state::NON_NUMERIC_ITEM,
                    format!("jsonpath item method .{}() needs a numeric value", method.name()),
                ),
            }),
        }
    }

    fn key_values(self, item: Item<'_>, sink: Sink<'_>) -> Flow {
        let Item::Json(object @ Json::Object(members)) = item else {
            return fail(
                state::OBJECT_NOT_FOUND,
                "jsonpath item method .keyvalue() can only be applied to an object",
            );
        };
        let unused = self.object_ids.borrow().len() as i64;
        let id = *self.object_ids.borrow_mut().entry(std::ptr::from_ref(object).addr()).or_insert(unused);
        for (key, value) in members {
            let pair = [
                ("id", Json::Number(id.into())),
                ("key", Json::Text(key.clone())),
                ("value", Item::Json(value).to_json()?),
            ];
            sink(Item::Json(&Json::object(pair.map(|(name, value)| (name.to_owned(), value)).into())))?;
        }
        Ok(())
    }
}

fn element(item: Item<'_>, at: i64) -> Item<'_> {
    match item {
        Item::Json(json) => json.element(at).map_or(item, Item::Json),
        Item::Time(_) => item,
    }
}
