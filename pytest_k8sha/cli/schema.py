"""``k8sha schema``: the JSON Schema of the files that users write, for their editors."""

from __future__ import annotations

from importlib import import_module
from typing import Any

import click

from pytest_k8sha.cli import console, options

KINDS = {
    "fleet": "a fleet file (`--fleet`)",
    "tenant": "tenant.yaml of a tenant's template",
    "experiment": "an experiment: a fault with targets, a blast radius and a rollback",
    "tenants": "a mapping file: existing tenants, and the identities that act as them",
    "prices": "a price file: the hourly cost of the resources that tenants request",
    "restore": "a restore plan (`--k8sha-restore`)",
    "federation": "what the clusters of a fleet share (`--k8sha-federation`)",
    "failover": "a failover plan (`--k8sha-failover`)",
    "monitoring": "a monitoring plan (`--k8sha-monitoring`)",
    "drill": "a drill (`*.drill.yaml`)",
    "bia": "a BIA file: services, their objectives, and how they recover",
    "schedule": "a calendar of drills",
    "improvements": "improvements that result from drills, incidents and reviews",
    "incidents": "incidents with their timelines",
    "exceptions": "accepted findings (`--exceptions`)",
    "mutant": "a mutant: a broken set-up that a check must fail on",
    "controls": "the mapping of drills to the controls of compliance frameworks",
    "local": "the options of a cluster of the provider local",
    "context": "the options of a cluster of the provider context",
}

_MODELS = {
    "tenant": "pytest_k8sha.models.tenants.template:TenantFile",
    "tenants": "pytest_k8sha.models.tenants.discovery.mapping:MappingFile",
    "prices": "pytest_k8sha.models.tenants.resource_usage.prices:Prices",
    "exceptions": "pytest_k8sha.results.exceptions.rules:ExceptionsFile",
    "controls": "pytest_k8sha.drills.controls:ControlMapping",
    "mutant": "pytest_k8sha.checks.mutants:Mutant",
    "experiment": "pytest_k8sha.experiments.faults.spec:ExperimentSpec",
    "restore": "pytest_k8sha.experiments.backups.plan:Plan",
    "federation": "pytest_k8sha.experiments.federation.plan:Plan",
    "failover": "pytest_k8sha.experiments.failover.plan:Plan",
    "monitoring": "pytest_k8sha.experiments.monitoring.plan:MonitoringPlan",
    "bia": "pytest_k8sha.models.impact_analysis.bia:Bia",
    "schedule": "pytest_k8sha.drills.continuity.schedule:Schedule",
    "improvements": "pytest_k8sha.drills.continuity.improvements:Tracking",
    "incidents": "pytest_k8sha.drills.continuity.incidents:Log",
}
"""The model of each file type whose schema needs no changes. Only the requested one is imported."""


@click.command("schema", cls=options.Command)
@click.argument("kind", type=click.Choice(list(KINDS)))
def schema(kind: str) -> None:
    """Print the JSON Schema (draft 2020-12) of a file type."""
    console.dump(of(kind))


def of(kind: str) -> dict[str, Any]:
    """Returns the schema of one of `KINDS`."""
    if kind in _MODELS:
        module, _, name = _MODELS[kind].partition(":")
        model_schema = getattr(import_module(module), name).model_json_schema()
    elif kind == "fleet":
        model_schema = _fleet()
    elif kind == "drill":
        model_schema = _drill()
    else:
        model_schema = _provider(kind)
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **model_schema,
        "description": KINDS[kind],
    }


def _fleet() -> dict[str, Any]:
    """Returns the fleet schema, in which each provider and each tenancy model allows only its own keys."""
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.spec import FleetSpec
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    schema = FleetSpec.model_json_schema()
    definitions = schema["$defs"]
    providers = {name: _provider(name) for name in Registry().names}
    default = definitions["ClusterSpec"]["properties"]["provider"]["default"]
    _restrict(definitions, "ClusterSpec", "provider", providers, default)

    models = Models()
    keys = {name: models.get(name).options.model_json_schema() for name in models.names}
    _restrict(definitions, "TenantSpec", "model", keys)
    return schema


def _restrict(
    definitions: dict[str, Any], spec: str, key: str, schemas: dict[str, Any], default: str = ""
) -> None:
    """Lets a spec have only the further keys of the schema that its ``key`` names."""
    order = definitions[spec]
    order["allOf"] = []
    for name, schema in schemas.items():
        definitions |= schema.get("$defs", {})
        is_named: dict[str, Any] = {"properties": {key: {"const": name}}}
        if name != default:
            is_named["required"] = [key]
        order["allOf"].append(
            {"if": is_named, "then": {"properties": schema.get("properties", {})}}
        )

    order["properties"][key]["enum"] = list(schemas)
    # Unlike additionalProperties, unevaluatedProperties also sees the keys that allOf allows.
    order.pop("additionalProperties", None)
    order["unevaluatedProperties"] = False


def _drill() -> dict[str, Any]:
    """Returns the drill schema, whose clusters are those of the fleet schema."""
    from pytest_k8sha.drills.spec import DrillSpec

    schema = DrillSpec.model_json_schema()
    fleet = _fleet()
    schema["$defs"] |= fleet["$defs"]
    schema["properties"]["clusters"] = fleet["properties"]["clusters"]
    return schema


def _provider(name: str) -> dict[str, Any]:
    """Returns the schema of a provider's options."""
    from pytest_k8sha.clusters.providers.registry import Registry

    # Both spellings are read: node-grace and node_grace.
    model = Registry().get(name).options
    schema = model.model_json_schema(by_alias=True)
    schema["properties"] = (
        schema["properties"] | model.model_json_schema(by_alias=False)["properties"]
    )
    return schema
