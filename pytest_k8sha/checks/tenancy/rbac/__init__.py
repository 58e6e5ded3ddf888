"""Checks what a tenant's users and service accounts may do through the API.

Start with `access_matrix`.
"""
