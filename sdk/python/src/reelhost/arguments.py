"""Makes the arguments of a job fit the annotation of its handler: a dict, or a dataclass whose fields are checked."""

from __future__ import annotations

import dataclasses
import enum
import inspect
import itertools
import logging
import os
import sys
import types
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path, PurePath
from typing import Any, Literal, Union

from .errors import TaskError

_NAMES = {str: "a string", bool: "true or false", int: "a whole number", float: "a number", type(None): "null"}
_UNIONS = (Union, types.UnionType)


class _Misfit(TaskError):
    def __init__(self, place: str, wanted: str) -> None:
        super().__init__("invalid_args", f"{place}: must be {wanted}")
        self.place = place
        self.wanted = wanted


def reader_of(handler: Callable[..., Any]) -> Callable[[dict[str, Any]], Any]:
    """What turns the arguments of a job into the first parameter of this handler."""
    wanted = _annotation_of(handler)
    if not dataclasses.is_dataclass(wanted):
        return lambda args: args
    typing.get_type_hints(wanted)
    return lambda args: _read(wanted, args, "args", True)


def warn_of_annotations(handler: Callable[..., Any]) -> None:
    """Logs each annotation of the arguments that `reader_of` cannot honour."""
    wanted = _annotation_of(handler)
    faults: list[str] = []
    if dataclasses.is_dataclass(wanted):
        faults += _unreadable(wanted, "args", set())
    elif wanted is not inspect.Parameter.empty and not _is_json(wanted):
        faults.append(f"args will be a plain dict, and no {_shown(wanted)}; use a dataclass, or convert it yourself")
    for fault in faults:
        logging.getLogger("reelhost").warning("handler %s: %s", getattr(handler, "__name__", "of a task"), fault)


def _annotation_of(handler: Callable[..., Any]) -> Any:
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        signature = inspect.signature(handler, annotation_format=Format.FORWARDREF)
    else:
        signature = inspect.signature(handler)
    parameters = list(signature.parameters.values())
    if len(parameters) < 2:
        raise TypeError(f"{handler!r} must take (args, job)")
    # Only this annotation must be there at run time. Others may be imported for a type checker alone.
    first = types.SimpleNamespace(__annotations__={"args": parameters[0].annotation})
    return typing.get_type_hints(first, getattr(inspect.unwrap(handler), "__globals__", {}))["args"]


def _is_json(wanted: Any) -> bool:
    """Whether a JSON value can have this type without a conversion."""
    kind = typing.get_origin(wanted) or wanted
    if kind is Literal or kind is Any or typing.is_typeddict(kind):
        return True
    # Of an alias or a type variable nothing is known.
    is_plain = kind in (*_NAMES, *_UNIONS, list, dict, object) or inspect.isabstract(kind) or not isinstance(kind, type)
    return is_plain and all(map(_is_json, typing.get_args(wanted)))


def _unreadable(wanted: Any, place: str, seen: set[Any]) -> Iterator[str]:
    kind, inner = typing.get_origin(wanted) or wanted, typing.get_args(wanted)
    if dataclasses.is_dataclass(wanted):
        if wanted in seen:
            return
        try:
            hints = typing.get_type_hints(wanted)
        except (NameError, TypeError, AttributeError, SyntaxError) as error:
            yield f"the annotations of {place} cannot be read: {error}"
            return
        for field in dataclasses.fields(wanted):
            if field.init:
                yield from _unreadable(hints.get(field.name, Any), f"{place}.{field.name}", seen | {wanted})
    elif kind in (*_UNIONS, list, tuple) or (kind in (dict, Mapping) and inner[:1] in ((), (str,), (Any,))):
        for member in inner:
            yield from _unreadable(member, place, seen)
    elif not (
        kind in (*_NAMES, Any, object, Literal, Ellipsis, os.PathLike)
        or _is_a(kind, (PurePath, enum.Enum))
        or (inspect.isabstract(kind) and _is_json(wanted))
    ):
        yield f"{place} cannot be read as {_shown(wanted)}; use a JSON type, a Path, an Enum or a dataclass"


def _shown(wanted: Any) -> str:
    return str(wanted if typing.get_args(wanted) else getattr(wanted, "__name__", wanted))


def _is_a(kind: Any, base: type | tuple[type, ...]) -> bool:
    return isinstance(kind, type) and issubclass(kind, base)


def _read(wanted: Any, value: Any, place: str, converts: bool) -> Any:
    """The value as the annotation wants it. Raises `TaskError` with the place of what does not fit.

    Without `converts`, nothing fits a path or an enum.
    """
    origin, inner = typing.get_origin(wanted), typing.get_args(wanted)
    kind = origin or wanted
    if wanted is Any or wanted is object:
        return value
    if origin in _UNIONS:
        return _read_any(inner, value, place, converts)
    if origin is Literal:
        return _read_member(inner, value, place, converts)
    if dataclasses.is_dataclass(wanted):
        return _read_dataclass(wanted, value, place, converts)
    if _is_a(kind, enum.Enum):
        return _read_member(tuple(kind), value, place, converts)
    if kind is os.PathLike or _is_a(kind, PurePath):
        # An empty path would become the working directory.
        if converts and isinstance(value, str) and value:
            return Path(value) if kind is os.PathLike else kind(value)
        raise _Misfit(place, "a path")
    if wanted is float and type(value) is int:
        return float(value)
    if kind in (list, tuple) and isinstance(value, list):
        wants: Iterator[Any] = itertools.repeat(inner[0] if inner else Any)
        if kind is tuple and inner and inner[-1] is not Ellipsis:
            if len(inner) != len(value):
                raise _Misfit(place, f"an array of {len(inner)}")
            wants = iter(inner)
        return kind(_read(next(wants), member, f"{place}[{at}]", converts) for at, member in enumerate(value))
    if kind in (dict, Mapping) and isinstance(value, dict):
        member_type = inner[1] if inner else Any
        return {key: _read(member_type, member, f"{place}.{key}", converts) for key, member in value.items()}
    if type(value) is kind or (inspect.isabstract(kind) and isinstance(value, kind)):
        return value
    if kind in (list, tuple, Sequence):
        raise _Misfit(place, "an array")
    if kind in (dict, Mapping):
        raise _Misfit(place, "an object")
    raise _Misfit(place, _NAMES.get(kind) or f"a {_shown(wanted)}, which the SDK cannot make of this value")


def _read_member(members: tuple[Any, ...], value: Any, place: str, converts: bool) -> Any:
    values = [member.value if converts and isinstance(member, enum.Enum) else member for member in members]
    if value in values and (type(value) in map(type, values) or (type(value) is int and float in map(type, values))):
        member = members[values.index(value)]
        return member if isinstance(member, enum.Enum) else value
    raise _Misfit(place, f"one of {', '.join(map(repr, values))}")


def _read_any(choices: tuple[Any, ...], value: Any, place: str, converts: bool) -> Any:
    """A choice that needs no conversion wins, so `Path | str` gives a string."""
    for converting in (False, True) if converts else (False,):
        wants: list[str] = []
        inner_fault: TaskError | None = None
        for choice in choices:
            try:
                return _read(choice, value, place, converting)
            except TaskError as error:
                if isinstance(error, _Misfit) and error.place == place:
                    wants.append(error.wanted)
                else:
                    inner_fault = error
    raise inner_fault or _Misfit(place, " or ".join(dict.fromkeys(wants)))


def _read_dataclass(wanted: Any, value: Any, place: str, converts: bool) -> Any:
    if not isinstance(value, dict):
        raise _Misfit(place, "an object")
    hints = typing.get_type_hints(wanted)
    fields = {field.name: field for field in dataclasses.fields(wanted) if field.init}
    unknown = next((name for name in value if name not in fields), None)
    if unknown is not None:
        raise TaskError("invalid_args", f"{place}.{unknown}: unknown; known are {', '.join(fields)}")
    for name, field in fields.items():
        optional = field.default is not dataclasses.MISSING or field.default_factory is not dataclasses.MISSING
        if name not in value and not optional:
            raise TaskError("invalid_args", f"{place}.{name}: missing")
    read = {name: _read(hints[name], member, f"{place}.{name}", converts) for name, member in value.items()}
    try:
        return wanted(**read)
    except ValueError as error:
        # The dataclass checks itself in __post_init__.
        raise TaskError("invalid_args", f"{place}: {error}") from error
