"""The output formats besides the HTML page and the terminal: JSON, SARIF, JUnit, OpenReports and PDF.

Start with `json_export` or `exports`.
"""
