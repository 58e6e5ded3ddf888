"""Evidence for an auditor: a signed archive of a record, its report and its OSCAL documents.

Start with `pack`.
"""
