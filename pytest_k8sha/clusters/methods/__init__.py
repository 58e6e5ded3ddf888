"""The methods of `Cluster` for testing a service: set-up, traffic, writes, faults and backups.

Start with `resilience_verbs`. Most are only declared here, and `plugin.fixture_support.running_test` connects them to
their code. The methods that correspond to kubectl commands are in `clusters.verbs`.
"""
