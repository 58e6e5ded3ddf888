"""Lets a test send user traffic to its own service, and inject faults under it."""
