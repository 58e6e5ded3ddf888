"""Tenants: their identities, their creation from a template, and their permissions."""
