"""Lint rules for what runs in containers: scripts, probes, backup jobs, database servers and storage settings."""
