"""The clients that send a probe's requests, one for each protocol. None of them retries, which would hide a failure.

Start with `protocols`, which has HTTP, TCP and DNS.
"""
