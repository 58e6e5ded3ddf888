"""The usage and cost of tenants as bars and totals, built only from the tables that a check recorded."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Annotated, Any

from pytest_k8sha.results.fields import Else, Finite, reader

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result

QUOTAS, COSTS = "use of quotas", "cost"
"""The names of the tables in the record (`pytest_k8sha.models.tenants.resource_usage.usage` writes them)."""

BARS_SHOWN = 200
"""The maximum number of bars per result, fullest first."""
TENANTS_SHOWN = 200
STATES = {"ok": "passed", "warning": "inconclusive", "full": "failed"}
"""The style of a bar for each recorded state."""
_number = reader(Annotated[Finite, Else(0.0)])


@dataclass(frozen=True)
class Bar:
    """One resource of one quota. ``width`` is the usage in tenths of a percent, at most 1000."""

    tenant: str
    place: str
    text: str
    state: str
    look: str
    width: int


@dataclass
class Account:
    """The cost of one tenant: each item as text, the total, and a bar width relative to the most expensive tenant."""

    tenant: str
    items: list[str] = field(default_factory=list)
    total: float = 0.0
    currency: str = ""
    width: int = 0


@dataclass
class Usage:
    """What one result recorded. ``omitted`` counts bars and tenants that are in the record only."""

    result: Result
    bars: list[Bar]
    accounts: list[Account]
    omitted: int = 0


def usages(results: Iterable[Result]) -> list[Usage]:
    """Returns the usage from each result that recorded one of the tables."""
    sections = []
    for result in results:
        bars = _bars(result.tables.get(QUOTAS, []))
        accounts = _accounts(result.tables.get(COSTS, []))
        if bars or accounts:
            omitted = max(0, len(bars) - BARS_SHOWN) + max(0, len(accounts) - TENANTS_SHOWN)
            sections.append(Usage(result, bars[:BARS_SHOWN], accounts[:TENANTS_SHOWN], omitted))
    return sections


def _bars(rows: Iterable[Mapping[str, Any]]) -> list[Bar]:
    """Returns a bar for each row of the table of quotas, the fullest first."""
    bars = []
    for row in rows:
        percent = _number(row.get("percent"))
        state = str(row.get("state", ""))
        bars.append(
            Bar(
                tenant=str(row.get("tenant", "")),
                place=f"{row.get('resource', '')} of {row.get('quota', '')} in {row.get('namespace', '')}",
                text=f"{row.get('used', '?')} of {row.get('hard', '?')}, {percent:g} %",
                state=state,
                look=STATES.get(state, "none"),
                width=round(min(100.0, max(0.0, percent)) * 10),
            )
        )

    return sorted(bars, key=lambda bar: (-bar.width, bar.tenant, bar.place))


def _accounts(rows: Iterable[Mapping[str, Any]]) -> list[Account]:
    """Adds up the rows of the table of costs by tenant, the most expensive first."""
    by_tenant: dict[str, Account] = {}
    for row in rows:
        tenant = str(row.get("tenant", ""))
        account = by_tenant.setdefault(tenant, Account(tenant))
        cost = _number(row.get("cost"))
        account.total = round(account.total + cost, 2)
        account.currency = str(row.get("currency", ""))
        amount, price, hours = (_number(row.get(key)) for key in ("amount", "price", "hours"))
        quantity = f"{row.get('item', '')}: {amount:g} {row.get('unit', '')}"
        account.items.append(f"{quantity} * {price:g} * {hours:g} h = {cost:.2f}")

    most = max((account.total for account in by_tenant.values()), default=0.0)
    for account in by_tenant.values():
        account.width = round(account.total / most * 1000) if most else 0

    return sorted(by_tenant.values(), key=lambda account: (-account.total, account.tenant))
