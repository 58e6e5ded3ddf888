"""Restores database dumps into scratch servers, and compares them with their source."""
