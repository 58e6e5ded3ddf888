"""How requests reach a workload: Services, Ingresses and routes.

Start with `service_frontends`.
"""
