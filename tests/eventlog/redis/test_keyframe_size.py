"""The limit of a keyframe in Redis, compared with the limits of its parts."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.engines.activity import Activity
from vizd.diagnosis.engines.span_history import SpanHistory
from vizd.diagnosis.incidents.history import versions
from vizd.diagnosis.verdicts.nodes.reports import Reports
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.eventlog.redis import keyframe_uploader
from vizd.state.newest.projection import Projection
from vizd.state.timeline.fold import Timeline


class KeyframeSizeTests(SynchronousTestCase):
    def test_the_state_and_all_histories_fit_at_their_limits_with_room_for_the_rest(self) -> None:
        histories = StatusHistory, SpanHistory, Activity, Timeline
        folds_bytes = sum(each.MAX_BYTES for each in histories) + Reports.MAX_PACKED_BYTES + versions._MAX_PACKED_BYTES
        self.assertLessEqual(max(folds_bytes, Projection.MAX_BYTES) + (32 << 20), keyframe_uploader.MAX_BYTES)
