"""The parts of the result of a run in the terminal, which `results.terminal.Overview` puts together.

Start with `entries`.
"""
