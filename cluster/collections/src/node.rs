//! The nodes of a copy-on-write B+ tree.
//!
//! **Caveat:** a node is removed when it is empty, and never merged. A tree that has shrunk may therefore be sparse.

use std::borrow::Borrow;
use std::slice;
use std::sync::Arc;

/// A node with more entries or children is split.
const WIDTH_MAX: usize = 32;

/// A subtree, and a lower bound of its keys. The bound of a branch's first child is ignored.
pub(crate) type Child<K, V> = (K, Arc<Node<K, V>>);

/// Never empty.
#[derive(Clone)]
pub(crate) enum Node<K, V> {
    Leaf(Vec<(K, V)>),
    Branch(Vec<Child<K, V>>),
}

/// The position of the last child whose bound satisfies a predicate, or else of the first child.
fn child_at<K, V>(children: &[Child<K, V>], is_before: impl Fn(&K) -> bool) -> usize {
    children[1..].partition_point(|(bound, _)| is_before(bound))
}

fn upper_half<T>(items: &mut Vec<T>) -> Option<Vec<T>> {
    (items.len() > WIDTH_MAX).then(|| items.split_off(items.len() / 2))
}

impl<K, V> Node<K, V> {
    pub(crate) fn last_where(&self, is_before: &impl Fn(&K) -> bool) -> Option<&(K, V)> {
        match self {
            Self::Leaf(entries) => entries[..entries.partition_point(|(key, _)| is_before(key))].last(),
            Self::Branch(children) => {
                let candidates = &children[..=child_at(children, is_before)];
                candidates.iter().rev().find_map(|(_, child)| child.last_where(is_before))
            }
        }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match self {
            Self::Leaf(entries) => entries
                .binary_search_by(|(known, _)| Q::cmp(known.borrow(), key))
                .ok()
                .map(|at| &entries[at].1),
            Self::Branch(children) => {
                children[child_at(children, |bound| Q::cmp(bound.borrow(), key).is_le())].1.get(key)
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Leaf(entries) => entries.is_empty(),
            Self::Branch(children) => children.is_empty(),
        }
    }
}

impl<K: Ord + Clone, V: Clone> Node<K, V> {
    /// Returns the replaced value, and the node's new right sibling if it was split.
    pub(crate) fn insert(&mut self, key: K, value: V) -> (Option<V>, Option<Child<K, V>>) {
        match self {
            Self::Leaf(entries) => match entries.binary_search_by(|(known, _)| known.cmp(&key)) {
                Ok(at) => (Some(std::mem::replace(&mut entries[at].1, value)), None),
                Err(at) => {
                    entries.insert(at, (key, value));
                    (None, upper_half(entries).map(|half| (half[0].0.clone(), Arc::new(Self::Leaf(half)))))
                }
            },
            Self::Branch(children) => {
                let at = child_at(children, |bound| *bound <= key);
                let (replaced, sibling) = Arc::make_mut(&mut children[at].1).insert(key, value);
                if let Some(sibling) = sibling {
                    children.insert(at + 1, sibling);
                }
                (replaced, upper_half(children).map(|half| (half[0].0.clone(), Arc::new(Self::Branch(half)))))
            }
        }
    }

    /// The caller removes this node if it becomes empty.
    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        match self {
            Self::Leaf(entries) => {
                let at = entries.binary_search_by(|(known, _)| Q::cmp(known.borrow(), key)).ok()?;
                Some(entries.remove(at).1)
            }
            Self::Branch(children) => {
                let at = child_at(children, |bound| Q::cmp(bound.borrow(), key).is_le());
                let removed = Arc::make_mut(&mut children[at].1).remove(key);
                if children[at].1.is_empty() {
                    children.remove(at);
                }
                removed
            }
        }
    }
}

/// The entries of a [`SharedMap`](crate::SharedMap), in the order of their keys.
pub struct Iter<'a, K, V> {
    /// The remaining children of each branch above the current leaf.
    branches: Vec<slice::Iter<'a, Child<K, V>>>,
    leaf: slice::Iter<'a, (K, V)>,
}

impl<'a, K, V> Iter<'a, K, V> {
    pub(crate) fn new(root: Option<&'a Node<K, V>>, is_before: impl Fn(&K) -> bool) -> Self {
        let mut iter = Self { branches: Vec::new(), leaf: slice::Iter::default() };
        if let Some(root) = root {
            iter.descend(root, is_before);
        }
        iter
    }

    fn descend(&mut self, mut node: &'a Node<K, V>, is_before: impl Fn(&K) -> bool) {
        loop {
            match node {
                Node::Branch(children) => {
                    let at = child_at(children, &is_before);
                    self.branches.push(children[at + 1..].iter());
                    node = &children[at].1;
                }
                Node::Leaf(entries) => {
                    self.leaf = entries[entries.partition_point(|(key, _)| is_before(key))..].iter();
                    return;
                }
            }
        }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.leaf.next() {
                return Some((key, value));
            }
            match self.branches.last_mut()?.next() {
                Some((_, child)) => self.descend(child, |_| false),
                None => drop(self.branches.pop()),
            }
        }
    }
}
