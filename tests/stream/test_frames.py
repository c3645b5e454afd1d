"""Tests of ``vizd.stream.frames``."""

import gc
import json
from typing import Any

import msgpack
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import draft, fsyncs, memory_log, window, window_event
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Window
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache, make_batch, select_events

EPOCH = b"an epoch"
EVERYTHING = Filter.of()


def texts(said: dict[str, Any]) -> list[int]:
    """Return the ``ms`` of the Fsyncs in a batch."""
    return [event["event"]["data"]["kind"]["ms"] for event in said["data"]["events"]]


def listened() -> tuple[MemoryLog, list[Window]]:
    """Return a log, and the list of its windows."""
    log, windows = memory_log(), []
    log.listen(windows.append)
    return log, windows


def windows_alive() -> int:
    gc.collect()
    return sum(isinstance(each, Window) for each in gc.get_objects())


class BatchTests(SynchronousTestCase):
    """The content of one batch."""

    def test_it_spans_its_windows_and_adds_up_their_counts(self) -> None:
        log, windows = listened()
        log.append(draft(1_000, [*fsyncs(2), window_event("Swim.Alive")], 40))
        log.append(draft(1_050, [window_event("SlotHeat")]))
        log.append(draft(1_100, fsyncs(1, first=2), 25))
        parts = [select_events(each, EVERYTHING) for each in windows]
        frame = make_batch(parts, [text for part in parts for text in part.fragments], JSON, {})
        said = json.loads(frame.payload)
        self.assertEqual((said["data"]["window_start"], said["data"]["window_end"]), (1_000, 1_125))
        self.assertEqual(
            said["data"]["summary"],
            {"wal_count": 3, "compaction_count": 0, "lsm_count": 0, "raft_count": 0,
             "swim_count": 1, "shard_count": 0, "cache_count": 0, "heat_count": 1, "requests_count": 0,
             "watch_count": 0},
        )  # fmt: skip
        self.assertEqual((frame.events, frame.is_binary), (5, False))

    def test_the_summary_counts_only_the_events_that_are_sent(self) -> None:
        part = select_events(window([*fsyncs(5), window_event("Swim.Alive")]), Filter.of(["swim"]))
        summary = json.loads(make_batch([part], part.fragments, JSON, {}).payload)["data"]["summary"]
        self.assertEqual({name: count for name, count in summary.items() if count}, {"swim_count": 1})


def live(frames: FrameCache, seen: list[Window], by: Filter, encoder: Any) -> Frame:
    """Return the frame for a reader that reads all of ``seen``."""
    return frames.live_batch(
        [part for each in seen if (part := frames.selected_events(each, by))], by, encoder, seen[-1].position
    )


class FramesTests(SynchronousTestCase):
    """The frames that readers share."""

    def test_equal_readers_receive_one_frame(self) -> None:
        frames, seen = FrameCache(EPOCH), window(fsyncs(3))
        for encoder in (JSON, MESSAGEPACK):
            made_of = [live(frames, [seen], Filter.of(["wal"] if turn else ["WAL"], [1]), encoder) for turn in range(3)]
            self.assertIs(made_of[0], made_of[1])
            self.assertIs(made_of[0], made_of[2])

    def test_different_readers_receive_different_frames(self) -> None:
        frames = FrameCache(EPOCH)
        log, windows = listened()
        for number in range(3):
            log.append(draft(1_000 + 50 * number, [*fsyncs(1, first=number), window_event("Swim.Alive")]))
        first, second, third = windows
        asked = [
            ([first], EVERYTHING, JSON),
            ([first], EVERYTHING, MESSAGEPACK),
            ([first], Filter.of(["swim"]), JSON),
            ([first, second], EVERYTHING, JSON),
            ([second], EVERYTHING, JSON),
            ([second, third], EVERYTHING, JSON),
            ([first, second, third], EVERYTHING, JSON),
        ]
        payloads = [live(frames, seen, by, encoder).payload for seen, by, encoder in asked]
        self.assertEqual(len(set(payloads)), len(asked))
        for (seen, by, encoder), payload in zip(asked, payloads, strict=True):
            said = msgpack.unpackb(payload) if encoder is MESSAGEPACK else json.loads(payload)
            right = [json.loads(text) for each in seen for text in select_events(each, by).fragments]
            self.assertEqual(said["data"]["events"], right)

    def test_each_filter_receives_its_part_of_a_window_whatever_was_read_before(self) -> None:
        seen = window([*fsyncs(2), window_event("Swim.Alive"), window_event("SlotHeat")])
        frames = FrameCache(EPOCH)
        for types in (["swim"], ["wal", "swim"], ["heat"], [], ["swim"]):
            by = Filter.of(types)
            said = msgpack.unpackb(live(frames, [seen], by, MESSAGEPACK).payload)
            self.assertEqual(said["data"]["events"], [json.loads(text) for text in select_events(seen, by).fragments])

    def test_an_event_that_a_window_has_twice_is_sent_twice(self) -> None:
        frames, seen = FrameCache(EPOCH), window([*fsyncs(1), *fsyncs(1)])
        for _ in range(2):
            self.assertEqual(
                texts(msgpack.unpackb(live(frames, [seen], EVERYTHING, MESSAGEPACK).payload)),
                [0, 0],
            )

    def test_an_empty_part_is_cached_too(self) -> None:
        frames, seen, by = FrameCache(EPOCH), window(fsyncs(1)), Filter.of(["swim"])
        self.assertIsNone(frames.selected_events(seen, by))
        self.assertIsNone(frames.selected_events(seen, by))

    def test_a_frame_that_is_no_longer_cached_is_made_again_with_the_same_content(self) -> None:
        self.patch(FrameCache, "MAX_KEPT", 4)
        self.patch(FrameCache, "MAX_WINDOWS", 1)
        frames = FrameCache(EPOCH)
        log, windows = listened()
        for number in range(40):
            log.append(draft(1_000 + 50 * number, fsyncs(2, first=2 * number)))
        for by in (EVERYTHING, Filter.of(["wal"])):
            for encoder, loads in ((JSON, json.loads), (MESSAGEPACK, msgpack.unpackb)):
                for at in (*range(40), 0, 39, 5):
                    frame = live(frames, [windows[at]], by, encoder)
                    self.assertEqual(texts(loads(frame.payload)), [2 * at, 2 * at + 1])

    def test_the_caches_do_not_keep_windows_that_the_log_has_released(self) -> None:
        before = windows_alive()
        frames = FrameCache(EPOCH)
        for number in range(100):
            seen = window([*fsyncs(20), window_event("Swim.Alive")], seq=number + 1)
            for by in (EVERYTHING, Filter.of(["swim"])):
                for encoder in (JSON, MESSAGEPACK):
                    live(frames, [seen], by, encoder)
        del seen
        self.assertEqual(windows_alive(), before)

    def test_the_caches_are_bounded_in_bytes(self) -> None:
        self.assertEqual(FrameCache.MAX_KEPT_BYTES, 16 << 20)
        self.patch(FrameCache, "MAX_KEPT_BYTES", 1 << 20)
        frames = FrameCache(EPOCH)
        for number in range(60):
            seen = window(fsyncs(300), seq=number + 1)
            for by in (EVERYTHING, Filter.of(["wal"])):
                for encoder in (JSON, MESSAGEPACK):
                    live(frames, [seen], by, encoder)
        kept = {id(text): len(text) for part, _ in frames._parts._items.values() for text in part.fragments}
        self.assertGreater(sum(kept.values()), 0)
        self.assertLessEqual(sum(kept.values()), FrameCache.MAX_KEPT_BYTES)
