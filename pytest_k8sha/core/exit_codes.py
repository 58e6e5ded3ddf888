"""The exit codes of a command that belong to no error. Each `K8shaError` has its own."""

INTERRUPTED = 130
NOTHING_EVALUATED = 5
"""The same code that pytest returns when it collects no test."""
