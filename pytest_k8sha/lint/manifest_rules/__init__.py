"""The lint rules for Kubernetes' own kinds that look beyond the schema of one object.

Start with `duplicates`, a short example. The rules of an outside system belong in its folder of `systems`.
"""
