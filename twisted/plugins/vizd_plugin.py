"""Makes ``twistd vizd`` known. Imported at each plugin scan, so it imports nothing of ours until it is selected."""

import os
import signal
from typing import Any

from twisted.application.service import ServiceMaker


class _VizdMaker(ServiceMaker):
    @property
    def options(self) -> Any:
        """The class of the options. This is the first that ``twistd vizd`` reads; importing it takes some time."""
        if os.getpid() == 1:
            from vizd.daemon.first_process import end_at_once_on

            end_at_once_on(signal.SIGTERM)
        return super().options


vizd = _VizdMaker("norikv-vizd", "vizd.tap", "Live view into a running NoriKV cluster.", "vizd")
