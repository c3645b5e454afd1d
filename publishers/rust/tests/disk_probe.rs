//! What a daemon shows of the probe of the disk.
#![cfg(target_os = "linux")]

mod daemon;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use daemon::{Daemon, TIMEOUT};
use norikv_vizd_publisher::{Node, Publisher};

const FILE: &str = ".vizd-probe/1";

fn empty_directory(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(directory.join(".vizd-probe")).unwrap();
    directory
}

fn start_probing(directory: &Path) -> (Daemon, Publisher) {
    let daemon = Daemon::start(0);
    let publisher = daemon.publisher(Node { number: 1, name: "node-1".into(), version: String::new() });
    publisher.probe_disk(directory).unwrap();
    (daemon, publisher)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_full_disk_is_reported_and_the_next_probe_has_a_new_file() {
    let directory = empty_directory("full");
    std::os::unix::fs::symlink("/dev/full", directory.join(FILE)).unwrap();
    let (daemon, _publisher) = start_probing(&directory);
    daemon.wait_for("/api/history", r#""error":"No space left on device (os error 28)","full":true"#);
    daemon.wait_for("/api/history", &format!(r#""total_bytes":{}"#, fs4::total_space(&directory).unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn another_error_is_no_full_disk() {
    let (daemon, _publisher) = start_probing(&empty_directory("error").join("missing"));
    daemon.wait_for("/api/history", r#""error":"No such file or directory (os error 2)","full":false"#);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn the_probe_creates_its_subdirectory() {
    let directory = empty_directory("new");
    fs::remove_dir(directory.join(".vizd-probe")).unwrap();
    let (daemon, _publisher) = start_probing(&directory);
    daemon.wait_for("/api/history", r#""total_bytes":"#);
    assert!(directory.join(".vizd-probe").is_dir());
}

/// The FIFO never gets a reader. So the runtime and the process of this test end while the probe hangs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_probe_that_hangs_is_reported_and_nothing_waits_for_it() {
    let directory = empty_directory("hangs");
    assert!(Command::new("mkfifo").arg(directory.join(FILE)).status().unwrap().success());
    let (daemon, publisher) = start_probing(&directory);
    assert!(publisher.probe_disk(&directory).is_err(), "a second probe would hide the first");
    daemon.wait_for("/api/history", r#"{"node":1,"kind":{"kind":"DiskProbePending","ms":2000}}"#);
    assert!(publisher.close(TIMEOUT).await);
}
