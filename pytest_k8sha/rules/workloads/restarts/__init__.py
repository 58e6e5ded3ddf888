"""Rules that predict whether a running workload would start again.

Start with `next_pods`. `earlier_templates` and `class_defaults` complete its prediction.
"""
