"""Fixes for the failed findings of the read-only tenancy checks. There is no fix without the permission to read what
it depends on."""
