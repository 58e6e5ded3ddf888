"""What pytest shows: progress, failure messages, the terminal summary and the page of pytest-html.

Start with `pytest_reports`.
"""
