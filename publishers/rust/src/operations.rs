//! Counts the reads and writes of each engine, and finds the writes that do not end.
//!
//! NoriKV increments a counter when an operation begins, and records its duration when it has succeeded. It reports
//! nothing for one that fails.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::shared::Shared;
use crate::wire::lsm_evt::{Kind, Operations, WritesOverdue};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// NoriKV's own timeout for a write.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);
/// For one engine, 256 KiB. Only writes that fail or hang reach it; further ones are not counted as overdue.
const MAX_OPEN_WRITES: usize = 16_384;

/// The counts of one engine. It uses no clock.
#[derive(Default)]
pub(crate) struct Counts {
    unreported: Operations,
    /// When each write began that has not ended and is not reported as overdue, oldest first.
    open_writes: VecDeque<Instant>,
}

impl Counts {
    fn begin_write(&mut self, now: Instant) {
        increment(&mut self.unreported.writes_begun);
        if self.open_writes.len() < MAX_OPEN_WRITES {
            self.open_writes.push_back(now);
        }
    }

    /// Only its start tells which write has ended. The engine starts its clock after it has counted the write, so
    /// this is the last one up to `began`. If the oldest were taken, steady writes would hide one that has failed.
    fn end_write(&mut self, began: Instant) {
        increment(&mut self.unreported.writes_ended);
        let candidates = self.open_writes.partition_point(|&open| open <= began);
        // There is none if the write was reported as overdue.
        if let Some(last) = candidates.checked_sub(1) {
            self.open_writes.remove(last);
        }
    }

    /// The events about what has changed since the previous call.
    fn take_events(&mut self, now: Instant) -> Vec<Kind> {
        let mut events = Vec::new();
        if self.unreported != Operations::default() {
            events.push(Kind::Operations(std::mem::take(&mut self.unreported)));
        }
        let overdue = self.open_writes.partition_point(|&open| open + OVERDUE_AFTER <= now);
        if overdue > 0 {
            self.open_writes.drain(..overdue);
            events.push(Kind::WritesOverdue(WritesOverdue { count: overdue as u32 }));
        }
        events
    }
}

fn increment(count: &mut u32) {
    *count = count.saturating_add(1);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The counts of a node's engines, by shard.
#[derive(Default)]
pub(crate) struct CountsByShard(Mutex<BTreeMap<u32, Arc<Mutex<Counts>>>>);

impl CountsByShard {
    pub fn of(&self, shard: u32) -> Arc<Mutex<Counts>> {
        lock(&self.0).entry(shard).or_default().clone()
    }
}

/// Publish the changes of all counts once a second.
pub(crate) async fn report(shared: Arc<Shared>) -> Infallible {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let now = Instant::now();
        for (&shard, counts) in lock(&shared.counts.0).iter() {
            let events = lock(counts).take_events(now);
            for event in events {
                shared.emit_own(Some(shard), event);
            }
        }
    }
}

/// Counts either the reads or the writes of one engine. For `nori_meter!`.
pub struct OperationCounter {
    counts: Arc<Mutex<Counts>>,
    is_write: bool,
}

impl OperationCounter {
    /// `None` if the labels of the metric name no known operation.
    pub(crate) fn for_labels(counts: &Arc<Mutex<Counts>>, labels: &[(&str, &str)]) -> Option<Self> {
        let &(_, operation) = labels.iter().find(|(name, _)| *name == "op")?;
        let is_write = match operation {
            "get" => false,
            "put" | "delete" | "write_batch" => true,
            _ => return None,
        };
        Some(Self { counts: counts.clone(), is_write })
    }

    pub fn begin(&self) {
        let mut counts = lock(&self.counts);
        if self.is_write {
            // The clock is read under the lock, which keeps the open writes in order.
            counts.begin_write(Instant::now());
        } else {
            increment(&mut counts.unreported.reads_begun);
        }
    }

    pub fn end(&self, duration_ms: f64) {
        if self.is_write {
            let now = Instant::now();
            // Rounded down, so that the start is never earlier than the real one.
            let duration = Duration::from_nanos((duration_ms * 1e6) as u64);
            lock(&self.counts).end_write(now.checked_sub(duration).unwrap_or(now));
        } else {
            increment(&mut lock(&self.counts).unreported.reads_ended);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Play writes for 30 s, each with its start and its end in ms. Returns the second and count of each report of
    /// overdue ones. The engine starts its clock up to 20 ms late, as on a busy host.
    fn overdue(writes: &[(u64, Option<u64>)]) -> Vec<(u64, u32)> {
        let origin = Instant::now();
        let at = |ms| origin + Duration::from_millis(ms);
        let mut random = fastrand::Rng::with_seed(1);
        let mut counts = Counts::default();
        let mut reports = Vec::new();
        for now in (0..30_000).step_by(10) {
            for &(began, ended) in writes {
                if began == now {
                    counts.begin_write(at(now));
                }
                if ended == Some(now) {
                    counts.end_write(at(now.min(began + random.u64(..=20))));
                }
            }
            if now % 1_000 == 0
                && let Some(Kind::WritesOverdue(event)) = counts.take_events(at(now)).pop()
            {
                reports.push((now / 1_000, event.count));
            }
        }
        reports
    }

    /// 100 writes a second for 20 s. Each takes up to 4 s, so they end in another order.
    fn steady() -> Vec<(u64, Option<u64>)> {
        let mut random = fastrand::Rng::with_seed(2);
        (0..20_000).step_by(10).map(|began| (began, Some(began + 10 * random.u64(..400)))).collect()
    }

    #[test]
    fn concurrent_writes_that_end_are_not_overdue() {
        assert_eq!(overdue(&steady()), []);
    }

    #[test]
    fn each_failed_write_among_others_is_reported_once() {
        let mut writes = steady();
        writes.extend([(2_900, None), (12_900, None), (12_910, None)]);
        assert_eq!(overdue(&writes), [(8, 1), (18, 2)]);
    }

    #[test]
    fn the_late_end_of_an_overdue_write_hides_no_other() {
        assert_eq!(overdue(&[(0, Some(8_000)), (7_000, None)]), [(5, 1), (12, 1)]);
    }

    #[test]
    fn only_changes_are_reported() {
        let now = Instant::now();
        let mut counts = Counts::default();
        assert_eq!(counts.take_events(now), []);
        counts.begin_write(now);
        assert_eq!(counts.take_events(now), [Kind::Operations(Operations { writes_begun: 1, ..Default::default() })]);
        counts.end_write(now);
        assert_eq!(counts.take_events(now), [Kind::Operations(Operations { writes_ended: 1, ..Default::default() })]);
        assert_eq!(counts.take_events(now + OVERDUE_AFTER), []);
    }

    #[test]
    fn the_open_writes_are_limited() {
        let now = Instant::now();
        let mut counts = Counts::default();
        (0..=MAX_OPEN_WRITES).for_each(|_| counts.begin_write(now));
        let expected = Kind::WritesOverdue(WritesOverdue { count: MAX_OPEN_WRITES as u32 });
        assert_eq!(counts.take_events(now + OVERDUE_AFTER).pop(), Some(expected));
    }
}
