"""Faults on the calls of one workload, and the search for the faults that fail a test.

Start with `search`, which tries the faults that `dependency_plan` and `operation_plan` choose. `proxy` sends them to
the `agent` on the nodes, `findings` judges the runs, and `violations` their invariants.
"""
