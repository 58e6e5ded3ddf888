"""Installs, upgrades, rolls back and uninstalls real releases with the user's Helm.

Start with `release`.
"""
