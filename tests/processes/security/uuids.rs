//! Applications use random UUIDs as tokens, so one must not reveal the next.

use super::privileges::{ask, run, sign_in};
use crate::harness::Cluster;

/// The two multipliers and the increment of SplitMix64, the generator behind `random()`.
const FACTORS: [u64; 2] = [0xbf58_476d_1ce4_e5b9, 0x94d0_49bb_1331_11eb];
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// The output of SplitMix64 that follows this one.
fn successor(output: u64) -> u64 {
    let unshift = |value: u64, bits: u32| value ^ value >> bits ^ value >> bits >> bits;
    let inverse = |odd: u64| (0..6).fold(odd, |x, _| x.wrapping_mul(2_u64.wrapping_sub(odd.wrapping_mul(x))));
    let state = unshift(output, 31).wrapping_mul(inverse(FACTORS[1]));
    let state = unshift(unshift(state, 27).wrapping_mul(inverse(FACTORS[0])), 30).wrapping_add(STEP);

    let mixed = (state ^ state >> 30).wrapping_mul(FACTORS[0]);
    let mixed = (mixed ^ mixed >> 27).wrapping_mul(FACTORS[1]);
    mixed ^ mixed >> 31
}

#[test]
#[ignore = "ci"]
fn half_of_a_uuid_does_not_determine_the_rest() {
    assert_eq!(successor(0xe220_a839_7b1d_cdaf), 0x6e78_9e6a_a1b9_65f4, "the first outputs for the seed 0");
    let cluster = Cluster::single(&["--partitions", "2"]);
    let mut client = sign_in(&cluster.nodes[0], "ada");
    // A table rewrite calls functions in a session of its own.
    client
        .batch_execute(
            "CREATE FUNCTION token() RETURNS uuid LANGUAGE plpgsql AS 'BEGIN RETURN gen_random_uuid(); END'",
        )
        .expect("is valid");
    run(
        &mut client,
        "CREATE EXTENSION \"uuid-ossp\"; CREATE TABLE t AS SELECT gen_random_uuid() AS a, uuid_generate_v4() AS b FROM generate_series(1, 20);
        ALTER TABLE t ADD c uuid DEFAULT token()",
    );

    let uuids = ask(&mut client, "SELECT DISTINCT unnest(ARRAY[a, b, c]) FROM t");
    assert_eq!(uuids.lines().count(), 60, "{uuids}");
    for uuid in uuids.lines() {
        let bits = u128::from_str_radix(&uuid.replace('-', ""), 16).expect("is a UUID");
        let (high, low) = ((bits >> 64) as u64, bits as u64);
        assert_eq!((high >> 12 & 0xf, low >> 62), (4, 2), "{uuid}");
        // The version has replaced four bits, and the variant two.
        assert!((0..16).all(|lost| successor(high & !0xf000 | lost << 12) << 2 != low << 2), "{uuid}");
    }
}
