"""Builds the fixes of failed workload findings on a cluster. See docs/problems.md.

Each module owns some fields, and gives them the same values in every fix, so that fixes can be applied in any order. A
builder returns None if the fix needs a decision, or if it could interrupt the workload.

Start with `planner`.
"""
