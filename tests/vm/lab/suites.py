"""Decides which scenarios run on which kind of node, for `run --suite`.

`usual`, `long`, `others` and `upgrades` together run each scenario exactly once on every kind of node that it supports.
"""

import re
import zlib
from collections.abc import Callable

from .host import REPO
from .roots import NIXOS, RELEASES
from .scenarios import Scenario

# Whether a scenario runs on a version of systemd that it supports.
Suite = Callable[[Scenario, str], bool]


def guarantees() -> dict[int, list[str]]:
    """The names of the scenarios of each guarantee in docs/reference/promises.md."""
    _, *parts = re.split(r"^\*\*(\d+)\. ", (REPO / "docs/reference/promises.md").read_text(), flags=re.MULTILINE)
    return {int(number): re.findall(r"^- scenario `([^`]+)`", text, re.MULTILINE) for number, text in zip(parts[::2], parts[1::2])}


def is_default(scenario: Scenario, version: str) -> bool:
    """Whether it runs there unless a version is selected. That never varies, so that `others` can leave it out."""
    if scenario.nixos:
        return version == NIXOS
    if scenario.is_played_on_each:
        return version in RELEASES
    if scenario.systemd:
        return version == scenario.systemd
    versions = list(RELEASES)
    # The root file system with PostgreSQL is the largest, so it is built for one version only.
    return version == versions[-1 if scenario.postgres else zlib.crc32(scenario.name.encode()) % len(versions)]


def anywhere(_scenario: Scenario, _version: str) -> bool:
    return True


def usual(scenario: Scenario, version: str) -> bool:
    return not scenario.long and is_default(scenario, version)


def long(scenario: Scenario, version: str) -> bool:
    return scenario.long and is_default(scenario, version) and not upgrades(scenario, version)


def others(scenario: Scenario, version: str) -> bool:
    return not is_default(scenario, version) and not upgrades(scenario, version)


def upgrades(scenario: Scenario, _version: str) -> bool:
    """They are apart because the earlier releases must be built first."""
    return "install_release(" in scenario.path.read_text()


def platform(scenario: Scenario, version: str) -> bool:
    """What depends on the version of systemd or HAProxy."""
    return (scenario.is_played_on_each or "make_edges(" in scenario.path.read_text()) and not upgrades(scenario, version)


def shipped(scenario: Scenario, version: str) -> bool:
    """For the release build: the Debian package, and the usual scenarios of the guarantees."""
    is_promised = any(scenario.name in names for names in guarantees().values())
    return (scenario.bare or is_promised and not scenario.long) and is_default(scenario, version)


SUITES: dict[str, Suite] = {suite.__name__: suite for suite in (usual, long, others, upgrades, platform, shipped)}
