"""The cache of root file systems."""

import tempfile
import threading
import unittest
from pathlib import Path
from unittest import mock

from lab import roots


class Cache(unittest.TestCase):
    def test_one_that_waits_for_a_build_does_not_wait_for_its_users(self):
        cache = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.object(roots, "CACHE", cache))
        self.enterContext(mock.patch.object(roots.host, "require_tools"))
        (cache / "roots").mkdir()
        self.enterContext(roots.hold(cache / "roots/kind-1"))
        waiting = threading.Thread(target=roots._cached, args=("kind-1", Path.mkdir), daemon=True)
        waiting.start()
        waiting.join(20)
        self.assertTrue((cache / "roots/kind-1").is_dir())
