"""The checks that answer what the loss of a whole cluster would cost."""

STANDBY_REHEARSAL = "AVL-WIF-008"
STANDBY_CREDENTIALS = "FLT-DRF-002"
RECOVERY_CHECKS = ("RST-COV-001", "RST-CLU")
"""The checks that say what is missing to rebuild a lost cluster."""
