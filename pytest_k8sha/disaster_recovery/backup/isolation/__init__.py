"""Keeps the pods of a test restore, which have production's Secrets, from connecting to production.

Start with `namespaces`. `policies` has the NetworkPolicy and what gets around it, and `enforcement` tests it with real
packets.
"""
