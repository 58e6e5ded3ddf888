"""Lays out a run as HTML.

Start with `run_page`. `rendering` fills in the `templates`, and most other modules prepare one section.
"""
