//! Write, read and space amplification of both compaction strategies, counted under the real planners, merges and reads.
//!
//! The sizes are a 64th of those of a full partition with default settings: 512 MiB of live data, and checkpoints and runs of 8 MiB.
//! No history is kept, nothing is compressed or cached, and compaction finishes before the next checkpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use trandb_cluster::partition::{Manifest, PartitionHeader, Retention};
use trandb_cluster::run::{
    self, Access, Block, Blocks, Candidate, Compaction, Entry, Leveled, Merge, Policy, Run, RunBuilder,
    RunError, RunInfo, RunScan, level_count,
};
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

const RUN_BYTES: u64 = 128 << 10;
const VALUE: [u8; 485] = [7; 485];

/// With its key and header, an entry has 512 bytes.
const ENTRY_BYTES: u64 = 512;
const KEYS: u64 = 64 * RUN_BYTES / ENTRY_BYTES;

/// Reads after each checkpoint.
const READS: u64 = 16;

struct Stored(Vec<Block>, Arc<AtomicU64>);

impl Blocks for Stored {
    fn block(&self, number: u32, access: Access) -> Result<Block, RunError> {
        self.1.fetch_add(u64::from(access == Access::Request), Ordering::Relaxed);
        Ok(self.0[number as usize].clone())
    }
}

fn key(number: u64) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes())
}

fn random(number: u64) -> u64 {
    xxh3_64(&number.to_le_bytes())
}

fn builder() -> RunBuilder {
    RunBuilder::new(2 << 10, 8)
}

#[derive(Default)]
struct Partition {
    /// None for size-tiered compaction.
    leveled: Option<Leveled>,
    header: PartitionHeader,
    manifest: Manifest,
    runs: Vec<Arc<Run>>,
    /// The newest version of each key that has a value.
    live: BTreeMap<u64, Timestamp>,
    last_id: u64,
    blocks_read: Arc<AtomicU64>,
    written_bytes: u64,
    /// The most that was stored at once, during a merge too.
    peak_bytes: u64,
}

impl Partition {
    fn new(is_leveled: bool) -> Self {
        Self { leveled: is_leveled.then(|| Leveled::new(RUN_BYTES)), ..Self::default() }
    }

    fn bytes(&self) -> u64 {
        self.manifest.runs.iter().map(|run| run.summary.bytes).sum()
    }

    fn live_bytes(&self) -> u64 {
        self.live.len() as u64 * ENTRY_BYTES
    }

    fn store(&mut self, builder: RunBuilder) -> Option<(RunInfo, Arc<Run>)> {
        let (blocks, summary) = builder.finish();
        let blocks =
            blocks.into_iter().map(|block| Block::parse(block.into()).expect("it is whole")).collect();
        (self.last_id, self.written_bytes) = (self.last_id + 1, self.written_bytes + summary.bytes);
        let info = RunInfo { id: self.last_id, summary, stored_bytes: summary.bytes, ..RunInfo::default() };
        let blocks = Box::new(Stored(blocks, self.blocks_read.clone()));
        (summary.blocks > 0)
            .then(|| (info, Arc::new(Run::open(info.id, &summary, blocks).expect("it is whole"))))
    }

    /// Writes a checkpoint that puts or deletes these keys, and compacts. Returns the checkpoint's bytes.
    fn checkpoint(&mut self, keys: impl Iterator<Item = u64>, value: Option<&[u8]>) -> u64 {
        let timestamp = self.header.gc_floor.plus(1);
        (self.header.gc_floor, self.header.last_timestamp) = (timestamp, timestamp);
        let (mut output, mut keys) = (builder(), keys.collect::<Vec<_>>());
        keys.sort_unstable();
        keys.dedup();
        for number in keys {
            output.add(Entry { key: key(number).as_bytes(), timestamp, value, expires: None });
            match value {
                Some(_) => self.live.insert(number, timestamp),
                None => self.live.remove(&number),
            };
        }

        let (info, run) = self.store(output).expect("there are keys");
        self.manifest.runs.push(RunInfo { until: timestamp, live_bytes: self.live_bytes(), ..info });
        self.runs.push(run);
        self.peak_bytes = self.peak_bytes.max(self.bytes());
        while let Some(plan) = self.plan() {
            self.merge(&plan);
        }
        info.summary.bytes
    }

    fn plan(&mut self) -> Option<Compaction> {
        let policy = Policy { floor: self.header.gc_floor, cold_before_ms: None, free_disk_bytes: u64::MAX };
        let runs = self.manifest.runs.iter().zip(&self.runs);
        let runs: Vec<_> =
            runs.map(|(&info, run)| Candidate { info, keys: run.keys(), ..Candidate::default() }).collect();
        match &mut self.leveled {
            Some(leveled) => leveled.plan(&policy, &runs),
            None => policy.plan(&runs),
        }
    }

    fn merge(&mut self, plan: &Compaction) {
        let inputs: Vec<_> = plan.inputs(&self.runs).cloned().collect();
        let retention = Retention::new(&self.header, plan.includes_oldest);
        let mut merge = Merge::new(&inputs, Box::new(retention)).with_cuts(plan.cuts.clone());
        let (before, mut outputs, mut is_done) = (self.written_bytes, Vec::new(), false);
        while !is_done {
            let mut output = builder();
            is_done = merge.step(&mut output, usize::MAX).expect("they are whole");
            outputs.extend(self.store(output));
        }

        self.peak_bytes = self.peak_bytes.max(self.bytes() + self.written_bytes - before);
        let (infos, runs) = outputs.into_iter().unzip();
        self.manifest.replace(plan, infos, self.header.gc_floor);
        plan.splice(&mut self.runs, runs);
    }

    /// The blocks that a get reads, and a scan of ten keys. Both must find the newest versions.
    fn read(&self, number: u64) -> [u64; 2] {
        let count = || self.blocks_read.swap(0, Ordering::Relaxed);
        let (start, at, access) = (key(number), Timestamp::MAX, Access::Request);
        let found = run::get(&self.runs, start.as_bytes(), at, access).expect("they are whole");
        let found = found.filter(|version| version.value.is_some()).map(|version| version.timestamp);
        assert_eq!(found, self.live.get(&number).copied());
        let by_get = count();

        let scan = RunScan {
            start,
            end: key(u64::MAX),
            at,
            is_reverse: false,
            limit: 10,
            bytes_max: 1 << 20,
            access,
        };
        let page = run::scan(&self.runs, &scan).expect("they are whole");
        let expected = self.live.range(number..).take(10).map(|(&number, &at)| (key(number), at));
        assert!(page.entries.into_iter().map(|entry| (entry.key, entry.version.timestamp)).eq(expected));
        [by_get, count()]
    }

    fn levels(&self) -> usize {
        level_count(&self.runs.iter().map(|run| run.keys()).collect::<Vec<_>>())
    }
}

/// The key of the nth write.
type Pattern = fn(u64) -> u64;

const UNIFORM: Pattern = |nth| random(nth) % KEYS;

/// Nine of ten writes go to a tenth of the keys, which are spread over the key range.
const SKEWED: Pattern = |nth| match random(nth) % 10 {
    0 => random(!nth) % KEYS,
    _ => random(!nth) % (KEYS / 10) * 10,
};

const SEQUENTIAL: Pattern = |nth| nth;

#[derive(Debug)]
struct Amplification {
    write: f64,
    blocks_per_get: f64,
    blocks_per_scan: f64,
    mean_space: f64,
    peak_space: f64,
}

/// Updates the keys of a full partition three times over, or fills an empty one.
fn measure(is_leveled: bool, pattern: Pattern, is_update: bool) -> Amplification {
    const BATCH: u64 = RUN_BYTES / ENTRY_BYTES;
    let mut partition = Partition::new(is_leveled);
    let batch = |nth: u64| (nth * BATCH..(nth + 1) * BATCH).map(pattern);
    let measured = if is_update { KEYS / BATCH..4 * KEYS / BATCH } else { 0..KEYS / BATCH };
    if is_update {
        // In scattered order, and followed by one round of updates that is not measured.
        for nth in 0..KEYS / BATCH {
            partition.checkpoint(
                (nth * BATCH..(nth + 1) * BATCH).map(|number| number * 6151 % KEYS),
                Some(&VALUE),
            );
        }
        (0..measured.start).for_each(|nth| _ = partition.checkpoint(batch(nth), Some(&VALUE)));
    }

    (partition.written_bytes, partition.peak_bytes) = (0, 0);
    let (mut flushed, mut blocks, mut space, count) =
        (0, [0; 2], 0.0, (measured.end - measured.start) as f64);
    for nth in measured {
        flushed += partition.checkpoint(batch(nth), Some(&VALUE));
        space += partition.bytes() as f64 / partition.live_bytes() as f64;
        for read in 0..READS {
            let [by_get, by_scan] = partition.read(random(nth << 32 | read) % partition.live.len() as u64);
            blocks = [blocks[0] + by_get, blocks[1] + by_scan];
        }
    }
    let [blocks_per_get, blocks_per_scan] = blocks.map(|blocks| blocks as f64 / READS as f64 / count);
    Amplification {
        write: partition.written_bytes as f64 / flushed as f64,
        blocks_per_get,
        blocks_per_scan,
        mean_space: space / count,
        peak_space: partition.peak_bytes as f64 / partition.live_bytes() as f64,
    }
}

#[test]
#[ignore = "long/components: measures"]
fn size_tiered_compaction_writes_less_and_leveled_compaction_stores_less() {
    println!("| writes | strategy | write | blocks per get | blocks per scan | mean space | peak space |");
    for (name, pattern, is_update) in
        [("uniform", UNIFORM, true), ("skewed", SKEWED, true), ("sequential", SEQUENTIAL, false)]
    {
        let [tiered, leveled] = [false, true].map(|is_leveled| measure(is_leveled, pattern, is_update));
        for (strategy, figures) in [("size-tiered", &tiered), ("leveled", &leveled)] {
            let Amplification { write, blocks_per_get: get, blocks_per_scan: scan, mean_space, peak_space } =
                figures;
            println!(
                "| {name} | {strategy} | {write:.1} | {get:.1} | {scan:.1} | {mean_space:.2} | {peak_space:.2} |"
            );
        }
        assert!(leveled.peak_space < 1.5 && leveled.peak_space <= tiered.peak_space, "{name}: {leveled:?}");
        assert_eq!(tiered.write < leveled.write, is_update, "{name}: {tiered:?}, {leveled:?}");
    }
}

#[test]
fn leveled_compaction_frees_deleted_data_without_a_second_copy() {
    let mut partition = Partition::new(true);
    for nth in 0..64 {
        partition.checkpoint(nth * KEYS / 64..(nth + 1) * KEYS / 64, Some(&VALUE));
    }
    let full = partition.bytes();
    assert_eq!((partition.levels(), partition.written_bytes), (1, full));

    // One small run of tombstones overlaps all others.
    partition.checkpoint((0..KEYS).filter(|number| number % 5 < 2), None);
    assert_eq!((partition.levels(), partition.bytes()), (1, partition.live_bytes()));
    assert!(partition.peak_bytes < full + 12 * RUN_BYTES, "{} of {full} bytes", partition.peak_bytes);
    (0..50).for_each(|nth| _ = partition.read(random(nth) % KEYS));
}

#[test]
fn the_strategy_can_change_and_tiny_checkpoints_leave_few_runs() {
    let mut partition = Partition::default();
    for nth in 0..600_u64 {
        if nth % 100 == 0 {
            partition.leveled = (nth % 200 == 100).then(|| Leveled::new(RUN_BYTES / 8));
        }
        let keys = (0..1 + random(nth) % 4).map(|write| random(nth << 8 | write) % 500);
        partition.checkpoint(keys, (nth % 7 > 0).then_some(&VALUE[..]));
        partition.read(random(nth) % 500);
        let is_few = partition.runs.len() < 60 && (partition.leveled.is_none() || partition.levels() <= 8);
        assert!(is_few, "{} runs in {} levels after {nth}", partition.runs.len(), partition.levels());
    }
}
