"""Renders a Helm chart. If helm fails, renders changed copies of the chart to find out whether it is broken.

Start with `diagnosis`.
"""
