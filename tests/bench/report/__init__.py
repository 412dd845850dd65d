"""Measures one commit on one machine, and writes docs/benchmarks.md and the headline table of the README."""
