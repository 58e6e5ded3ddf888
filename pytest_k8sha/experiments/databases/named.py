"""The entries of ``databases:`` in the restore plan. They name what discovery cannot find out."""

from __future__ import annotations

from typing import Annotated, Literal, Self

from pydantic import Field, field_validator, model_validator

from pytest_k8sha.core.plan_file import PlanModel, Seconds
from pytest_k8sha.experiments.databases.engine import DATABASE_ENGINES


class NamedDatabase(PlanModel):
    """A database that discovery misses, or whose credentials or objectives it cannot know."""

    engine: str = Field(description="the database product, such as PostgreSQL")
    namespace: str = Field(min_length=1)
    name: str = Field(min_length=1, description="the name in reports")
    selector: dict[str, str] = Field(min_length=1, description="the labels of its pods")
    container: str = Field(
        "", description="the container that runs the server; by default it is discovered"
    )
    port: int = Field(0, ge=0, le=65535, description="the server's port, if it is not the default")
    user: str = Field(
        "", description="a user that may create tables and read the replication status"
    )
    password_env: str = Field(
        "",
        pattern=r"^([A-Za-z_][A-Za-z0-9_]*)?$",
        description="the container's variable that holds the password",
    )
    password_file: str = Field("", description="the file in the container that holds the password")
    failover: bool | None = Field(
        None, description="whether something promotes a replica automatically"
    )
    rpo: Seconds = Field(
        0.0, description="how many seconds of acknowledged writes a failover may lose"
    )
    wait_for_replicas: int = Field(
        0,
        ge=0,
        description="for how many replicas the application waits after each write, as with the command WAIT",
    )
    endpoints: (
        list[Annotated[str, Field(pattern=r"^[a-z][a-z0-9-]*(\.[a-z0-9-]+)?:[1-9][0-9]{0,4}$")]]
        | None
    ) = Field(
        None,
        description="the Services that applications write to, as NAME:PORT or NAME.NAMESPACE:PORT",
    )
    clients_reconnect: bool = Field(
        default=False, description="whether applications reconnect if a server is read-only"
    )
    prevents: list[
        Literal["stale-read", "value-vanished", "own-write-missing", "impossible-read"]
    ] = Field([], description="the anomalies in reads that the application cannot tolerate")

    @field_validator("engine")
    @classmethod
    def _known_engine(cls, name: str) -> str:
        names = {engine.name.casefold(): engine.name for engine in DATABASE_ENGINES}
        if name.casefold() not in names:
            raise ValueError(
                f"{name!r} is not a supported database; allowed: {', '.join(sorted(names.values()))}"
            )
        return names[name.casefold()]

    @model_validator(mode="after")
    def _applies_to_engine(self) -> Self:
        for key, ability in (("wait_for_replicas", "clients_can_wait"), ("endpoints", "proxies")):
            names = sorted(engine.name for engine in DATABASE_ENGINES if getattr(engine, ability))
            if getattr(self, key) and self.engine not in names:
                raise ValueError(
                    f"{key} does not apply to {self.engine}; allowed for: {', '.join(names)}"
                )
        return self
