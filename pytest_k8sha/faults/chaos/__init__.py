"""Chaos experiments: their spec, preflight check, phases, built-in engines and linter.

Start with `experiment`, which runs the phases of one fault. `spec` says what to inject, `preflight` chooses the
targets and refuses risks, one of the `engines` injects and undoes the fault, and the `effects` prove that it
happened. `runner` runs several experiments while a probe measures a service.
"""
