"""What all other packages use: errors, core types, settings, time, processes, files, YAML and safety.

Start with `model` and `errors`. The rules that Kubernetes defines are in the package `kubernetes`.
"""
