name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run installs packages of Debian 12, and its system tests mount file systems.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install system packages
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends iproute2 jq
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version-file: sdk/go/go.mod
          cache-dependency-path: sdk/go/go.sum
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Debian 12 has older ones.
      - name: Install Python and Maven
        run: |
          micromamba create -q -y -p /opt/tools --override-channels -c conda-forge python=3.15 pip
          curl --fail --silent --show-error --output /tmp/maven.tar.gz https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz
          echo 'b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1  /tmp/maven.tar.gz' | sha256sum --check
          tar -xzf /tmp/maven.tar.gz -C /opt
          printf '%s\n' /opt/tools/bin /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - run: .ci/run
