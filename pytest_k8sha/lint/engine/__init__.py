"""Code that all linters share: findings, schema checks, text edits and output formats.

Start with `finding`.
"""
