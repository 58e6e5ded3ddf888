"""Protects a cluster from the tests: the impact guard and the journal."""
