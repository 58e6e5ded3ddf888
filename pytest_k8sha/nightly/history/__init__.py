"""The history of problems over many nights: what is open, new and fixed, and how long fixes take.

Start with `build`.
"""
