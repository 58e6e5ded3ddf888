"""Formats network addresses."""

from __future__ import annotations


def join_host_port(host: str, port: int | str) -> str:
    """Returns ``host:port``, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
