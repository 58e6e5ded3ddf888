"""Adds renamed members to classes, and lets functions accept their earlier parameters."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import wraps
from importlib import import_module
from types import FunctionType, ModuleType
from typing import Any

from pytest_k8sha._compat.attributes import locate
from pytest_k8sha._compat.deprecation import warn
from pytest_k8sha._compat.fields import FIELDS
from pytest_k8sha._compat.members import MEMBERS
from pytest_k8sha._compat.parameters import PARAMETERS


def restore(module: ModuleType, name: str) -> None:
    """Applies `MEMBERS`, `FIELDS` and `PARAMETERS` to a module. ``name`` omits the package prefix."""
    for path, current in MEMBERS.get(name, {}).items():
        _restore_member(module, path, current)

    for path, current in FIELDS.get(name, {}).items():
        _restore_field(module, path, current)

    renames_by_path: dict[str, dict[str, str]] = {}
    for entry in PARAMETERS.get(name, "").split():
        paths, _, pairs = entry.removesuffix(")").partition("(")
        renames = dict(pair.split("=") for pair in pairs.split(","))
        for path in paths.split(","):
            renames_by_path.setdefault(path, {}).update(renames)

    for path, renames in renames_by_path.items():
        owner, member = _owner(module, path)
        _accept_earlier_parameters(owner, member, path, renames)

    if name == "rules.judge":
        module.Judge.__init_subclass__ = classmethod(_keep_judge_overrides)


def _owner(module: ModuleType, path: str) -> tuple[Any, str]:
    """Returns the class or module that has ``Class.member`` or ``function``, and the name in it.

    The class or function may itself have been renamed since the row was written.
    """
    class_name, _, member = path.rpartition(".")
    if not class_name:
        return locate(module, member)

    module, class_name = locate(module, class_name)
    return getattr(module, class_name), member


def _restore_member(module: ModuleType, path: str, current: str) -> None:
    owner, member = _owner(module, path)
    if ":" not in current:
        renamed = _deprecated(vars(owner)[current], path, f"{owner.__name__}.{current}")
        setattr(owner, member, renamed)
        if isinstance(owner, type):
            _keep_overrides(owner, member, current)
        return

    adapter_module, _, adapter_name = current.partition(":")
    calls = import_module(f"pytest_k8sha._compat.{adapter_module or 'calls'}")
    adapter = getattr(calls, adapter_name)
    if hasattr(owner, member):
        setattr(owner, member, _overloaded(getattr(owner, member), adapter, path))
    else:
        setattr(owner, member, _deprecated(adapter, path, calls.REPLACEMENTS.get(adapter_name, "")))


def _restore_field(module: ModuleType, path: str, current: str) -> None:
    owner, earlier = _owner(module, path)
    field = _FieldAlias(current)
    setattr(owner, earlier, _DeprecatedProperty(field, path, f"{owner.__name__}.{current}"))


class _FieldAlias:
    """Reads and sets another attribute. On the class, it gives that attribute's default, if there is one."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is None:
            return getattr(owner, self._name, self)
        return getattr(instance, self._name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._name, value)


def _keep_overrides(owner: Any, earlier: str, current: str) -> None:
    """Lets a subclass that overrides a member by its earlier name get the calls of the current one."""
    previous_hook = vars(owner).get("__init_subclass__")

    def init_subclass(subclass: Any, /, **kwargs: Any) -> None:
        if previous_hook:
            previous_hook.__func__(subclass, **kwargs)
        else:
            super(owner, subclass).__init_subclass__(**kwargs)

        if earlier in vars(subclass) and current not in vars(subclass):
            warn(f"{owner.__name__}.{earlier}", f"{owner.__name__}.{current}")
            setattr(subclass, current, vars(subclass)[earlier])

    owner.__init_subclass__ = classmethod(init_subclass)


def _deprecated(member: Any, earlier: str, replacement: str) -> Any:
    """Returns a class member that behaves like ``member``, and warns when it is used."""
    if isinstance(member, FunctionType):

        @wraps(member)
        def call(*args: Any, **kwargs: Any) -> Any:
            warn(earlier, replacement)
            return member(*args, **kwargs)

        return call

    if isinstance(member, classmethod | staticmethod):
        return type(member)(_deprecated(member.__func__, earlier, replacement))
    if hasattr(member, "__set__"):
        return _DeprecatedProperty(member, earlier, replacement)
    return _DeprecatedAttribute(member, earlier, replacement)


class _DeprecatedAttribute:
    """A cached property or a class attribute under an earlier name. An instance can replace it with its own value."""

    def __init__(self, member: Any, earlier: str, replacement: str) -> None:
        self._member = member
        self._earlier = earlier
        self._replacement = replacement

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if (
            instance is not None
        ):  # tools such as `inspect` and `mock` read every attribute of a class
            warn(self._earlier, self._replacement)
        if hasattr(self._member, "__get__"):
            return self._member.__get__(instance, owner)
        return self._member


class _DeprecatedProperty(_DeprecatedAttribute):
    """A property or a slot under an earlier name."""

    def __set__(self, instance: object, value: object) -> None:
        warn(self._earlier, self._replacement)
        self._member.__set__(instance, value)


def _keep_judge_overrides(subclass: Any) -> None:
    """Lets a subclass of `Judge` that overrides ``bad`` get the calls of ``failed``, and likewise for the others.

    The package calls only the current names. ``super().bad`` runs the code of `Judge`, so there is no recursion.
    """
    for path, current in MEMBERS["rules.judge"].items():
        earlier = path.removeprefix("Judge.")
        for base in subclass.__mro__:
            if current in vars(base):
                break
            if earlier in vars(base):
                warn(path, f"Judge.{current}")
                setattr(subclass, current, _adapt_override(vars(base)[earlier], current))
                break

    if "that" in vars(subclass):
        subclass.that = _adapt_override(subclass.that, "that")


def _adapt_override(override: Any, method: str) -> Any:
    """Lets an override of ``bad`` or ``that`` take ``seen`` by position. Earlier releases passed it only by name."""
    from inspect import signature

    position = {"failed": 2, "that": 3}.get(method)
    if position is None or _accepts(signature(override), *range(position + 1)):
        return override

    @wraps(override)
    def call(*args: Any, **kwargs: Any) -> Any:
        if len(args) > position:
            return override(*args[:position], seen=args[position], **kwargs)
        return override(*args, **kwargs)

    return call


def _accept_earlier_parameters(owner: Any, member: str, path: str, renames: dict[str, str]) -> None:
    """Replaces a function, a method or the constructor of a class with one that also takes the earlier keywords."""
    current = getattr(owner, member)
    if isinstance(current, type):
        _accept_earlier_parameters(current, "__init__", path, renames)
        return

    function = getattr(current, "__func__", current)

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        renamed = {}
        for earlier, new in renames.items():
            if earlier in kwargs:
                warn(f"{path}({earlier}=...)", f"{path}({new}=...)")
                renamed[new] = kwargs.pop(earlier)

        # `dataclasses.replace` adds the present value of each field, under its current name.
        if renamed and sys._getframe(1).f_globals.get("__name__") == "dataclasses":  # noqa: SLF001 - documented
            return function(*args, **(kwargs | renamed))

        # Two mappings, so that a call with both names raises TypeError.
        return function(*args, **kwargs, **renamed)

    vars(call)["earlier_parameters"] = renames  # for the tests that compare signatures

    kind = type(vars(owner).get(member))
    if kind in {classmethod, staticmethod}:
        setattr(owner, member, kind(call))
    else:
        setattr(owner, member, call)


def _overloaded(
    current: Callable[..., Any], adapter: Callable[..., Any], path: str
) -> Callable[..., Any]:
    """Returns a method that passes the calls with an earlier signature to ``adapter``, and the rest to ``current``."""
    from inspect import signature  # slow to import, and most commands load no such class

    earlier_signature = signature(adapter)
    current_signature = signature(current)

    @wraps(current)
    def call(*args: Any, **kwargs: Any) -> Any:
        if not _accepts(earlier_signature, current, *args, **kwargs):
            return current(*args, **kwargs)

        # If a call fits both signatures, only the adapter can tell whether it is an earlier one.
        if not _accepts(current_signature, *args, **kwargs):
            parameters = ", ".join(name for name in current_signature.parameters if name != "self")
            warn(f"this signature of {path}", f"{path}({parameters})")
        return adapter(current, *args, **kwargs)

    vars(call)["earlier_call"] = adapter  # for the tests that compare signatures
    return call


def _accepts(signature: Any, /, *args: Any, **kwargs: Any) -> bool:
    try:
        signature.bind(*args, **kwargs)
    except TypeError:
        return False
    return True
