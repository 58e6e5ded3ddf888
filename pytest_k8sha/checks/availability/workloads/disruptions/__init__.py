"""Voluntary disruptions: PodDisruptionBudgets for drains, and update strategies for rollouts.

Start with `budgets` or `updates`.
"""
