"""This process and its children: programs, threads, signals, open files and memory.

Start with `processes`, the only module that starts and ends programs.
"""
