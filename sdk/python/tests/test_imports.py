"""The modules of the package form no cycle, also not through imports that only type checkers follow."""

import ast
import graphlib
import unittest
from importlib.util import resolve_name
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[1] / "src"


def module_of(file: Path) -> str:
    return ".".join(file.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__")


def imports_of(file: Path, modules: set[str]) -> set[str]:
    package = ".".join(file.parent.relative_to(SOURCE).parts)
    found = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            base = resolve_name("." * node.level + (node.module or ""), package)
            found |= {f"{base}.{alias.name}" if f"{base}.{alias.name}" in modules else base for alias in node.names}
    return found & modules


class Imports(unittest.TestCase):
    def test_no_module_imports_itself_through_others(self) -> None:
        files = {module_of(file): file for file in SOURCE.rglob("*.py")}
        graph = {module: imports_of(file, set(files)) for module, file in files.items()}
        self.assertIn("reelhost.command", graph["reelhost.job"])
        graphlib.TopologicalSorter(graph).prepare()


if __name__ == "__main__":
    unittest.main()
