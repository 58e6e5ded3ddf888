"""What a user may do: RBAC rules, access reviews, and the binding that grants a permission.

Start with `access`.
"""
