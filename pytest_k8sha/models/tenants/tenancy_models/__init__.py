"""Tenancy models: how tenants are created, and what isolation they promise. Each model has its own module.

Start with `namespace`.
"""
