//! A write from the leader region takes one round trip between regions, and a stale read takes none.

use super::bank::{Bank, STALENESS_MS_MAX, Writers};
use super::reader::{READS, Reader};
use super::world::{HOME, REGIONS, ROUND_TRIP, World, within};
use crate::workload::Session;
use futures_util::future::try_join_all;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ONE_ROUND_TRIP: Range<Duration> = ROUND_TRIP..ROUND_TRIP.saturating_mul(2);
const NO_ROUND_TRIP: Range<Duration> =
    Duration::ZERO..Duration::from_millis(ROUND_TRIP.as_millis() as u64 / 2);

const STALENESS: Duration = Duration::from_millis(STALENESS_MS_MAX);

/// Measurements of each request through each node, and the pause after each. They span several rounds of closed timestamps.
const SAMPLES: usize = 5;
const PAUSE: Duration = Duration::from_millis(230);

/// After this, idle groups sleep.
const IDLE: Duration = Duration::from_secs(2);

/// How long falling asleep or evicting may take beyond that.
const STATE_MAX: Duration = Duration::from_secs(10);

/// The durations of each kind of request, each with its node.
type Samples = BTreeMap<String, Vec<(Duration, usize)>>;

/// Prints the latencies, and returns the requests whose latency is wrong.
pub(super) async fn measure(world: &World, bank: &Bank<'_>) -> turmoil::Result<Vec<String>> {
    let mut wrong = report("leader region", &time_writes(world).await?, &ONE_ROUND_TRIP);
    let sum = |metric| world.board.coverage.sum(metric);
    let mut readers: Vec<_> = (0..world.plan.nodes).map(|node| Reader::new(world, bank, node)).collect();
    // Connecting and the first use of the catalog may cross regions.
    time_reads(&mut readers, 1).await?;

    sleep(IDLE).await;
    // One partition stays awake while SQL is in use.
    let partitions = world.plan.partitions.max(2) - 1;
    let are_asleep = async || {
        let asleep = sum("trandb_raft_sleeps_total") - sum("trandb_raft_wakeups_total");
        if asleep >= u64::from(partitions) * REGIONS as u64 {
            Ok(())
        } else {
            Err(format!("{asleep} replicas sleep"))
        }
    };
    within(STATE_MAX, "falling asleep", are_asleep).await?;
    wrong.extend(report("asleep", &time_reads(&mut readers, SAMPLES).await?, &NO_ROUND_TRIP));

    let set_scarce = |is_scarce| {
        (0..world.plan.nodes).for_each(|node| world.cluster.host(node).memory().set_scarce(is_scarce));
    };
    set_scarce(true);
    let have_evicted = async || {
        let before = sum("trandb_evicted_bytes_total");
        sleep(Duration::from_secs(1)).await;
        if before > 0 && sum("trandb_evicted_bytes_total") == before {
            Ok(())
        } else {
            Err("no steady state")
        }
    };
    within(STATE_MAX, "eviction", have_evicted).await?;
    let before = sum("trandb_tier_reads_total tier=warm");
    wrong.extend(report("evicted", &time_reads(&mut readers, SAMPLES).await?, &NO_ROUND_TRIP));
    if sum("trandb_tier_reads_total tier=warm") == before {
        wrong.push("the reads of evicted keys did not use the disk".to_owned());
    }
    set_scarce(false);

    let busy = bank.while_busy(Writers::PutsAndTransfers, time_reads(&mut readers, 2 * SAMPLES)).await?;
    wrong.extend(report("busy", &busy, &NO_ROUND_TRIP));
    if bank.keys.count() == 0 || bank.rows.count() == 0 {
        wrong.push("the writers made no progress".to_owned());
    }
    Ok(wrong)
}

/// The first write of each kind through a node is not measured: it connects, loads the catalog, and wakes the partition.
async fn time_writes(world: &World) -> turmoil::Result<Samples> {
    let mut samples = Samples::new();
    for node in world.nodes_in(HOME) {
        let mut session = Session::new(&world.cluster, node);
        for nth in 0..=SAMPLES {
            let id = node * 100 + nth;
            let insert = format!("INSERT INTO notes VALUES ({id}, 'new')");
            let update = format!("UPDATE notes SET body = 'changed' WHERE id = {id}");
            for (name, statement) in [("Put", None), ("SqlInsert", Some(insert)), ("SqlUpdate", Some(update))]
            {
                let began = Instant::now();
                match statement {
                    Some(sql) => _ = session.execute(&sql).await.map_err(|why| format!("{sql}: {why}"))?,
                    None => _ = world.clients[node].put(format!("note-{id}"), "new").await?,
                }
                if nth > 0 {
                    samples.entry(name.to_owned()).or_default().push((began.elapsed(), node));
                }
            }
        }
    }
    Ok(samples)
}

async fn time_reads(readers: &mut [Reader<'_>], rounds: usize) -> turmoil::Result<Samples> {
    let timed = readers.iter_mut().map(|reader| async move {
        let mut times = Vec::new();
        for _ in 0..rounds {
            for read in READS {
                let began = Instant::now();
                reader.read(read, STALENESS).await??;
                times.push((read, began.elapsed(), reader.node));
            }
            sleep(PAUSE).await;
        }
        Ok::<_, String>(times)
    });
    let mut samples = Samples::new();
    for (read, time, node) in try_join_all(timed).await?.into_iter().flatten() {
        samples.entry(format!("{read:?}")).or_default().push((time, node));
    }
    Ok(samples)
}

fn report(state: &str, samples: &Samples, allowed: &Range<Duration>) -> Vec<String> {
    let mut wrong = Vec::new();
    for (name, samples) in samples {
        let mut times: Vec<u128> = samples.iter().map(|(time, _)| time.as_millis()).collect();
        times.sort_unstable();
        let [least, median, most] = [0, times.len() / 2, times.len() - 1].map(|nth| times[nth]);
        println!("latency    {state:13} {name:14} {least:3} to {most:3} ms, median {median:3}");

        let outside = samples.iter().filter(|(time, _)| !allowed.contains(time));
        let outside: Vec<_> = outside.map(|(time, node)| format!("{time:?} through n{}", node + 1)).collect();
        if !outside.is_empty() {
            wrong.push(format!("{name} ({state}) took {}", outside.join(", ")));
        }
    }
    wrong
}
