"""The compliance controls that the restore checks provide evidence for."""

BACKUP = ["SOC2:A1.2", "ISO-27001:A.8.13", "NIST-800-53r5:CP-9", "DORA:12"]
BACKUP_STORAGE = [
    "SOC2:A1.2",
    "ISO-27001:A.8.13",
    "NIST-800-53r5:CP-9",
    "NIST-800-53r5:CP-6",
    "DORA:12",
]
RESTORE = ["SOC2:A1.3", "ISO-27001:A.8.13", "NIST-800-53r5:CP-4", "NIST-800-53r5:CP-10", "DORA:12"]
CLUSTER_RESTORE = [
    "SOC2:A1.3",
    "ISO-27001:A.8.13",
    "ISO-27001:A.5.30",
    "NIST-800-53r5:CP-4",
    "NIST-800-53r5:CP-10",
    "DORA:12",
]
CONTINUITY = [
    "ISO-22301:8.2.2",
    "ISO-22301:8.3",
    "SOC2:A1.3",
    "NIST-800-34:3.2",
    "NIST-800-53r5:CP-2",
    "DORA:11",
]
