"""The business continuity files: impact analysis, drill calendar and improvements."""
