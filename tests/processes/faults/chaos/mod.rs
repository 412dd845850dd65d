//! Reliability runs that inject faults into real processes, and print their measurements.
//!
//! They take minutes and need an otherwise idle machine, so they are ignored by default. Run them with `just chaos`, or one of them with,
//! for example, `just chaos kill_loop`. A safety violation (a lost write, a stale read, a wrong exit code) always fails a run. So does a
//! figure that misses its limit, unless `TRANDB_CHAOS_LENIENT` is set, which is meant for busy machines. The limits assume that both the
//! programs and the harness are optimized, as `just` builds them.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `TRANDB_BIN_DIR` | directory of the programs to run | those that cargo built for the tests |
//! | `TRANDB_CHAOS_SEED` | the seed of all random choices | random, and printed |
//! | `TRANDB_CHAOS_KILLS` | rounds of the kill loop | 20 |
//! | `TRANDB_CHAOS_ROUNDS` | rounds with large values in the mix | 200 |
//! | `TRANDB_CHAOS_GROWTH_ROUNDS` | rounds of growing, killing, restarting and shrinking | 50 |
//! | `TRANDB_CHAOS_MISSED_MB` | megabytes written while each node of a rolling restart is down | 400 |
//! | `TRANDB_CHAOS_CLIENTS` | clients that write at the same time | 64 |
//! | `TRANDB_CHAOS_SECONDS` | how long measurements under steady load take | 20 |
//! | `TRANDB_CHAOS_OVERWRITES` | how often one of 100,000 keys is overwritten | 10000000 |
//! | `TRANDB_CHAOS_VALUE_BYTES` | how long those values are | 1000 |
//! | `TRANDB_CHAOS_RATE` | overwrites per second; 0 is unlimited | 20000 |
//! | `TRANDB_CHAOS_CONNECTIONS` | idle connections | 10000 |
//! | `TRANDB_CHAOS_KEYS` | keys in a node that is restarted, or writes while a node is down | 1000000 |
//! | `TRANDB_CHAOS_BANK_SECONDS` | how long money is transferred | 300 |
//! | `TRANDB_CHAOS_CUSTOMERS` | clients that transfer it at the same time | 32 |
//! | `TRANDB_PROOF` | a file to which figures and their limits are appended, for `just proof` | unset |
//! | `TRANDB_CHAOS_LENIENT` | missed limits are printed, but do not fail the run | unset |

mod away;
mod bank;
mod cut;
mod disk;
mod figures;
mod growth;
mod idle;
mod kill_loop;
mod kill_rounds;
mod large_values;
mod load;
mod overwrites;
mod probe;
mod process;
mod register;
mod restart;
mod rolling_restart;
mod settings;
mod stop;
mod terminate;
