"""The extension points of the linter, and the lint rules that several systems share.

Start with `system_rules`.
"""
