"""The directory of a session. No path of a job leads out of it.

First the text of a path is judged, then every part of it on the disk: none may be a link. A path is never repaired.
Messages show it as the job gave it, because an absolute one would tell the gateway about this host.
"""

from __future__ import annotations

import os
import re
import stat
import unicodedata
from pathlib import Path

from .errors import TaskError

MAX_PATH_BYTES = 1_024
MAX_NAME_BYTES = 255

_INVISIBLE = re.compile("[\0-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff]")
_STRAY_JOINER = re.compile("(^|[\0-\x7f\u200c\u200d])[\u200c\u200d]|[\u200c\u200d]($|[\0-\x7f])")
"""Some languages and emoji need joiners, between characters beyond ASCII."""
_ESCAPED = re.compile(r"%(?:25)*(?:2e|2f|5c|00)", re.IGNORECASE)


class Workspace:
    """A directory that no path can leave."""

    def __init__(self, folder: str | os.PathLike[str]) -> None:
        self.folder = Path(folder)
        if not self.folder.is_absolute():
            raise ValueError("the folder of a workspace must be absolute")

    def input(self, path: str) -> Path:
        """An existing regular file. Raises `TaskError` with the type `invalid_path`."""
        place, entry = self._look(path, _parts(path))
        if entry is None:
            raise _invalid(path, "it does not exist")
        if not stat.S_ISREG(entry.st_mode):
            raise _invalid(path, "it is no regular file")
        return place

    def output(self, path: str) -> Path:
        """A file that may be written: missing or regular. Missing folders above it are made."""
        parts = _parts(path)
        if not parts:
            raise _invalid(path, "it is the directory of the session itself")
        for count in range(1, len(parts)):
            folder, entry = self._look(path, parts[:count])
            if entry is None:
                folder.mkdir(mode=0o700, exist_ok=True)
                _, entry = self._look(path, parts[:count])
            if entry is None or not stat.S_ISDIR(entry.st_mode):
                raise _invalid(path, f"{'/'.join(parts[:count])} is no folder")
        place, entry = self._look(path, parts)
        if entry is not None and not stat.S_ISREG(entry.st_mode):
            raise _invalid(path, "it is no regular file")
        return place

    def _look(self, path: str, parts: list[str]) -> tuple[Path, os.stat_result | None]:
        """What lies at a path. None when nothing does."""
        place = self.folder
        entry: os.stat_result | None = None
        for part in parts:
            place /= part
            try:
                entry = place.lstat()
            except FileNotFoundError:
                return self.folder.joinpath(*parts), None
            except NotADirectoryError:
                raise _invalid(path, "it leads through a file") from None
            if stat.S_ISLNK(entry.st_mode):
                raise _invalid(path, "it leads through a symbolic link")
            if stat.S_ISREG(entry.st_mode) and entry.st_nlink != 1:
                raise _invalid(path, "it is a hard link")
        return place, entry if parts else self.folder.lstat()


def _invalid(path: object, problem: str) -> TaskError:
    shown = repr(path[:200]) if isinstance(path, str) else type(path).__name__
    return TaskError("invalid_path", f"{shown}: {problem}")


def _parts(path: object) -> list[str]:
    """The parts of a path that may be looked up. Raises `TaskError`."""
    if not isinstance(path, str) or not path:
        raise _invalid(path, 'a path must be a string, such as "clip.mp4"')
    problem = _problem(path)
    if problem is not None:
        raise _invalid(path, problem)
    return [part for part in path.split("/") if part not in ("", ".")]


def _problem(path: str) -> str | None:
    try:
        if len(path.encode()) > MAX_PATH_BYTES:
            return f"a path may have {MAX_PATH_BYTES} bytes"
    except UnicodeEncodeError:
        return "it is not valid Unicode"
    if _INVISIBLE.search(path) or _STRAY_JOINER.search(path):
        return "it has control, direction or zero-width characters"
    if ":" in path or "\\" in path:
        return 'it has ":" or a backslash'
    if path[0] in "/~-":
        return f'it begins with "{path[0]}"; write it relative to the session, with "./" in front'
    if _ESCAPED.search(path):
        return "it has %2e, %2f, %5c or %00; write the characters themselves"
    return next((fault for fault in map(_part_problem, path.split("/")) if fault), None)


def _part_problem(part: str) -> str | None:
    if part in ("", "."):
        return None
    if len(part.encode()) > MAX_NAME_BYTES:
        return f"each part of a path may have {MAX_NAME_BYTES} bytes"
    folded = unicodedata.normalize("NFKC", part)
    if folded.strip() in (".", "..") or re.search(r"[/\\:]", folded):
        return "it has a parent folder, or look-alikes of separators"
    return "a part of it ends with a blank, which some tools drop" if folded.endswith(" ") else None
