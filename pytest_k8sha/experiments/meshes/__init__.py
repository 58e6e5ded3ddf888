"""Service meshes: what a system says about its mesh, and the pods with which the shared trials send requests.

Start with `mesh`.
"""
