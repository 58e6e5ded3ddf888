"""The names of the undo handlers. Journals store them, so they never change."""

from __future__ import annotations

MESH = "chaos-mesh"
COMMAND = "command"
MARK = "mark"
IMAGES = "images"
ACTION = "failover-plan"
HOME = "failover-home"
PATCH = "failover-object"
BOOK = "failover-book"

TABLES = "database-tables"
"""Drops the test tables of a database."""
STOPPED_CONTAINER = "stopped-container"
OUT_OF_SERVICE = "out-of-service"

GUEST_OBJECT = "guest-object"
"""An object that a check created in an existing guest cluster."""

RESTORED_PODS = "restored-pods"
"""Stops the pods of a test restore, before their NetworkPolicy is deleted."""
