"""Partitions, delays and packet loss. Read `engine` first: it finds the `sides`, sets `rules` and runs the `meter`."""
