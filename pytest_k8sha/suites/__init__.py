"""The implementation of the checks that the test files in `suites/` include.

Start with one of those test files, whose imports lead here. The checks that need only a workload's manifest are in
`rules.workloads`, so that the linter can run them too.
"""
