//! A recovery drill: seeded operator actions, mistakes and faults on a primary and its standby, beside writers.
//!
//! After each round, the primary, every feed, the standby and a restored backup equal a model of the acknowledged writes. Only after an
//! action that excuses it may one of them fail instead. Its message must then name a remedy, which the drill applies.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `TRANDB_DRILL_ROUNDS` | rounds, with one action each | 4 |
//! | `TRANDB_DRILL_SEED` | the seed of the actions and writes | 1 |
//! | `TRANDB_DRILL_ACTIONS` | the actions to draw from, separated by commas | all |

mod actions;
mod checks;
mod drill;
mod link;
mod site;
mod workload;

use actions::ACTIONS;
use drill::Drill;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use std::time::Instant;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("is a number"))
}

#[test]
#[ignore = "ci/system: mounts file systems"]
fn restores_feeds_and_standbys_survive_operator_mistakes() {
    let mut random = StdRng::seed_from_u64(setting("TRANDB_DRILL_SEED", 1));
    let mut actions = ACTIONS.to_vec();
    if let Ok(names) = std::env::var("TRANDB_DRILL_ACTIONS") {
        let find = |name| *ACTIONS.iter().find(|action| action.0 == name).expect("is an action");
        actions = names.split(',').map(find).collect();
    }

    let mut drill = Drill::start(random.next_u64());
    // Every action is drawn once before any is repeated.
    let mut deck = Vec::new();
    for round in 0..setting("TRANDB_DRILL_ROUNDS", 4) {
        if deck.is_empty() {
            deck.clone_from(&actions);
            deck.shuffle(&mut random);
        }
        let ((name, action), began) = (deck.pop().expect("is not empty"), Instant::now());
        println!("round {round}: {name}");
        action(&mut drill);
        drill.write_during(|_| {});
        drill.check();
        println!("round {round} took {:.1?}", began.elapsed());
    }
}
