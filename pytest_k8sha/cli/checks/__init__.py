"""The commands that run checks, on clusters, on their copies and on manifests.

Start with `run`. `run_request` has the steps that ``check`` and ``whatif`` share with it.
"""
