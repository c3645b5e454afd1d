"""The numbers that the page shows together are of one instant."""

from tests.support.events.decoded import event_json
from tests.support.page.case import PageTestCase, alive, elected
from tests.support.page.content import PATIENCE_S

SHARDS = 300
_WATCH = """
// Statuses arrive late, and the page's limit for that does not pass on a busy machine.
const [plainFetch, plainTimeout] = [fetch, setTimeout]
window.setTimeout = (act, ms) => plainTimeout(act, ms >= 5000 ? 60000 : ms)
window.fetch = async (url, options) => {
    if (String(url).includes('api/cluster')) await new Promise(go => plainTimeout(go, 300))
    return plainFetch(url, options)
}
window.seen = new Set()
const text = selector => document.querySelector(selector)?.textContent ?? ''
new MutationObserver(() => {
    if (document.documentElement.dataset.mode === 'stale') return // The headline is then about the connection.
    const stated = ['#headline', '.effects', '#stopped', '#shards-note .red', '[data-bar=no] .count']
    const led = parseInt(text('[data-bar="1"] .count'))
    const counts = stated.map(each => text(each).match(/\\d{3}/)?.[0])
    seen.add([...counts, arguments[0] - led].join(' '))
}).observe(document.body, {subtree: true, childList: true, characterData: true})
"""


class InstantTests(PageTestCase):
    def test_all_parts_count_the_same_shards_while_they_elect(self) -> None:
        one, two, three = (self.connect(number, f"node-{number}") for number in (1, 2, 3))
        self.tell(three, alive(3))
        self.tell(one, alive(1))
        self.tell(two, alive(2), *(elected(shard, 2) for shard in range(SHARDS)))
        two.close(PATIENCE_S)
        self.tell(one, event_json("Swim.Confirm", node=2), elected(0, 1, term=2))
        page = self.open()
        page.wait_for(
            "the shards wait", lambda: page.text("[data-bar=no] .count") == page.text(".effects")[:3] == "299"
        )
        page.run(_WATCH, SHARDS)
        for shard in range(1, 21):
            self.tell(one, elected(shard, 1, term=2))
        page.wait_for("all elections are shown", lambda: "279 shards" in page.part("headline"))
        seen = page.run("return [...seen]")
        self.assertEqual([each for each in seen if len(set(each.split(" "))) > 1], [])
        self.assertTrue(seen)
