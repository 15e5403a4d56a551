"""Builds the wheel and the source archive with the standard library alone, so that `pip install` needs no network.

pip calls `build_wheel` and `build_sdist` (PEP 517), and `build_editable` (PEP 660). METADATA describes the package.
"""

import base64
import hashlib
import io
import tarfile
import zipfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
LICENSE = HERE / "LICENSE"
FACTS = (HERE / "METADATA").read_text()
VERSION = next(line.split()[1] for line in FACTS.splitlines() if line.startswith("Version: "))
NAME = f"reelhost-{VERSION}"
OLDEST = (1980, 1, 1, 0, 0, 0)


def _files(*patterns: str) -> dict[str, bytes]:
    paths = sorted(path for pattern in patterns for path in HERE.glob(pattern) if path.is_file())
    return {path.relative_to(HERE).as_posix(): path.read_bytes() for path in paths if "__pycache__" not in path.parts}


def _metadata() -> bytes:
    return f"{FACTS}\n{(HERE / 'README.md').read_text()}".encode()


def build_wheel(wheel_directory: str, config_settings: Any = None, metadata_directory: Any = None) -> str:
    """Writes the wheel. Returns its name."""
    files = {path.removeprefix("src/"): data for path, data in _files("src/**/*").items()}
    return _write_wheel(wheel_directory, files)


def build_editable(wheel_directory: str, config_settings: Any = None, metadata_directory: Any = None) -> str:
    """Writes a wheel that only puts the sources on the import path. Returns its name."""
    return _write_wheel(wheel_directory, {"reelhost.pth": bytes(HERE / "src") + b"\n"})


def _write_wheel(wheel_directory: str, files: dict[str, bytes]) -> str:
    info = f"{NAME}.dist-info"
    files[f"{info}/licenses/LICENSE"] = LICENSE.read_bytes()
    files[f"{info}/METADATA"] = _metadata()
    files[f"{info}/WHEEL"] = b"Wheel-Version: 1.0\nGenerator: reelhost\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
    record = "".join(f"{path},sha256={_digest(data)},{len(data)}\n" for path, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    wheel = f"{NAME}-py3-none-any.whl"
    with zipfile.ZipFile(Path(wheel_directory, wheel), "w", zipfile.ZIP_DEFLATED) as archive:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path, OLDEST)
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return wheel


def _digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()


def build_sdist(sdist_directory: str, config_settings: Any = None) -> str:
    """Writes the source archive. Returns its name."""
    files = _files("src/**/*", "tests/*.py", "examples/*", "*.py", "*.toml", "METADATA", "README.md")
    files |= {"LICENSE": LICENSE.read_bytes(), "PKG-INFO": _metadata()}
    with tarfile.open(Path(sdist_directory, f"{NAME}.tar.gz"), "w:gz", format=tarfile.PAX_FORMAT) as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(f"{NAME}/{path}")
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return f"{NAME}.tar.gz"
