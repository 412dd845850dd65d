//! Stale reads through every node, concurrent with transfers and puts. First the disks are slow and then the links, so that writes and
//! prepared transactions stay in flight for longer than a leader takes to close a timestamp. Then faults occur, while an operator splits a
//! partition, moves the leaders to another region, and relocates the keyspace or the table.
//!
//! Beyond the checks of [`super::reader`], each scan must contain all writes up to its timestamp, and equal a later scan at the leaders.
//!
//! Finds `closing-ignores-writes` and `closing-ignores-intents`.

use super::bank::{Bank, KEYSPACE, STALENESS_MS_MAX, Writers};
use super::reader::{Read, Reader, check_versions, join_pages, scan_of_all};
use super::world::{self, HOME, REGIONS, ROUND_TRIP, World, set_round_trip, within};
use crate::cluster::Cluster;
use crate::fault::{self, Injection};
use crate::plan::{Plan, Planned};
use crate::settings::pick;
use crate::workload::{Board, Session};
use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::{Page, ScanRequest};
use trandb_cluster::layout::LayoutRequest;
use trandb_cluster::settings::FOLLOWER_READS;

const STALENESSES_MS: [u64; 4] = [1_000, 2_000, STALENESS_MS_MAX, STALENESS_MS_MAX];

/// Each node has one reader for each of these.
const MIXES: [&[Read]; 2] = [
    &[Read::Get, Read::Scan, Read::Scan, Read::Scan],
    &[Read::SqlPoint, Read::SqlAggregate, Read::SqlTransaction],
];

const SYNC_DELAY: Duration = Duration::from_millis(450);
const SLOW_DISKS: Duration = Duration::from_secs(3);

const SLOW_ROUND_TRIP: Duration = Duration::from_millis(700);
const SLOW_LINKS: Duration = Duration::from_secs(4);

/// The time between the operator's steps, and after the last one.
const CALM: Duration = Duration::from_secs(1);

/// How long each of those steps may take.
const STEP_MAX: Duration = Duration::from_secs(40);

/// The cluster's next leader region, and the one that the keyspace or the table then chooses.
const NEXT_HOME: usize = (HOME + 1) % REGIONS;
const DATA_HOME: usize = (HOME + 2) % REGIONS;

/// Every fourth seed has two nodes per region.
pub(super) fn plan(seed: u64) -> Plan {
    let mut random = StdRng::seed_from_u64(seed);
    let nodes = if seed.is_multiple_of(4) { 2 * REGIONS } else { REGIONS };
    let mut names = ["hold", "crash", "behead", "coordinator"];
    names.shuffle(&mut random);
    let faults = names.into_iter().filter_map(|name| fault::find(name).ok()).map(|fault| {
        let lasts = Duration::from_millis(random.random_range(400..2_000));
        let injection = Injection { node: random.random_range(0..nodes), lasts, random: random.random() };
        Planned { fault, injection, after: Duration::from_millis(random.random_range(200..1_200)) }
    });
    Plan { faults: faults.collect(), sync_max: Duration::from_millis(2), ..world::plan(seed, nodes, 3) }
}

pub(super) async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let world = World::form(cluster, plan, board).await?;
    let bank = Bank::open(&world).await?;
    world.until_placed(HOME).await?;

    // A leader that waits for prepared transactions has applied its other writes by then, so puts also run alone.
    phase(&world, &bank, "slow puts", Writers::Puts, HOME, async {
        slow_disks(&world.cluster).await;
        set_round_trip(&world.cluster, SLOW_ROUND_TRIP).await;
        sleep(SLOW_LINKS).await;
        set_round_trip(&world.cluster, ROUND_TRIP).await;
        sleep(CALM).await;
        Ok(())
    })
    .await?;

    phase(&world, &bank, "slow transfers", Writers::PutsAndTransfers, HOME, async {
        slow_disks(&world.cluster).await;
        sleep(CALM).await;
        Ok(())
    })
    .await?;

    let leading = if relocates_keyspace(&world.plan) { DATA_HOME } else { NEXT_HOME };
    phase(&world, &bank, "faults", Writers::PutsAndTransfers, leading, async {
        futures_util::try_join!(inflict_faults(&world), operate(&world))?;
        world.until_placed(NEXT_HOME).await?;
        sleep(CALM).await;
        Ok(())
    })
    .await?;
    world.liveness.whole("at the end").await
}

/// Otherwise the table is relocated.
fn relocates_keyspace(plan: &Plan) -> bool {
    plan.seed % 2 == 1
}

async fn slow_disks(cluster: &Cluster) {
    sleep(CALM).await;
    cluster.slow_disks(SYNC_DELAY);
    sleep(SLOW_DISKS).await;
    cluster.slow_disks(Duration::ZERO);
}

/// Runs the writers and readers during `events`, and then checks the scans. The keyspace's leaders are in the region `leading` by then.
async fn phase(
    world: &World,
    bank: &Bank<'_>,
    name: &str,
    writers: Writers,
    leading: usize,
    events: impl Future<Output = turmoil::Result>,
) -> turmoil::Result {
    let closed = || world.board.coverage.sum("trandb_stale_snapshots_total outcome=closed");
    let closed_before = closed();
    let mut readers: Vec<_> =
        (0..world.plan.nodes * MIXES.len()).map(|nth| Reader::new(world, bank, nth / MIXES.len())).collect();
    let reading = try_join_all(readers.iter_mut().enumerate().map(|(nth, reader)| {
        let random = StdRng::seed_from_u64(world.plan.seed ^ ((nth as u64 + 1) << 40));
        keep_reading(reader, MIXES[nth % MIXES.len()], random)
    }));
    bank.while_busy(writers, async {
        tokio::select! {
            biased;
            ended = events => ended,
            ended = reading => ended.map(drop),
        }
    })
    .await?;

    let pages: Vec<Page> = readers.into_iter().flat_map(|reader| reader.pages).collect();
    for page in &pages {
        check_versions(page, &bank.keys.newest(|write| write.version <= page.at.0))
            .map_err(|why| format!("an inconsistent snapshot at {}: {why}", page.at.0))?;
    }
    let (closed, compared) = (closed() - closed_before, compare_with_leaders(bank, leading, &pages).await?);
    println!(
        "snapshots  {name}: {closed} closed; {} scans, {compared} compared with the leaders",
        pages.len()
    );
    if closed == 0 || compared == 0 {
        return Err(format!("{name}: no stale snapshot was checked").into());
    }
    Ok(())
}

async fn keep_reading(reader: &mut Reader<'_>, mix: &[Read], mut random: StdRng) -> turmoil::Result {
    loop {
        sleep(Duration::from_millis(random.random_range(50..250))).await;
        let read = pick(&mut random, mix);
        let staleness = Duration::from_millis(pick(&mut random, &STALENESSES_MS));
        if let Err(why) = reader.read(read, staleness).await? {
            tracing::info!(why, "a stale read failed");
        }
    }
}

/// Returns the number of pages that were compared. A relocation may discard the history that the others need.
async fn compare_with_leaders(bank: &Bank<'_>, leading: usize, pages: &[Page]) -> turmoil::Result<usize> {
    let client = bank.client(leading);
    let set = async |value: &str| {
        let request = LayoutRequest::Set(FOLLOWER_READS.name.to_owned(), Some(value.to_owned()));
        within(STEP_MAX, "changing a setting", async || client.layout(request.clone()).await.map(drop)).await
    };
    set("off").await?;

    let (mut later, mut compared) = (BTreeMap::new(), 0);
    for page in pages {
        later.entry(page.at).or_insert(None);
    }
    for (at, found) in &mut later {
        match join_pages(client.pages(ScanRequest { at: Some(*at), ..scan_of_all() })).await {
            Ok(page) => *found = Some(page.entries),
            Err(error) => tracing::info!(%error, "a snapshot cannot be read again"),
        }
    }
    for page in pages {
        let Some(entries) = &later[&page.at] else { continue };
        if *entries != page.entries {
            let difference = entries.iter().zip(&page.entries).find(|(one, other)| one != other);
            return Err(format!(
                "an inconsistent snapshot at {}: the leaders differ: {difference:?}",
                page.at.0
            )
            .into());
        }
        compared += 1;
    }
    set("on").await?;
    Ok(compared)
}

async fn inflict_faults(world: &World) -> turmoil::Result {
    for Planned { fault, injection, after } in &world.plan.faults {
        sleep(*after).await;
        tracing::info!(fault = fault.name, "fault begins");
        (fault.inflict)(world.cluster.clone(), *injection).await;
    }
    Ok(())
}

async fn operate(world: &World) -> turmoil::Result {
    let client = &world.clients[HOME];
    let split = async || -> turmoil::Result {
        let layout = client.layout(LayoutRequest::Report).await?;
        let partition = &layout.partitions[world.plan.seed as usize % layout.partitions.len()];
        client.layout(LayoutRequest::Split(partition.id, None)).await?;
        Ok(())
    };
    within(STEP_MAX, "starting a split", split).await?;
    sleep(CALM).await;
    world.set_leader_region(None, NEXT_HOME).await?;
    sleep(CALM).await;
    if relocates_keyspace(&world.plan) {
        return Ok(world.set_leader_region(Some(KEYSPACE), DATA_HOME).await?);
    }

    let alter = format!("ALTER TABLE accounts SET (leader_region = '{}')", world.plan.region_of(DATA_HOME));
    let mut session = Session::new(&world.cluster, NEXT_HOME);
    within(STEP_MAX, "altering the table", async || session.execute(&alter).await).await?;
    Ok(())
}
