"""The implementation of each kind of step. `drills.executor` calls them.

Start with `actions`, which has the simplest steps.
"""
