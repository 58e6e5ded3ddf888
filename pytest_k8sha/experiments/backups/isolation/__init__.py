"""Keeps a test restore, whose objects and Secrets are those of production, from acting on production.

`kinds` selects the objects that may be restored. `namespaces` isolates their pods: `policies` has the NetworkPolicy,
`startup_delay` covers the time until it applies to a new pod, `bypasses` finds what gets around it, and `enforcement`
tests it with real packets.
"""
