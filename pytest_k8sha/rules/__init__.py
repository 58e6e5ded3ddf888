"""How a check is declared and gets its verdict, and the rules about workloads, tenants and manifests.

Start with `catalogue`, which has ``@check``, and `judge`.
"""
