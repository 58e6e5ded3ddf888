"""Decides whether a fault or a change has reached what a block measures. Start with `watch`."""
