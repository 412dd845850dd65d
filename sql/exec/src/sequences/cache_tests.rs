use super::*;
use futures_util::FutureExt;

fn sequence(increment: i64, max: i64) -> Sequence {
    let (start, min, max) = if increment > 0 { (1, 1, max) } else { (-1, -max, -1) };
    Sequence { increment, start, min, max, ..Sequence::default() }
}

fn epoch(invalidations: u64, at_ms: u64) -> CatalogEpoch {
    CatalogEpoch { invalidations, at_ms, until_ms: at_ms + 500 }
}

fn wanting(wanted: usize) -> Draw {
    Draw { wanted, ..Draw::default() }
}

/// The caches of two nodes, and their counter.
struct Nodes {
    sequence: Sequence,
    caches: [Cache; 2],
    counter: i64,
    is_strict: bool,
    now_ms: u64,
    /// Allocations that a session waited for, and those in the background.
    waits: usize,
    prefetches: usize,
}

impl Nodes {
    fn new(sequence: Sequence) -> Self {
        let caches = [Cache::new(&sequence), Cache::new(&sequence)];
        Self { sequence, caches, counter: 0, is_strict: false, now_ms: 0, waits: 0, prefetches: 0 }
    }

    /// The number of values before the one that a node returns after a pause.
    fn next(&mut self, node: usize, wanted: usize, pause_ms: u64) -> i64 {
        self.now_ms += pause_ms;
        let (cache, now, increment) =
            (&mut self.caches[node], epoch(0, self.now_ms), self.sequence.increment);
        let mut draw = Draw { is_strict: self.is_strict, ..wanting(wanted) };
        let counter = self.counter;
        let mut allocate = |count: i64| {
            self.counter += count * increment;
            Block { next: self.counter - count * increment, end: self.counter }
        };
        loop {
            match cache.step(&self.sequence, draw, now) {
                Step::ReadCounter => draw.counter = Some(counter),
                Step::Queue(_) => draw.has_queued = true,
                Step::Verify => cache.verify(0, now),
                Step::Wait(prefetch) => {
                    cache.prefetched(&prefetch, prefetch.clone().now_or_never().flatten())
                }
                Step::Allocate(allocation) => {
                    self.waits += 1;
                    return cache.allocated(allocation, allocate(allocation.count)) / increment;
                }
                Step::Take(position) => {
                    if let Some(count) = cache.begin_prefetch(&self.sequence, self.now_ms) {
                        self.prefetches += 1;
                        cache.prefetch = Some(std::future::ready(Some(allocate(count))).boxed().shared());
                    }
                    return position / increment;
                }
            }
        }
    }
}

#[test]
fn light_use_is_consecutive_across_nodes() {
    for (pause_ms, values) in [(1, 16), (5000, 100)] {
        let mut nodes = Nodes::new(sequence(1, i64::MAX));
        for expected in 0..values {
            assert_eq!(nodes.next(expected as usize % 2, 1, pause_ms), expected);
        }
        assert_eq!(nodes.counter, values);
    }
}

#[test]
fn slow_use_is_not_prefetched() {
    let mut nodes = Nodes::new(sequence(1, i64::MAX));
    for expected in 0..200 {
        assert_eq!(nodes.next(0, 1, 3000), expected);
    }
    assert_eq!(nodes.prefetches, 0);
}

#[test]
fn busy_use_waits_only_at_first() {
    for (increment, pause_ms, prefetches_max) in [(1, 0, 12), (-3, 1, 20), (1, 500, 320)] {
        let mut nodes = Nodes::new(sequence(increment, i64::MAX));
        for expected in 0..10_000 {
            assert_eq!(nodes.next(0, 1, pause_ms), expected);
        }
        assert_eq!(nodes.waits, BUSY_AFTER as usize + 1);
        assert!(nodes.prefetches <= prefetches_max, "{} prefetches", nodes.prefetches);
        assert!(nodes.counter / increment <= 10_000 + BLOCK_MAX * 3 / 2);
    }
}

#[test]
fn large_statement_allocates_exactly_its_values_at_once() {
    let mut nodes = Nodes::new(sequence(1, i64::MAX));
    for expected in 0..1000 {
        assert_eq!(nodes.next(0, 1000 - expected as usize, 0), expected);
    }
    assert_eq!((nodes.waits, nodes.counter), (1, 1000));
}

#[test]
fn busy_nodes_use_every_value_of_a_short_sequence() {
    let mut nodes = Nodes::new(sequence(1, 32_767));
    let mut values: Vec<i64> = (0..32_767).map(|turn| nodes.next(turn % 2, 1, 0)).collect();
    values.sort_unstable();
    assert!(values.into_iter().eq(0..32_767));
    assert_eq!(nodes.prefetches, 0);
}

#[test]
fn new_generation_discards_blocks_and_prefetch() {
    let mut nodes = Nodes::new(sequence(1, i64::MAX));
    for _ in 0..30 {
        nodes.next(0, 1, 1);
    }
    let (cache, now) = (&mut nodes.caches[0], epoch(1, 30));
    let prefetch = cache.prefetch.clone().expect("half of the block is used");

    // A renewal from before the invalidation does not count.
    cache.verify(0, epoch(0, 30));
    assert!(matches!(cache.step(&nodes.sequence, wanting(1), now), Step::Verify));

    cache.verify(2, now);
    cache.prefetched(&prefetch, prefetch.clone().now_or_never().flatten());
    assert!(matches!(
        cache.step(&nodes.sequence, wanting(1), now),
        Step::Allocate(Allocation { count: 1, .. })
    ));
}

#[test]
fn concurrent_allocations_never_go_back() {
    let (sequence, now) = (sequence(1, i64::MAX), epoch(0, 0));
    let mut cache = Cache::new(&sequence);
    cache.verify(0, now);
    let [first, second, third] = [(); 3].map(|()| match cache.step(&sequence, wanting(10), now) {
        Step::Allocate(allocation) => allocation,
        _ => panic!("the cache is empty"),
    });

    assert_eq!(cache.allocated(second, Block { next: 10, end: 20 }), 10);
    assert_eq!(cache.allocated(first, Block { next: 0, end: 10 }), 0);
    assert_eq!(cache.allocated(third, Block { next: 20, end: 30 }), 11);
    assert_eq!(cache.blocks, [Block { next: 12, end: 30 }]);
}

#[test]
fn strict_order_holds_whichever_node_draws() {
    for seed in 1..=50_u64 {
        let mut state = seed;
        let mut random = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % below
        };
        let mut nodes =
            Nodes { is_strict: true, ..Nodes::new(sequence(if seed % 2 == 0 { 1 } else { -3 }, i64::MAX)) };
        let (mut node, mut last) = (0, -1);
        for _ in 0..2000 {
            node ^= usize::from(random(seed * 4) == 0);
            let value = nodes.next(node, [1, 1, 1, 50][random(4) as usize], random(3));
            assert!(value > std::mem::replace(&mut last, value), "seed {seed}");
        }
    }
}

#[test]
fn strict_order_on_one_node_has_no_gaps_and_rarely_waits() {
    let mut nodes = Nodes { is_strict: true, ..Nodes::new(sequence(1, i64::MAX)) };
    for expected in 0..10_000 {
        assert_eq!(nodes.next(0, 1, 1), expected);
    }
    assert_eq!(nodes.waits, BUSY_AFTER as usize + 1);
}

#[test]
fn rest_of_a_grant_returns_only_once_and_before_later_values() {
    let mut nodes = Nodes { is_strict: true, ..Nodes::new(sequence(1, i64::MAX)) };
    let grant = |nodes: &mut Nodes, id: u64| {
        let first = nodes.next(0, 20, 0);
        nodes.caches[0].grant(id, first, 20)
    };
    assert_eq!(grant(&mut nodes, 1).block, Block { next: 0, end: 20 });
    let unused = Grant { id: 1, block: Block { next: 5, end: 20 } };
    nodes.caches[0].give_back(unused);
    assert_eq!(grant(&mut nodes, 2).block, Block { next: 5, end: 20 });

    nodes.caches[0].give_back(unused);
    assert_eq!(grant(&mut nodes, 3).block, Block { next: 20, end: 40 });

    assert_eq!(nodes.next(0, 1, 0), 40);
    nodes.caches[0].give_back(Grant { id: 3, block: Block { next: 30, end: 40 } });
    assert_eq!(nodes.next(0, 1, 0), 41);
}
