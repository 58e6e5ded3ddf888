"""Tenants that have their own API server: their tenancy model, their credentials, and sessions with them.

Start with `model`.
"""
