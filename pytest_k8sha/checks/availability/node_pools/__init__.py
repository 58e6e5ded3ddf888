"""Compares new nodes with those before them: `generations` pairs them, and `differences` judges each pair."""
