"""Chaos experiments: their spec, preflight check, phases and engines.

Start with `experiment`, which runs the phases of one fault. `spec` says what to inject, `preflight` chooses the
targets and refuses risks, one of the `engines` or `chaos_mesh` injects and undoes the fault, and the `effects` prove
that it happened. `blocks` has the faults of a test's ``with`` blocks.
"""
