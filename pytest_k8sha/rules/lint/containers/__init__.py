"""Lint rules for what runs in containers: scripts, probes, backup jobs and database servers."""
