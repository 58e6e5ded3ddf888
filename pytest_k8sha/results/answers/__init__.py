"""Answers the four questions with which every report opens, from the data of its records.

Start with `model`, then `questions`. Each question has a module with its rules.
"""
