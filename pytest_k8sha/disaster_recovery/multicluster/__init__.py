"""Compares clusters: their status, their drift, and how a change propagates."""
