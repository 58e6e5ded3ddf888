"""Follows the order of Flux and Argo CD from an empty cluster, and finds a first sync that cannot end.

Start with `model`. `cluster` and `repository` read it, and `analysis` judges it: `flux` and `argo_cd` turn each sync
into the steps of a `graph`, `needs` adds what each object needs, and `packages` what a remote chart does.
"""
