"""The permissions and connections that a finding reports, as data.

An exception lists them only in its subject, its cause code and its targets, as a finding does. No other package reads
that notation. Start with `claims`.
"""
