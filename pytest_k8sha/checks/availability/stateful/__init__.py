"""Checks databases, storage systems and volumes.

Start with `database_replication` or `storage`.
"""
