"""How the client authenticates: tokens, certificates, OIDC and credential plugins.

Start with `user_credentials`, which chooses the method for the user of a kubeconfig.
"""
