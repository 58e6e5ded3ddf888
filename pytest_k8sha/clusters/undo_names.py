"""The names of the undo handlers. Journals store them, so they never change."""

from __future__ import annotations

MESH, COMMAND, MARK, IMAGES = "chaos-mesh", "command", "mark", "images"
ACTION, HOME, PATCH, BOOK = "failover-plan", "failover-home", "failover-object", "failover-book"

TABLES = "database-tables"
"""Drops the test tables of a database."""
STOPPED_CONTAINER, OUT_OF_SERVICE = "stopped-container", "out-of-service"

GUEST_OBJECT = "guest-object"
"""An object that a check created in an existing guest cluster."""
