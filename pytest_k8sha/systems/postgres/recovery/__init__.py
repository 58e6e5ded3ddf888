"""Recovers a base backup and its WAL archive into a temporary PostgreSQL server on this machine.

Read `procedure` first. `barman` and `pgbackrest` read the store, `server` runs PostgreSQL, `wal_feed` gives it the
WAL, `diagnosis` says why a replay ended, and `integrity` checks the data. `verdicts` turns the result into findings.
"""
