//! Probes the disk of the node. `vizd/client/disk_probe.py` does the same.
//!
//! One thread uses the disk, and may hang. A second one waits for it and reports. Nothing waits for either: Tokio's
//! blocking tasks are not used, because a runtime waits for them at its end.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::shared::Shared;
use crate::wire::lsm_evt::{DiskProbe, DiskProbeFailed, DiskProbePending, Kind};

/// The pause between two probes, and between two reports of one that has not returned.
const INTERVAL: Duration = Duration::from_secs(1);
/// A backup with tar fails if a directory changes meanwhile. It can exclude this one.
const SUBDIRECTORY: &str = ".vizd-probe";
/// One block. A file system can keep a smaller file in its inode, even if it is full.
const FILE_BYTES: usize = 4_096;
/// The daemon rejects a text of more than 256 bytes, and a character has up to four.
const MAX_ERROR_CHARS: usize = 64;

/// Probe `directory` until the publisher is closed. Fails if a thread can't be started.
pub(crate) fn start(shared: Arc<Shared>, directory: PathBuf) -> io::Result<()> {
    let (request_sender, requests) = sync_channel(1);
    let (result_sender, results) = sync_channel(1);
    let directory = directory.join(SUBDIRECTORY);
    let file = directory.join(shared.node.number.to_string());
    let run_probes = move || requests.iter().try_for_each(|()| result_sender.send(probe(&directory, &file)));
    thread::Builder::new().name("vizd-probe-io".into()).spawn(run_probes)?;
    thread::Builder::new().name("vizd-probe".into()).spawn(move || report(&shared, &request_sender, &results))?;
    Ok(())
}

fn report(shared: &Shared, requests: &SyncSender<()>, results: &Receiver<Kind>) {
    while !shared.is_closed() && requests.send(()).is_ok() {
        // The waits are added up. A clock would blame the disk for a time in which the whole process was frozen.
        let mut waited = Duration::ZERO;
        let result = loop {
            match results.recv_timeout(INTERVAL) {
                Ok(result) => break result,
                Err(RecvTimeoutError::Timeout) if !shared.is_closed() => waited += INTERVAL,
                Err(_) => return,
            }
            shared.emit_own(None, Kind::DiskProbePending(DiskProbePending { ms: milliseconds(waited) }));
        };
        shared.emit_own(None, result);
        thread::sleep(INTERVAL);
    }
}

fn probe(directory: &Path, file: &Path) -> Kind {
    let began = Instant::now();
    let written = ensure_directory(directory).and_then(|()| write_and_sync(file));
    let ms = milliseconds(began.elapsed());
    // Each probe needs a new file: a full disk still lets one be overwritten. One that stays is truncated next time.
    let _ = fs::remove_file(file);
    if let Err(why) = written {
        let full = matches!(why.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        let error = why.to_string().chars().take(MAX_ERROR_CHARS).collect();
        return Kind::DiskProbeFailed(DiskProbeFailed { ms, error, full });
    }
    let space = fs4::statvfs(directory).map(|space| (space.available_space(), space.total_space()));
    // A file system that reports no size still works.
    let (free_bytes, total_bytes) = space.unwrap_or_default();
    Kind::DiskProbe(DiskProbe { ms, free_bytes, total_bytes })
}

/// Its parent is not created: a data directory that is missing is an error.
fn ensure_directory(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(_) if path.is_dir() => Ok(()),
        result => result,
    }
}

fn write_and_sync(path: &Path) -> io::Result<()> {
    // Random, because zeros need no space in a file system that compresses.
    let mut content = [0; FILE_BYTES];
    fastrand::Rng::new().fill(&mut content);
    let mut file = File::create(path)?;
    file.write_all(&content)?;
    file.sync_all()
}

fn milliseconds(duration: Duration) -> u32 {
    duration.as_millis().try_into().unwrap_or(u32::MAX)
}
