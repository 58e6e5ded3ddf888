"""The business continuity files: impact analysis, drill calendar and improvements.

Start with `bia`, the business impact analysis.
"""
