"""Tests that there are no import cycles between the files of a crate. A file depends on each file that it takes a name from, also if it
or that file only re-exports the name. Also tests the order of the folders of `core`."""

import re
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]

# In these crates a module may define the types that its children share, and re-export their items. There, a file only depends on the files that
# define the names which it uses.
SHARE_TYPES_WITH_CHILDREN = {"agent", "api", "core", "images", "mesos", "pki", "sim", "systemd", "telemetry"}

# The folders of `core`, each with the others that it may import.
CORE_FOLDERS = {
    "model": set(),
    "state": {"model"},
    "decide": {"model", "state"},
    "leader": {"model", "state", "decide"},
    "requests": {"model", "state", "decide", "leader"},
    "node": {"model"},
}

NOT_CODE = re.compile(r"""//[^\n]*|/\*.*?\*/|b?r(#*)".*?"\1|b?"(?:\\.|[^"\\])*"|b?'(?:\\.[^']*|[^\\'])'""", re.DOTALL)
USE = re.compile(r"(?:\b(pub)(?:\([^)]*\))?\s+)?\buse\s+([^;]+);")
PATH = re.compile(r"(?<![\w:.])(?:\w+\s*::\s*)+\w+")


def code(text: str) -> str:
    """Removes comments, literals, and items that only tests use."""
    text = NOT_CODE.sub('""', text)
    while (start := text.find("#[cfg(test)]")) >= 0:
        end, depth = start, 0
        while True:
            end = re.compile("[;{}]").search(text, end).end()
            depth += {"{": 1, "}": -1, ";": 0}[text[end - 1]]
            if depth == 0:
                break
        text = text[:start] + text[end:]
    return text


def leaves(tree: str, prefix: tuple[str, ...] = ()) -> list[list[str]]:
    """The paths of a `use` statement, each with its local name: `a::{b, c as d}` is `[a, b, b]` and `[a, c, d]`."""
    head, brace, rest = tree.partition("{")
    *path, last = (part.strip() for part in head.split("::"))
    path = [*prefix, *path]
    if not brace:
        last, _, name = last.partition(" as ")
        path += [last] if last != "self" else []
        return [[*path, name.strip() or path[-1]]]
    parts, depth = [""], 0
    for letter in rest[: rest.rindex("}")]:
        depth += {"{": 1, "}": -1}.get(letter, 0)
        if letter == "," and depth == 0:
            parts.append("")
        else:
            parts[-1] += letter
    return [leaf for part in parts if part.strip() for leaf in leaves(part, tuple(path))]


class Module:
    """A file, with the names that it imports."""

    def __init__(self, file: Path, path: tuple[str, ...], counts_reexports: bool):
        self.path = path
        text = code(file.read_text())
        self.imports, self.globs, self.needs = {}, [], []
        for is_public, tree in USE.findall(text):
            for *path, name in leaves(tree):
                if name == "*":
                    self.globs.append(path[:-1])
                else:
                    self.imports[name] = path
                if counts_reexports or not is_public:
                    self.needs.append(path)
        text = USE.sub("", text)
        self.defines = set(re.findall(r"\b(?:fn|struct|enum|union|trait|type|const|static|macro_rules!)\s+(\w+)", text))
        self.needs += [re.split(r"\s*::\s*", path) for path in PATH.findall(text)]


class Crate:
    def __init__(self, source: Path, counts_reexports: bool):
        self.counts_reexports = counts_reexports
        self.modules = {}
        for file in source.rglob("*.rs"):
            path = file.relative_to(source).with_suffix("").parts
            # Next to a library, the program is a crate of its own.
            if path[-1].endswith("tests") or path[0] == "bin" or (path == ("main",) and (source / "lib.rs").exists()):
                continue
            if path[-1] == "mod" or path in (("lib",), ("main",)):
                path = path[:-1]
            self.modules[path] = Module(file, path, counts_reexports)
            self.modules[path].name = str(file.relative_to(source).with_suffix(""))

    def find(self, start: Module, path: list[str], seen=()) -> Module | None:
        """The file that provides the item with this path, as used in the file `start`. None for a module or another crate."""
        first, *rest = path
        at = start.path
        if first == "crate":
            at = ()
        elif first == "super":
            at = at[:-1]
        elif first != "self":
            rest = path
        while rest:
            module, (name, *rest) = self.modules.get(at), rest
            if module is None or (at, name) in seen:
                return None
            seen = (*seen, (at, name))
            if name == "super":
                at = at[:-1]
            elif (*at, name) in self.modules:
                at = (*at, name)
            elif self.counts_reexports and module is not start:
                return module
            elif name in module.imports:
                return self.find(module, module.imports[name] + rest, seen)
            elif name in module.defines or name == "*":
                return module
            else:
                found = (self.find(module, [*glob, name, *rest], seen) for glob in module.globs)
                return next(filter(None, found), None)
        return None

    def edges(self) -> dict[str, set[str]]:
        return {
            module.name: {to.name for path in module.needs if (to := self.find(module, path)) and to is not module}
            for module in self.modules.values()
        }


def cycles(edges: dict[str, set[str]]) -> list[set[str]]:
    """Groups of files that depend on each other."""

    def reached(start: str) -> set[str]:
        seen, todo = set(), [start]
        while todo:
            new = edges[todo.pop()] - seen
            seen |= new
            todo += new
        return seen

    reach = {file: reached(file) for file in edges}
    groups = {frozenset(other for other in reach[file] if file in reach[other]) for file in edges if file in reach[file]}
    return sorted(map(set, groups), key=sorted)


class Imports(unittest.TestCase):
    maxDiff = None

    def test_there_are_no_import_cycles(self):
        for source in sorted([*ROOT.glob("*/src"), *ROOT.glob("*/*/src")]):
            crate = Crate(source, counts_reexports=source.parent.name not in SHARE_TYPES_WITH_CHILDREN)
            self.assertEqual(cycles(crate.edges()), [], f"these files of {source} import each other")

    def test_the_folders_of_core_keep_their_order(self):
        edges = Crate(ROOT / "daemon/core/src", counts_reexports=True).edges()
        self.assertEqual(edges.pop("lib"), set(), "lib.rs re-exports nothing")
        self.assertEqual({file.split("/")[0] for file in edges}, set(CORE_FOLDERS))
        against = []
        for file, imported in edges.items():
            folder, *rest = file.split("/")
            if not any(part.startswith("tests") for part in rest):
                allowed = {"lib", folder, *CORE_FOLDERS[folder]}
                against += [f"{file} imports {other}" for other in imported if other.split("/")[0] not in allowed]
        self.assertEqual(sorted(against), [])

    def test_a_cycle_is_found(self):
        files = {
            "lib.rs": "mod a; mod b; mod c; pub use a::{A, Again as More};",
            "a.rs": "pub struct A(crate::b::B); pub struct Again;",
            "b/mod.rs": "mod d; pub(crate) use d::*; // use crate::c::C;",
            "b/d.rs": "use super::super::{More, c}; pub struct B; fn f() { c::c() }",
            "c.rs": """pub fn c() { "crate::a::A" } #[cfg(test)] mod tests { use crate::a::A; }""",
        }
        with tempfile.TemporaryDirectory() as folder:
            for name, text in files.items():
                file = Path(folder, name)
                file.parent.mkdir(exist_ok=True)
                file.write_text(text)
            edges, with_reexports = (Crate(Path(folder), counts).edges() for counts in (False, True))
        self.assertEqual(edges, {"lib": set(), "a": {"b/d"}, "b/mod": set(), "b/d": {"a", "c"}, "c": set()})
        self.assertEqual(cycles(edges), [{"a", "b/d"}])
        self.assertEqual(cycles(with_reexports), [{"lib", "a", "b/mod", "b/d"}])


if __name__ == "__main__":
    unittest.main()
