"""Measurements that prove whether a fault had its effect.

Start with `meters`.
"""
