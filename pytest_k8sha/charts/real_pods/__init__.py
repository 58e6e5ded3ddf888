"""What only running pods show about an upgrade: failed requests, lost data, and restarts by an operator.

Start with `observer`.
"""
