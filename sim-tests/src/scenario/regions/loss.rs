//! A whole region crashes or is cut off under load. The others serve every acknowledged write, and the leaders return with the region.

use super::bank::{Bank, Writers};
use super::reader::{READS, Reader};
use super::world::{HOME, REGIONS, World, within};
use futures_util::future::try_join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the writers work before the loss.
const BEFORE: Duration = Duration::from_secs(1);

/// How long the other regions may take to serve again.
const FAILOVER_MAX: Duration = Duration::from_secs(10);

/// Enough for each partition to have one.
const PROBES: usize = 12;

pub(super) async fn survive(world: &World, bank: &Bank<'_>) -> turmoil::Result {
    let (cluster, seed) = (&world.cluster, world.plan.seed);
    let (region, is_cut) = (seed as usize % REGIONS, seed / 6 % 2 == 1);
    let (lost, others): (Vec<usize>, Vec<usize>) =
        (0..world.plan.nodes).partition(|node| node % REGIONS == region);

    bank.while_busy(Writers::PutsAndTransfers, async {
        sleep(BEFORE).await;
        for &node in &lost {
            if is_cut {
                others.iter().for_each(|other| cluster.part(node, *other));
            } else {
                cluster.crash(node).await;
            }
        }
        let failed = Instant::now();
        try_join_all(others.iter().map(|node| write_everywhere(world, *node))).await?;
        let how = if is_cut { "was cut off" } else { "crashed" };
        println!("failover   {:?} after {} {how}", failed.elapsed(), world.plan.region_of(region));

        try_join_all(others.iter().map(|node| read_everything(world, bank, *node))).await?;
        let before = (bank.keys.count(), bank.rows.count());
        let have_written = async || {
            if bank.keys.count() > before.0 && bank.rows.count() > before.1 {
                Ok(())
            } else {
                Err("none commits")
            }
        };
        within(FAILOVER_MAX, "resuming the writers", have_written).await?;
        Ok(())
    })
    .await?;

    if is_cut {
        cluster.heal_all();
    } else {
        for &node in &lost {
            cluster.bounce(node).await;
        }
    }
    world.until_placed(HOME).await?;
    try_join_all((0..world.plan.nodes).map(|node| read_everything(world, bank, node))).await?;
    world.liveness.whole("after the region's return").await
}

async fn write_everywhere(world: &World, node: usize) -> Result<(), String> {
    let put = |nth| world.clients[node].put(format!("probe-{nth}"), "probe");
    within(FAILOVER_MAX, "the failover", async || try_join_all((0..PROBES).map(put)).await.map(drop)).await
}

async fn read_everything(world: &World, bank: &Bank<'_>, node: usize) -> Result<(), String> {
    let (mut reader, deadline) = (Reader::new(world, bank, node), Instant::now() + FAILOVER_MAX);
    for read in READS {
        while let Err(why) = reader.read(read, Duration::ZERO).await? {
            if Instant::now() >= deadline {
                return Err(format!("no service within {FAILOVER_MAX:?}: {why}"));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(())
}
