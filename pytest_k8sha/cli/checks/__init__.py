"""The commands that run checks, on clusters, on their copies and on manifests.

Start with `run`. `run_output` prints the result for it, and for ``check`` and ``whatif``.
"""
