"""Makes ``twistd vizd`` known. Imported at each plugin scan, so it imports nothing of ours until it is selected."""

import os
import signal
from typing import Any

from twisted.application.service import ServiceMaker


class _VizdMaker(ServiceMaker):
    @property
    def options(self) -> Any:
        """The class of the options, which is the first thing that ``twistd vizd`` reads."""
        # Importing the class takes some time. Meanwhile, a container must be able to stop its first process.
        if os.getpid() == 1:
            from vizd.daemon.signals import end_at_once_on

            end_at_once_on(signal.SIGTERM)
        return super().options


vizd = _VizdMaker(
    name="norikv-vizd",
    module="vizd.tap",
    description="Live view into a running NoriKV cluster.",
    tapname="vizd",
)
