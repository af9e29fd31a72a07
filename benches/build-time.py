"""The CPU time of a release build of HEAD beside that of b8d9ad82.

Both are built from the git history with nothing compiled yet, once for each HEAD. That takes 30 to 50 minutes on two processors, so `./bench`
runs this benchmark only by name. `released` then uses the same programs.
"""

import json
from concurrent.futures import ProcessPoolExecutor

from lab.enclosure import Enclosure
from released import PROCESSORS, RELEASE, build, directory_of
from report import Ratio, Report

NEEDS_CLUSTER = False


def build_times() -> list[float]:
    """Those of the release and of HEAD. They are built at the same time, because the speed of a shared machine varies by a third."""
    file = directory_of("HEAD") / f"beside-{RELEASE}.json"
    if not file.exists():
        # At the target, both finish together.
        with ProcessPoolExecutor(2) as pool:
            file.write_text(json.dumps(list(pool.map(build, (RELEASE, "HEAD"), (PROCESSORS, max(1, PROCESSORS // 2))))))
    return json.loads(file.read_text())


def prepare() -> list:
    build_times()
    return []


def measure(_enclosure: Enclosure) -> Report:
    before, after = build_times()
    report = Report("build-time")
    report.notes.append(f"CPU time for droverd and drover: {after:.0f} s, and {before:.0f} s for those of {RELEASE}.")
    report.ratios.append(Ratio("build-time", after / before, 0.5, f"CPU time of the build, divided by that of {RELEASE}", True))
    return report
