"""Keeps a user's test from passing by mistake, such as with a block that is never entered or a result that is ignored.

Start with `blocks`.
"""
