# `just` lists the recipes.
default:
    @just --list

# Both programs, optimised
build:
    cargo build --release -p trandb --bin trandb-node --bin trandb

# The first tier of tests
test *ARGS:
    cargo test --workspace {{ARGS}}

# The second tier, which CI runs, or one step of any tier (`just ci help` lists them)
ci *STEP:
    .ci/run {{STEP}}

# The third tier: sweeps, planted faults, upgrades, scale-out and chaos; takes hours
long:
    .ci/run long

# Tests that need root or strace, which `cargo test` ignores
system-tests *ARGS:
    .ci/run system {{ARGS}}

# The process tests of the first tier; `NAME -- --include-ignored` runs any other
integration-test *ARGS:
    cargo test --workspace --test processes {{ARGS}}

# A sweep of the deterministic simulation over so many seeds (docs/internals/testing.md)
sim SEEDS="100":
    .ci/run sim {{SEEDS}}

# Random transactions compared with PostgreSQL 15, through one node or all of several (docs/internals/testing.md)
differential SEED="1" COUNT="10000" NODES="1":
    DIFFERENTIAL_SEED={{SEED}} DIFFERENTIAL_TRANSACTIONS={{COUNT}} DIFFERENTIAL_NODES={{NODES}} .ci/run differential

# Real PostgreSQL applications on three nodes: all of them, or the named ones (docs/internals/testing.md)
applications *NAMES:
    cargo build --release -p trandb --bin trandb-node
    python3 -m tests.postgres.applications.run {{NAMES}}

# A data model, compared with another system. MODE is quick, full or race (docs/internals/testing.md)
models TOPIC MODE="full" *ARGS:
    cargo build --release -p trandb --bin trandb-node
    .ci/models install
    .ci/models {{TOPIC}} {{MODE}} {{ARGS}}

# One run of the simulation, or what else it can do
simulate *ARGS:
    cargo run --release --config .ci/simulation.toml --bin trandb-sim -- {{ARGS}}

# The documentation, of private modules too
doc *ARGS:
    cargo doc --workspace --no-deps --document-private-items {{ARGS}}

# Regenerates the pages in docs/reference from the code
reference:
    UPDATE_REFERENCE=1 cargo test --workspace --test processes cli::reference

# Line coverage, opened in a browser (needs cargo-llvm-cov)
coverage *ARGS:
    cargo llvm-cov --workspace --open {{ARGS}}

# Measures what is promised, on optimised programs, with one table at the end; estimated at three quarters of an hour
proof *PATTERN:
    tests/bench/proof {{PATTERN}}

# Profiles nodes under a workload with perf: puts, gets, pgbench, pgbench-select and others (--help lists the options)
profile WORKLOAD *ARGS:
    python3 -m tests.bench.profile_nodes {{WORKLOAD}} {{ARGS}}

# The throughput of two trandb-node programs, in alternating runs (--help lists the options)
compare BASELINE CANDIDATE *ARGS:
    python3 -m tests.bench.compare {{BASELINE}} {{CANDIDATE}} {{ARGS}}

# The profile that guides the release build: `refresh` rewrites it, and `check` reports how much of it still matches
pgo ACTION *ARGS:
    python3 -m pip install --quiet --root-user-action=ignore --upgrade --target target/instrumented/python --requirement tests/bench/sql/requirements.txt
    PYTHONPATH=target/instrumented/python python3 -m tests.bench.pgo {{ACTION}} {{ARGS}}

# Measures one commit, and regenerates docs/benchmarks.md and the README's table (--help lists the sections and options)
benchmarks *ARGS:
    tests/bench/report/run {{ARGS}}

# An hour of mixed load with backups, restarts, kills, sick disks and a user who hoards memory (--help lists the options)
endurance *ARGS:
    cargo build --release -p trandb --bin trandb-node --bin trandb
    python3 -m tests.bench.endurance target/release {{ARGS}}

# TranDB beside etcd and Redis, with one table at the end; a quarter of an hour (tests/bench/race has the options)
race *ARGS:
    tests/bench/race {{ARGS}}

# SQL workloads on a running TranDB and a running PostgreSQL (--help lists the options)
sql-race *ARGS:
    python3 -m tests.bench.sql.race {{ARGS}}

# Bulk jobs of applications and migrations at two sizes, on a running TranDB and a running PostgreSQL
sql-bulk *ARGS:
    python3 -m tests.bench.sql.bulk {{ARGS}}

# Migrations of real applications on TranDB and PostgreSQL
sql-migrations *ARGS:
    python3 -m tests.postgres.applications.time_migrations {{ARGS}}

# Data larger than memory, and sustained overwrites (--help lists the workloads)
storage *ARGS:
    cargo build --release -p trandb --bin trandb-node --bin trandb
    python3 -m tests.bench.storage {{ARGS}}

# What a person downloads, in target/dist: an archive, a Debian package, checksums; installed and run once
dist:
    deploy/packaging/dist
    deploy/packaging/try

# Builds the image with buildah on a stand-in for its base, and queries every protocol; needs root
image:
    cargo build --release -p trandb --bin trandb-node --bin trandb
    .ci/cloud image

# Installs, upgrades and scales the Helm chart on a local Kubernetes control plane; needs root
kubernetes *ARGS:
    cargo build --release -p trandb --bin trandb-node --bin trandb
    .ci/kubernetes full {{ARGS}}

# Checks the Terraform modules and the CDK stack offline, and boots a local cluster with their script; needs root
cloud:
    cargo build --release -p trandb --bin trandb-node --bin trandb
    .ci/cloud full

# Reliability runs on real processes, with figures, all optimised (tests/processes/faults/chaos/mod.rs lists the variables)
chaos NAME="" *ARGS:
    cargo test --release -p trandb --test processes -- --ignored --nocapture --test-threads=1 chaos::{{NAME}} {{ARGS}}

# Real processes under faults, their histories judged; then faults planted in debug nodes, which must be found
histories *ARGS:
    .ci/run histories {{ARGS}}

# A thousand power cuts of each recording of a node under load (tests/processes/faults/power_cuts/mod.rs)
power-cuts *ARGS:
    TRANDB_POWER_CUTS=1000 TRANDB_POWER_CUT_MS=12000 cargo test --workspace --test processes -- --nocapture --include-ignored --test-threads=1 no_cut {{ARGS}}

# A rolling upgrade under load from an earlier commit, which is built in target/previous, then back and forward again
upgrade-test FROM="1219198b":
    .ci/run upgrade {{FROM}}

# Whether the dependencies' licences, sources and versions are as deny.toml says
deny:
    .ci/deny

# Known vulnerabilities of the dependencies; needs to fetch their database
advisories:
    .ci/deny advisories

# Load against a node that is already running
bench *ARGS:
    cargo run --release -p trandb --bin trandb -- bench {{ARGS}}

# Formatting, lints, documentation and the first tier of tests
check:
    .ci/run check
