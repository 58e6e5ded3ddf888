"""Partitions, delays and packet loss. Read `other_side` first."""
