"""Chaos experiments: their spec, preflight check, phases, built-in engines and linter."""
