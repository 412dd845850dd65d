//! `= ANY` and `<> ALL` with a long array: a binary search, once the same array has been tested several times.

use crate::plan::Test;
use std::cell::RefCell;
use std::mem::{Discriminant, discriminant};
use std::sync::{Arc, Weak};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Array, Comparison, Value, compare};

/// A shorter list is searched from its start.
pub const LONG_LIST: usize = 32;

/// Longer arrays are not sorted, because a sort cannot be cancelled and its result outlives the statement.
const ELEMENTS_MAX: usize = 1 << 20;

/// An array that differs from row to row is not worth sorting.
const USES_BEFORE_SORT: u32 = 4;

/// Arrays that a thread remembers.
const ARRAYS_MAX: usize = 8;

thread_local! {
    /// The most recently used first.
    static RECENT: RefCell<Vec<Entry>> = const { RefCell::new(Vec::new()) };
}

struct Entry {
    /// Identifies the array. An array with a weak reference cannot change at its address, and the address is not reused.
    array: Weak<Array>,
    uses: u32,
    order: Option<Order>,
}

/// The positions of an array's elements that are not NULL, in the order of their values.
struct Order {
    positions: Vec<u32>,
    /// Values of different variants, such as `text` and `character`, compare by other rules.
    variant: Discriminant<Value>,
}

impl Order {
    fn of(elements: &[Value]) -> Option<Self> {
        let element = |position: &u32| &elements[*position as usize];
        let mut positions: Vec<u32> =
            (0..elements.len() as u32).filter(|at| !element(at).is_null()).collect();
        let first = element(positions.first()?);
        let variant = discriminant(first);
        if matches!(first, Value::Array(_) | Value::Record(_))
            || positions.iter().any(|position| discriminant(element(position)) != variant)
        {
            return None;
        }
        positions.sort_unstable_by(|left, right| compare(element(left), element(right)));
        Some(Self { positions, variant })
    }
}

/// Whether the test is `= ANY` or `<> ALL`, and the array is worth searching.
pub(crate) fn is_searchable(test: &Test, all: bool, array: &Array) -> bool {
    (LONG_LIST..=ELEMENTS_MAX).contains(&array.elements.len())
        && matches!(
            (test, all),
            (Test::Compare(Comparison::Equal), false) | (Test::Compare(Comparison::NotEqual), true)
        )
}

/// The result of a [searchable](is_searchable) test. None if the caller has to compare each element.
pub(super) fn search(wanted: &Value, array: &Arc<Array>, all: bool) -> Result<Option<Value>> {
    if wanted.is_null() {
        return Ok(Some(Value::Null));
    }
    spend(array.elements.len().ilog2() as usize * (STEP + wanted.text_bytes()))?;
    Ok(RECENT.with_borrow_mut(|recent| {
        let entry = entry_of(recent, array);
        entry.uses = entry.uses.saturating_add(1);
        if entry.uses == USES_BEFORE_SORT {
            entry.order = Order::of(&array.elements);
        }
        let Order { positions, .. } =
            entry.order.as_ref().filter(|order| order.variant == discriminant(wanted))?;
        Some(
            match positions.binary_search_by(|&position| compare(&array.elements[position as usize], wanted))
            {
                Ok(_) => Value::Bool(!all),
                Err(_) if positions.len() < array.elements.len() => Value::Null,
                Err(_) => Value::Bool(all),
            },
        )
    }))
}

fn entry_of<'a>(recent: &'a mut Vec<Entry>, array: &Arc<Array>) -> &'a mut Entry {
    match recent.iter().position(|entry| entry.array.as_ptr() == Arc::as_ptr(array)) {
        Some(position) => recent[..=position].rotate_right(1),
        None => {
            recent.retain(|entry| entry.array.strong_count() > 0);
            recent.truncate(ARRAYS_MAX - 1);
            recent.insert(0, Entry { array: Arc::downgrade(array), uses: 0, order: None });
        }
    }
    &mut recent[0]
}
