"""Answers `can_reach` with real connections. Start with `trial`.

`targets` lists the addresses and ports to try, and `sources` starts the probes that connect to them. `attempts` sends
the packets, `controls` shows that both ends work, `conclusion` derives the result, and `loopholes` names what it
cannot rule out. The model of the policies in `network` only chooses what to try, and explains what was observed.
"""
