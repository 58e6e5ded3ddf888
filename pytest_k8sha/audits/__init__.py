"""Evidence for an auditor: a signed archive of a record, its report and its OSCAL documents.

Start with `pack`. For a period, `night_runs` and `drills.continuity.history` compare the records with the index of
runs, and `irregularities` names the differences.
"""
