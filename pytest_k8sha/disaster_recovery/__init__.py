"""Failover between clusters, databases, backups and business continuity.

Start with `backup` or `failover`. The checks that use this code are in `suites.restore` and `suites.failover`.
"""
