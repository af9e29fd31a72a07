"""Finds what the text of a scenario uses of the lab, which a NixOS VM test lacks.

Only names that the lab really defines count. So a scenario with a misspelt name is still exported, and fails the check of `scripts.py`.
"""

import ast
import inspect
from functools import cache
from pathlib import Path

from .container import Container
from .driver_stub import QemuMachine
from .virtual import Virtual

HOME = Path(__file__).resolve().parents[1]
# The lab inserts these texts after story.py.
STORIES = sorted(HOME.glob("story_*.py"))
KERNEL_MODULES = "/usr/lib/lab-modules"


def used_by(text: str) -> list[str]:
    """The names of `STORIES`, the modules of this directory, the methods of machines and the kernel modules that the text uses."""
    nodes = list(ast.walk(ast.parse(text)))
    read = {node.id for node in nodes if isinstance(node, ast.Name)} - _defined_by(nodes)
    imported = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    imported |= {node.module for node in nodes if isinstance(node, ast.ImportFrom) and node.module}
    used = read & _names_of_stories()
    used |= {module for module in imported if (HOME / module.split(".")[0]).is_dir()}
    used |= {method for node in nodes if isinstance(node, ast.Call) and (method := _method_of_lab(node))}
    return sorted(used | ({KERNEL_MODULES} if KERNEL_MODULES in text else set()))


def _defined_by(nodes: list[ast.AST]) -> set[str]:
    return (
        {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.ClassDef)}
        | {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
        | {node.arg for node in nodes if isinstance(node, ast.arg)}
    )


@cache
def _names_of_stories() -> set[str]:
    statements = [statement for path in STORIES for statement in ast.parse(path.read_text()).body]
    targets = [node for statement in statements if isinstance(statement, ast.Assign) for target in statement.targets for node in ast.walk(target)]
    return _defined_by([*statements, *targets])


def _method_of_lab(call: ast.Call) -> str | None:
    """The arguments must fit too, to tell `machine.replace()` from `text.replace(old, new)`."""
    if not isinstance(call.func, ast.Attribute) or hasattr(QemuMachine, call.func.attr):
        return None
    for kind in (Container, Virtual):
        if inspect.isfunction(method := getattr(kind, call.func.attr, None)):
            try:
                inspect.signature(method).bind(kind, *call.args, **{keyword.arg: keyword.value for keyword in call.keywords if keyword.arg})
            except TypeError:
                continue
            return call.func.attr
    return None
