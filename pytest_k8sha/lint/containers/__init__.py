"""Lint rules for what runs in containers: scripts, probes, backup jobs and database servers.

Start with `container_spec`.
"""
