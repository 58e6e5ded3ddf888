"""Prepares the sections and charts of the HTML page, which `results.html` renders.

Start with `todo_view`, the first section of the page.
"""
