"""What both lint commands share: findings, their result, schema checks, text edits and the fixer.

Start with `finding`.
"""
