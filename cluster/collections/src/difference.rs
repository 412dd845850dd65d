//! Compares two versions of a map.

use crate::map::SharedMap;
use crate::node::Node;
use std::cmp::Ordering;
use std::sync::Arc;

/// A part of a tree that is still to be compared.
enum Pending<'a, K, V> {
    /// A subtree and its height.
    Node(&'a Arc<Node<K, V>>, usize),
    Entry(&'a K, &'a V),
}

/// The rest of a tree, with the lowest keys last.
struct Stack<'a, K, V>(Vec<Pending<'a, K, V>>);

impl<'a, K, V> Stack<'a, K, V> {
    fn of(map: &'a SharedMap<K, V>) -> Self {
        Self(map.root.iter().map(|root| Pending::Node(root, map.height)).collect())
    }

    fn node(&self) -> Option<(&'a Arc<Node<K, V>>, usize)> {
        if let Pending::Node(node, height) = *self.0.last()? { Some((node, height)) } else { None }
    }

    fn entry(&self) -> Option<(&'a K, &'a V)> {
        if let Pending::Entry(key, value) = *self.0.last()? { Some((key, value)) } else { None }
    }

    /// Replaces the next subtree by its children or entries.
    fn expand(&mut self) {
        let Some((node, height)) = self.node() else { return };
        self.0.pop();
        match &**node {
            Node::Leaf(entries) => {
                self.0.extend(entries.iter().rev().map(|(key, value)| Pending::Entry(key, value)))
            }
            Node::Branch(children) => {
                self.0.extend(children.iter().rev().map(|(_, child)| Pending::Node(child, height - 1)));
            }
        }
    }
}

impl<K: Ord, V> SharedMap<K, V> {
    /// Whether one map is an unchanged copy of the other. It takes constant time.
    pub fn is_same_version(&self, other: &Self) -> bool {
        self.root.as_ref().map(Arc::as_ptr) == other.root.as_ref().map(Arc::as_ptr)
    }

    /// The keys, in order, that only one of two maps has, or whose values differ. Shared nodes are skipped, so the cost follows the number of
    /// changes if both maps descend from one.
    pub fn changed_keys<'a>(&'a self, other: &'a Self, is_same: impl Fn(&V, &V) -> bool) -> Vec<&'a K> {
        let (mut left, mut right, mut changed) = (Stack::of(self), Stack::of(other), Vec::new());
        loop {
            let order = match (left.node(), right.node()) {
                (Some((one, _)), Some((other, _))) if Arc::ptr_eq(one, other) => Ordering::Equal,
                (None, None) => match (left.entry(), right.entry()) {
                    (None, None) => return changed,
                    (Some((key, value)), Some((other_key, other_value))) if key == other_key => {
                        changed.extend((!is_same(value, other_value)).then_some(key));
                        Ordering::Equal
                    }
                    (Some((key, _)), other) if other.is_none_or(|(other_key, _)| key < other_key) => {
                        changed.push(key);
                        Ordering::Less
                    }
                    (_, other) => {
                        changed.extend(other.map(|(key, _)| key));
                        Ordering::Greater
                    }
                },
                (one, other) => {
                    let height = |node: Option<(&Arc<Node<K, V>>, usize)>| node.map(|(_, height)| height);
                    if height(one) >= height(other) {
                        left.expand()
                    } else {
                        right.expand()
                    }
                    continue;
                }
            };
            if order.is_le() {
                left.0.pop();
            }
            if order.is_ge() {
                right.0.pop();
            }
        }
    }
}
