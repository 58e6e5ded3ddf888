"""Runs experiments with Chaos Mesh.

Start with `engine`.
"""
