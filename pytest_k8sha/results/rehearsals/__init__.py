"""The answer of rehearsals on a copy: a list of sentences, and a heat map of workload by loss.

Start with `answer`.
"""
