"""Sends user traffic to the service of a test, and evaluates it.

Start with `traffic`.
"""
