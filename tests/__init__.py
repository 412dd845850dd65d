"""The Python test suites and benchmarks. README.md is their index."""
