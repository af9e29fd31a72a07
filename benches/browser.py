"""Measures the list of tasks in Debian's Chromium: the duration of each frame while scrolling, and the size of the heap.

Prints `{"scroll": SCROLL, "jumps": SCROLL, "heap": bytes}`, and then `{"heap": bytes}` for each line of input. `scroll`
moves at the speed of a turning mouse wheel, and `jumps` through the whole list in the same
number of frames. A SCROLL is `{"frames": [milliseconds, …], "step": pixels per frame, "main": CPU milliseconds of the main thread per frame}`.
`page.py` runs it with the Python interpreter that has playwright."""

import json
import sys

from playwright.sync_api import sync_playwright

FRAMES = 600
# Pixels per frame. With 60 frames per second, these are 1800 pixels per second (two screens).
SCROLL_STEP = 30
# Without these options, each frame would take at least the refresh interval of a display.
ARGUMENTS = ["--no-sandbox", "--disable-frame-rate-limit", "--disable-gpu-vsync"]

SCROLL = """async ([frames, step]) => {
  const drawn = () => new Promise((resolve) => requestAnimationFrame(() => resolve(performance.now())));
  const took = [];
  scrollTo(0, 0);
  for (let at = 0, before = await drawn(); at < frames; at++) {
    scrollBy(0, step);
    const now = await drawn();
    took.push(now - before);
    before = now;
  }
  return took;
}"""


def main(address: str) -> None:
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=ARGUMENTS)
        page = browser.new_page(viewport={"width": 1440, "height": 1000})
        page.goto(address)
        page.locator("main table.long tbody th a").nth(20).wait_for()
        session = page.context.new_cdp_session(page)
        session.send("Performance.enable", {"timeDomain": "threadTicks"})

        def main_thread() -> float:
            """The CPU time of the page's main thread in milliseconds."""
            metrics = session.send("Performance.getMetrics")["metrics"]
            return next(metric["value"] for metric in metrics if metric["name"] == "TaskDuration") * 1000

        def scroll(step: float) -> dict:
            before = main_thread()
            frames = page.evaluate(SCROLL, [FRAMES, step])
            return {"frames": frames, "step": step, "main": (main_thread() - before) / FRAMES}

        def heap() -> int:
            session.send("HeapProfiler.collectGarbage")
            return session.send("Runtime.getHeapUsage")["usedSize"]

        slow = scroll(SCROLL_STEP)
        jumps = scroll(page.evaluate("document.documentElement.scrollHeight - innerHeight") / FRAMES)
        print(json.dumps({"scroll": slow, "jumps": jumps, "heap": heap()}), flush=True)
        for _ in sys.stdin:
            print(json.dumps({"heap": heap()}), flush=True)
        browser.close()


if __name__ == "__main__":
    main(sys.argv[1])
