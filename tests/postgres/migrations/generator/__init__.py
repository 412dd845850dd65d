"""Generates interleavings of a paused transaction and a schema change, and judges their outcomes.

changes/    the schema changes, each with its objects and a write that needs it
pauses      the places at which a transaction is paused
schedule    the transactions of one interleaving, and the order of their statements
selection   which interleavings a run takes
runner      runs a schedule on a server, and records the outcome
judge       decides whether an outcome is acceptable
campaign    runs interleavings side by side, freezes nodes, and counts the verdicts
coverage    compares the changes with the statement reference and the parser
"""
