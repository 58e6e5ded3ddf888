"""Checks that the pods of one tenant cannot connect to those of another.

Start with `network`, whose checks judge the real connections of a `survey`. `written_connections` evaluates the
policies without sending traffic.
"""
