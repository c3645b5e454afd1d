//! The send buffer of one incarnation. It uses no clock, lock or gRPC.
//!
//! An event waits without a sequence number until [`Buffer::take`] gives it one; from then on it is
//! kept until it is stored, and sent again on the next stream.

use std::collections::VecDeque;

use prost::Message;

use crate::event::Class;
use crate::event_classes::class_of;
use crate::transitions::{MAX_KEYS, Transitions};
use crate::wire::{Events, VizEvent};

/// Longer than any event that the daemon accepts: its strings have 256 bytes at most.
const MAX_EVENT_BYTES: usize = 1_000;
/// An upper bound for the encoding overhead of a message, and of each event in it.
const MESSAGE_BYTES: usize = 64;
const FRAME_BYTES: usize = 4;

/// Every event is acked, unacked, waiting or dropped: the four add up to `emitted`.
#[derive(Debug)]
pub(crate) struct Buffer {
    pub emitted: u64,
    pub dropped: u64,
    /// Without those that were restated.
    pub acked: u64,
    /// Events that were given a sequence number to restate them.
    pub restated: u64,
    /// The highest sequence number that is stored.
    pub acked_through: u64,
    max_events: usize,
    /// By the rank of their class, each with its index in the order of emission.
    waiting: [VecDeque<(u64, VizEvent)>; Class::RANKS],
    /// Those with a sequence number; the first has `acked_through + 1`.
    unacked: VecDeque<Sent>,
    transitions: Transitions,
    /// On this stream.
    sent_through: u64,
    received_through: u64,
    max_in_flight: u64,
    advised_in_flight: u64,
    is_backed_up: bool,
}

#[derive(Debug)]
struct Sent {
    place: u64,
    event: VizEvent,
    is_restated: bool,
}

impl Buffer {
    pub fn new(max_events: usize) -> Self {
        Self {
            emitted: 0,
            dropped: 0,
            acked: 0,
            restated: 0,
            acked_through: 0,
            max_events: max_events.max(2),
            waiting: Default::default(),
            unacked: VecDeque::new(),
            transitions: Transitions::new(MAX_KEYS),
            sent_through: 0,
            received_through: 0,
            max_in_flight: 0,
            advised_in_flight: u64::MAX,
            is_backed_up: false,
        }
    }

    /// Queue `event`. If the buffer is full, drop the oldest waiting event of the lowest rank.
    pub fn add(&mut self, event: VizEvent) {
        self.emitted += 1;
        if event.encoded_len() > MAX_EVENT_BYTES {
            self.dropped += 1; // The daemon would refuse it, or the whole message with it.
            return;
        }
        let class = class_of(&event);
        let rank = class.rank();
        if let Class::Transition(key) = class {
            self.transitions.add(self.emitted, key, event.clone());
        }
        self.waiting[rank].push_back((self.emitted, event));
        if self.waiting() + self.unacked.len() > self.max_events {
            self.drop_one();
        }
    }

    fn drop_one(&mut self) {
        if let Some((place, event)) = self.waiting.iter_mut().find_map(VecDeque::pop_front) {
            self.dropped += 1;
            self.left(place, &event);
        }
    }

    fn left(&mut self, place: u64, event: &VizEvent) {
        if let Class::Transition(_) = class_of(event) {
            self.transitions.left_buffer(place);
        }
    }

    /// Count an event that is emitted when nothing is sent any more.
    pub fn refuse(&mut self) {
        self.emitted += 1;
        self.dropped += 1;
    }

    pub fn waiting(&self) -> usize {
        self.waiting.iter().map(VecDeque::len).sum()
    }

    /// Emitted events that are neither stored nor dropped.
    pub fn kept(&self) -> u64 {
        self.emitted - self.dropped - self.acked
    }

    /// Handle a Welcome: events after `stored_through` are sent again. A `max_in_flight` of 0 means no limit.
    /// With `restate` the newest transition of each key follows, unless the buffer holds it anyway.
    pub fn begin_stream(&mut self, stored_through: u64, max_in_flight: u32, restate: bool) -> Result<(), String> {
        self.acknowledge(stored_through, stored_through)?;
        self.sent_through = self.acked_through;
        self.received_through = self.acked_through;
        self.max_in_flight = match max_in_flight {
            0 => u64::MAX,
            bound => bound.into(),
        };
        if restate {
            self.transitions.restate(self.emitted + 1);
        }
        Ok(())
    }

    /// Handle an Ack: remove stored events, and allow more in flight. Lower numbers than before change nothing.
    pub fn acknowledge(&mut self, stored_through: u64, received_through: u64) -> Result<(), String> {
        let last_seq = self.last_seq();
        if stored_through > last_seq {
            return Err(format!("stored_through {stored_through}: no event beyond {last_seq} was ever sent"));
        }
        while self.acked_through < stored_through
            && let Some(stored) = self.unacked.pop_front()
        {
            self.acked_through += 1;
            self.acked += u64::from(!stored.is_restated);
            self.left(stored.place, &stored.event);
        }
        self.sent_through = self.sent_through.max(self.acked_through);
        let received_through = received_through.max(stored_through).min(self.sent_through);
        self.received_through = self.received_through.max(received_through);
        Ok(())
    }

    /// Handle these fields of a Welcome or an Ack. An `advised_in_flight` of 0 is no advice. While the daemon is
    /// backed up, other events overtake the waiting gauges.
    pub fn follow_advice(&mut self, advised_in_flight: u32, is_backed_up: bool) {
        self.advised_in_flight = match advised_in_flight {
            0 => u64::MAX,
            bound => bound.into(),
        };
        self.is_backed_up = is_backed_up;
    }

    /// The next events that flow control allows, possibly none: first those sent on an earlier stream, then
    /// restated ones, then waiting ones, in the order of emission. Restated events have messages of
    /// their own.
    pub fn take(&mut self, max_events: usize, max_bytes: usize) -> Events {
        let mut message = Events { first_seq: self.sent_through + 1, dropped: self.dropped, ..Events::default() };
        let mut bytes = MESSAGE_BYTES;
        let max_in_flight = self.max_in_flight.min(self.advised_in_flight);
        while message.events.len() < max_events && self.sent_through - self.received_through < max_in_flight {
            let next = (self.sent_through - self.acked_through) as usize;
            if next == self.unacked.len() && !self.give_seq() {
                break;
            }
            let Sent { event, is_restated, .. } = &self.unacked[next];
            bytes += event.encoded_len() + FRAME_BYTES;
            if !message.events.is_empty() && (bytes > max_bytes || *is_restated != message.restated) {
                break;
            }
            message.restated = *is_restated;
            message.events.push(event.clone());
            self.sent_through += 1;
        }
        message
    }

    /// Give the next event the next sequence number. It cannot be dropped after that, so half of the
    /// capacity is reserved for waiting events: a new transition can then replace a gauge.
    fn give_seq(&mut self) -> bool {
        if self.unacked.len() >= self.max_events / 2 {
            return false;
        }
        let restated = self.transitions.next_due();
        let is_restated = restated.is_some();
        let Some((place, event)) = restated.or_else(|| self.next_waiting()) else { return false };
        self.restated += u64::from(is_restated);
        self.unacked.push_back(Sent { place, event, is_restated });
        true
    }

    fn next_waiting(&mut self) -> Option<(u64, VizEvent)> {
        let place = |queue: &VecDeque<(u64, VizEvent)>| queue.front().map_or(u64::MAX, |entry| entry.0);
        let others = Class::Gauge.rank() + 1;
        let skips_gauges = self.is_backed_up && self.waiting[others..].iter().any(|queue| !queue.is_empty());
        let queues = if skips_gauges { &mut self.waiting[others..] } else { &mut self.waiting[..] };
        queues.iter_mut().min_by_key(|queue| place(queue))?.pop_front()
    }

    fn last_seq(&self) -> u64 {
        self.acked_through + self.unacked.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{CacheEvt, SwimEvt, WalEvt, viz_event::Event, wal_evt};

    const MIB: usize = 1 << 20;

    fn gauge(number: u64) -> VizEvent {
        let event = Event::Cache(CacheEvt { name: "block".into(), hit_ratio: 0.5 });
        VizEvent { ts_ms: number, owner_shard: None, event: Some(event) }
    }

    fn log(number: u64) -> VizEvent {
        let kind = Some(wal_evt::Kind::SegmentGc(wal_evt::SegmentGc {}));
        let event = Event::Wal(WalEvt { node: 1, seg: number, kind });
        VizEvent { ts_ms: number, owner_shard: None, event: Some(event) }
    }

    fn transition(number: u64) -> VizEvent {
        member(1, number)
    }

    fn member(node: u32, number: u64) -> VizEvent {
        let event = Event::Swim(SwimEvt { node, kind: 1 });
        VizEvent { ts_ms: number, owner_shard: None, event: Some(event) }
    }

    fn streaming(max_events: usize, max_in_flight: u32) -> Buffer {
        let mut buffer = Buffer::new(max_events);
        buffer.begin_stream(0, max_in_flight, false).unwrap();
        buffer
    }

    /// Take a message, and return its first sequence number and the timestamps of its events.
    fn taken(buffer: &mut Buffer, max_events: usize) -> (u64, Vec<u64>) {
        let message = buffer.take(max_events, MIB);
        (message.first_seq, message.events.iter().map(|event| event.ts_ms).collect())
    }

    #[test]
    fn events_are_given_out_in_the_order_in_which_they_were_emitted() {
        let mut buffer = streaming(100, 0);
        for event in [transition(1), gauge(2), log(3), gauge(4)] {
            buffer.add(event);
        }
        assert_eq!(taken(&mut buffer, 3), (1, vec![1, 2, 3]));
        assert_eq!(taken(&mut buffer, 3), (4, vec![4]));
        assert_eq!(taken(&mut buffer, 3), (5, vec![]));
    }

    #[test]
    fn gauges_are_given_up_first_and_transitions_last_and_what_is_left_has_consecutive_seqs() {
        let mut buffer = streaming(4, 0);
        for event in [transition(1), log(2), gauge(3), transition(4), transition(5), transition(6)] {
            buffer.add(event);
        }
        assert_eq!((buffer.emitted, buffer.dropped), (6, 2));
        assert_eq!(taken(&mut buffer, 9), (1, vec![1, 4]));
        buffer.acknowledge(2, 2).unwrap();
        assert_eq!(taken(&mut buffer, 9), (3, vec![5, 6]));
    }

    #[test]
    fn a_new_stream_gives_out_again_what_its_welcome_does_not_cover() {
        let mut buffer = streaming(100, 0);
        (1..=5).for_each(|number| buffer.add(log(number)));
        taken(&mut buffer, 4);
        buffer.acknowledge(1, 3).unwrap();
        buffer.begin_stream(2, 0, false).unwrap();
        assert_eq!(taken(&mut buffer, 9), (3, vec![3, 4, 5]));
        buffer.begin_stream(0, 0, false).unwrap(); // A daemon with an empty log.
        assert_eq!(taken(&mut buffer, 9), (3, vec![3, 4, 5]));
        buffer.acknowledge(5, 5).unwrap();
        assert_eq!(buffer.kept(), 0);
    }

    #[test]
    fn no_more_is_on_its_way_than_the_daemon_allows_beyond_what_it_has_received() {
        let mut buffer = streaming(100, 2);
        (1..=5).for_each(|number| buffer.add(log(number)));
        assert_eq!(taken(&mut buffer, 9), (1, vec![1, 2]));
        assert_eq!(taken(&mut buffer, 9), (3, vec![]));
        buffer.acknowledge(0, 1).unwrap();
        assert_eq!(taken(&mut buffer, 9), (3, vec![3]));
    }

    #[test]
    fn no_more_is_on_its_way_than_the_daemon_advises() {
        let mut buffer = streaming(100, 4);
        (1..=9).for_each(|number| buffer.add(gauge(number)));
        buffer.follow_advice(2, false);
        assert_eq!(taken(&mut buffer, 9), (1, vec![1, 2]));
        buffer.follow_advice(0, false);
        assert_eq!(taken(&mut buffer, 9), (3, vec![3, 4]));
    }

    #[test]
    fn while_the_daemon_is_backed_up_other_events_overtake_gauges() {
        let mut buffer = streaming(100, 0);
        for event in [gauge(1), gauge(2), log(3), transition(4), gauge(5), transition(6)] {
            buffer.add(event);
        }
        buffer.follow_advice(0, true);
        assert_eq!(taken(&mut buffer, 2), (1, vec![3, 4]));
        buffer.follow_advice(0, false);
        assert_eq!(taken(&mut buffer, 9), (3, vec![1, 2, 5, 6]));
    }

    #[test]
    fn a_message_stays_within_the_bytes_that_the_daemon_takes() {
        let mut buffer = streaming(100, 0);
        (1..=50).for_each(|number| buffer.add(gauge(number)));
        let message = buffer.take(1_000, 200);
        assert!(!message.events.is_empty() && message.encoded_len() <= 200);
        assert_eq!(buffer.take(1, 0).events.len(), 1);
    }

    #[test]
    fn an_ack_of_what_was_never_sent_is_refused() {
        let mut buffer = streaming(100, 0);
        buffer.add(log(1));
        assert!(buffer.acknowledge(1, 1).is_err());
    }

    #[test]
    fn an_event_that_no_message_could_carry_is_dropped_and_counted() {
        let mut buffer = streaming(100, 0);
        let event = Event::Cache(CacheEvt { name: "x".repeat(MIB), hit_ratio: 0.5 });
        buffer.add(VizEvent { ts_ms: 1, owner_shard: None, event: Some(event) });
        assert_eq!((buffer.dropped, buffer.waiting()), (1, 0));
    }

    /// As `taken`, and whether it was restated.
    fn restated(buffer: &mut Buffer) -> (u64, Vec<u64>, bool) {
        let Events { first_seq, events, restated, .. } = buffer.take(9, MIB);
        (first_seq, events.iter().map(|event| event.ts_ms).collect(), restated)
    }

    /// A buffer that has delivered the membership of nodes 1 to 3: events 1, 2 and 4.
    fn known_members() -> Buffer {
        let mut buffer = streaming(100, 0);
        for event in [member(1, 1), member(2, 2), member(3, 3), member(3, 4), log(5)] {
            buffer.add(event);
        }
        taken(&mut buffer, 9);
        buffer.acknowledge(5, 5).unwrap();
        buffer
    }

    #[test]
    fn a_daemon_that_asks_gets_the_newest_transition_of_each_key_before_all_that_waits() {
        let mut buffer = known_members();
        buffer.add(log(6));
        buffer.begin_stream(0, 0, true).unwrap();
        assert_eq!(restated(&mut buffer), (6, vec![1, 2, 4], true));
        assert_eq!(restated(&mut buffer), (9, vec![6], false));
        buffer.acknowledge(9, 9).unwrap();
        assert_eq!((buffer.acked, buffer.restated, buffer.kept()), (6, 3, 0));
    }

    #[test]
    fn a_key_whose_newest_transition_is_delivered_anyway_is_not_restated() {
        let mut buffer = known_members();
        buffer.add(member(1, 6));
        taken(&mut buffer, 9);
        buffer.add(member(2, 7));
        buffer.begin_stream(0, 0, true).unwrap();
        assert_eq!(restated(&mut buffer), (6, vec![6], false));
        assert_eq!(restated(&mut buffer), (7, vec![4], true));
        assert_eq!(restated(&mut buffer), (8, vec![7], false));
    }

    #[test]
    fn a_transition_that_was_dropped_is_restated() {
        let mut buffer = streaming(2, 0);
        (1..=3).for_each(|node| buffer.add(member(node, node.into())));
        buffer.begin_stream(0, 0, true).unwrap();
        assert_eq!(restated(&mut buffer), (1, vec![1], true));
    }

    #[test]
    fn what_was_restated_is_restated_again_on_the_next_stream() {
        let mut buffer = known_members();
        buffer.begin_stream(0, 0, true).unwrap();
        assert_eq!(restated(&mut buffer), (6, vec![1, 2, 4], true));
        buffer.add(log(6));
        taken(&mut buffer, 9);
        buffer.begin_stream(6, 0, false).unwrap();
        assert_eq!(restated(&mut buffer), (7, vec![2, 4], true));
        assert_eq!(restated(&mut buffer), (9, vec![6], false));
        buffer.acknowledge(9, 9).unwrap();
        buffer.begin_stream(0, 0, true).unwrap(); // Another daemon with an empty log.
        assert_eq!(restated(&mut buffer), (10, vec![1, 2, 4], true));
    }

    #[test]
    fn a_stream_that_ends_early_leaves_the_rest_to_be_restated_on_the_next_one() {
        let mut buffer = known_members();
        buffer.begin_stream(0, 1, true).unwrap();
        assert_eq!(restated(&mut buffer), (6, vec![1], true));
        buffer.begin_stream(6, 0, false).unwrap();
        assert_eq!(restated(&mut buffer), (7, vec![2, 4], true));
    }
}
