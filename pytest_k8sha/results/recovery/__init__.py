"""Shows what the loss of a cluster would cost: the recovery point of each piece of data, and the standby's answer.

Start with `table`, which joins the recorded `rows` to the real restores of `restore_log`.
"""
