"""The business continuity files: the plan, the drill calendar and improvements.

Start with `files`.
"""
