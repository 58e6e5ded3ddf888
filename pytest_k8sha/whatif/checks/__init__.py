"""Checks that predict the effect of a loss, a change or an upgrade. The package `whatif` does the work.

Start with `rehearsed_losses`.
"""
