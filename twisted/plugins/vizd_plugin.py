"""Makes ``twistd vizd`` known. Imported at each plugin scan, so it imports nothing of ours until it is selected."""

from typing import Any

from twisted.application.service import ServiceMaker


class _VizdMaker(ServiceMaker):
    @property
    def options(self) -> Any:
        """The class of the options, which is the first thing that ``twistd vizd`` reads."""
        from vizd.daemon.signals import handle_signals_during_start

        # Importing the class takes some time, in which a signal can arrive.
        handle_signals_during_start()
        return super().options


vizd = _VizdMaker(
    name="norikv-vizd",
    module="vizd.tap",
    description="Live view into a running NoriKV cluster.",
    tapname="vizd",
)
