"""Failover between clusters, databases, backups and business continuity."""
