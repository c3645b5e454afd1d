//! The newest transition of each key, for a daemon that asks the node to restate its state.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use crate::event_classes::Key;
use crate::wire::VizEvent;

/// NoriKV's 1,024 shards have three keys each, and every member of the cluster has one.
/// This many need about 2 MB.
pub(crate) const MAX_KEYS: usize = 10_000;

/// An event is identified by its `place`: its index in the order of emission.
#[derive(Debug)]
pub(crate) struct Transitions {
    max_keys: usize,
    places: HashMap<Key, u64>,
    newest: BTreeMap<u64, Newest>,
    /// The places that are still to be restated.
    due: Range<u64>,
}

#[derive(Debug)]
struct Newest {
    key: Key,
    event: VizEvent,
    /// Whether the buffer holds it too, and so delivers it anyway.
    is_buffered: bool,
}

impl Transitions {
    pub fn new(max_keys: usize) -> Self {
        Self { max_keys, places: HashMap::new(), newest: BTreeMap::new(), due: 0..0 }
    }

    /// Remember a transition that is now in the buffer, in place of the older one of its key. Beyond
    /// `max_keys` the key that has not changed for the longest time is forgotten.
    pub fn add(&mut self, place: u64, key: Key, event: VizEvent) {
        if let Some(older) = self.places.insert(key.clone(), place) {
            self.newest.remove(&older);
        }
        self.newest.insert(place, Newest { key, event, is_buffered: true });
        if self.newest.len() > self.max_keys
            && let Some((_, oldest)) = self.newest.pop_first()
        {
            self.places.remove(&oldest.key);
        }
    }

    /// The transition at `place` has left the buffer: stored or dropped.
    pub fn left_buffer(&mut self, place: u64) {
        if let Some(newest) = self.newest.get_mut(&place) {
            newest.is_buffered = false;
        }
    }

    /// Restate all that was emitted before `end`, from the beginning.
    pub fn restate(&mut self, end: u64) {
        self.due = 0..end;
    }

    /// The next transition to restate, oldest first. From now on the buffer holds it.
    pub fn next_due(&mut self) -> Option<(u64, VizEvent)> {
        let next = self.newest.range_mut(self.due.clone()).find(|(_, newest)| !newest.is_buffered);
        let Some((&place, newest)) = next else {
            self.due = 0..0;
            return None;
        };
        self.due.start = place + 1;
        newest.is_buffered = true;
        Some((place, newest.event.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restated(transitions: &mut Transitions) -> Vec<u64> {
        std::iter::from_fn(|| transitions.next_due()).map(|(place, _)| place).collect()
    }

    #[test]
    fn beyond_the_bound_the_key_that_has_not_changed_for_the_longest_time_is_forgotten() {
        let mut transitions = Transitions::new(2);
        for (place, shard) in [(1, 1), (2, 2), (3, 1), (4, 3)] {
            transitions.add(place, Key::RaftLeadership(shard), VizEvent::default());
            transitions.left_buffer(place);
        }
        transitions.restate(5);
        assert_eq!(restated(&mut transitions), [3, 4]);
        assert_eq!((transitions.places.len(), transitions.newest.len()), (2, 2));
    }
}
