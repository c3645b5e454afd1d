"""The trend of the free space, for the shapes in which disks fill or only seem to."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.verdicts.storage.free_space import FreeSpace

MIB = 1 << 20
GIB = 1 << 30


def estimates(free_at, seconds, shards_at=lambda second: 4):
    """Return ``lasts_s`` for each second in which the disk is not full yet."""
    space = FreeSpace()
    found = []
    for second in range(seconds):
        if free_at(second) <= 0:
            break
        space = space.measured(second * 1_000, free_at(second), 100 * GIB, shards_at(second))
        found.append(space.lasts_s)
    return found


class TrendTests(SynchronousTestCase):
    def assert_foreseen(self, free_at):
        """Check that 5 minutes or less are first estimated between 3 and 7 minutes before the disk is full."""
        found = estimates(free_at, 4_000)
        first = next(second for second, lasts_s in enumerate(found) if lasts_s is not None and lasts_s <= 300)
        self.assertApproximates(len(found) - first, 300, 120)

    def test_a_steady_fall_is_foreseen(self):
        self.assert_foreseen(lambda second: 20 * GIB - second * 20 * MIB)

    def test_steps_are_foreseen(self):
        for period_s in (15, 45, 90, 150):
            self.assert_foreseen(lambda second, period_s=period_s: 25 * GIB - second // period_s * GIB)

    def test_a_fall_between_compactions_is_foreseen(self):
        for period_s in (25, 50, 120):
            self.assert_foreseen(lambda second, each=period_s: 40 * GIB - (second * 15 + second % each * 40) * MIB)

    def test_a_long_calm_does_not_delay_the_estimate(self):
        self.assert_foreseen(lambda second: 20 * GIB - max(0, second - 700) * 50 * MIB)
        self.assert_foreseen(lambda second: 12 * GIB - max(0, second - 700) // 30 * GIB)

    def test_a_disk_that_fills_again_after_a_clean_up_is_foreseen(self):
        self.assert_foreseen(lambda second: 20 * GIB - (second - 300) * 50 * MIB if second > 300 else GIB)
        self.assert_foreseen(lambda second: 40 * GIB - second * 50 * MIB + (second > 400) * 12 * GIB)

    def test_the_largest_of_repeated_falls_counts(self):
        # A real node under steady writes, every 10 s. Its disk was full after 590 s.
        free_mib = [
            4241, 4241, 4241, 4194, 4194, 4194, 4182, 4129, 4129, 4129, 4100, 4100, 4065, 4053, 3936, 3912, 3795, 3771,
            3748, 3748, 3724, 3713, 3713, 3584, 3484, 3467, 3355, 3255, 3243, 3208, 3208, 3208, 3116, 2148, 1873, 1828,
            1720, 1557, 1557, 1521, 1510, 1510, 1474, 1417, 1305, 1174, 1010, 847, 753, 718, 706, 706, 671, 591, 449,
        ]  # fmt: skip
        found = estimates(lambda second: free_mib[second // 10] * MIB, 10 * len(free_mib))
        for second in range(350, 500, 10):
            self.assertLess(found[second], 1.5 * (580 - second), second)

    def test_one_copy_is_no_trend(self):
        found = estimates(lambda second: 36 * GIB - min(max(second - 16, 0), 30) * 205 * MIB - second * 9_000, 700)
        self.assertEqual(set(found), {None})

    def test_a_small_fall_is_no_repetition_of_a_huge_one(self):
        found = estimates(lambda second: 9 * GIB - (second > 30) * 7 * GIB - (second > 55) * GIB, 700)
        self.assertEqual(set(found), {None})

    def test_a_long_copy_is_no_trend_after_its_end(self):
        found = estimates(lambda second: 60 * GIB - min(second, 200) * 100 * MIB, 700)
        self.assertApproximates(found[190], 424, 5)
        self.assertEqual(set(found[210:]), {None})

    def test_space_that_compactions_return_is_no_trend(self):
        self.assertEqual(set(estimates(lambda second: 3 * GIB - second % 50 * 40 * MIB, 1_000)), {None})

    def test_the_space_of_new_shards_is_no_trend(self):
        def shards_at(second):
            return min(second // 2, 100)

        found = estimates(lambda second: 30 * GIB - shards_at(second + 1) * 256 * MIB, 700, shards_at)
        self.assertEqual(set(found), {None})

    def test_the_text_is_rounded(self):
        self.assertEqual(FreeSpace(3_333 * MIB, rate=11 * MIB).text, "3.3 GiB are free, enough for about 5 min")
        self.assertEqual(FreeSpace(251 * MIB, rate=9 * MIB).text, "250 MiB are free, enough for less than a minute")
        self.assertEqual(FreeSpace(1_234 * GIB).text, "1,200 GiB are free")
        self.assertEqual(FreeSpace().text, "less than 2 MiB are free")
