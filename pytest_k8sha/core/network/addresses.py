"""Recognizes and formats network addresses."""

from __future__ import annotations

from ipaddress import ip_address


def is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def join_host_port(host: str, port: int | str) -> str:
    """Returns ``host:port``, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
