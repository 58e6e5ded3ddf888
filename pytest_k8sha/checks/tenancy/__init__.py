"""Checks the isolation between tenants.

Start with `forbidden_requests`, with which most checks prove a denial. Each package has the checks of one subject, and
the code that only they use. They get their tenants from `models.tenants`.
"""
