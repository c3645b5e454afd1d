//! The publisher with a real daemon: `cargo test --all-features -- --include-ignored`.

mod daemon;

use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use daemon::{Daemon, TIMEOUT, wait_until};
use norikv_vizd_publisher::wire::{RaftEvt, VizEvent, raft_evt, viz_event::Event};
use norikv_vizd_publisher::{Node, Publisher, now_ms};
use tokio::time;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

fn raft(shard: u32, kind: Option<raft_evt::Kind>) -> VizEvent {
    let event = Some(Event::Raft(RaftEvt { shard, term: 7, kind }));
    VizEvent { ts_ms: now_ms(), owner_shard: None, event }
}

fn elected(shard: u32) -> VizEvent {
    raft(shard, Some(raft_evt::Kind::LeaderElected(raft_evt::LeaderElected { node: 1 })))
}

fn node() -> Node {
    Node { number: 1, name: "node-1".into(), version: "0.4.2".into() }
}

/// While this socket is bound, no other program is assigned its port.
fn reserve_port() -> tokio::net::TcpSocket {
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.set_reuseaddr(true).unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    reserved
}

/// Writes a self-signed certificate for 127.0.0.1 and node-1 to `cert.pem`, and its key to `key.pem`. Returns both.
fn create_certificate() -> [Vec<u8>; 2] {
    let folder = env!("CARGO_TARGET_TMPDIR");
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=node-1 \
        -keyout key.pem -out cert.pem -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE";
    let output = Command::new("openssl").args(arguments.split(' ')).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    ["cert.pem", "key.pem"].map(|name| std::fs::read(format!("{folder}/{name}")).unwrap())
}

fn assert_is_told(advice: &str, endpoint: Endpoint) {
    let publisher = Publisher::start(endpoint, None, node(), 1_000);
    wait_until(advice, || publisher.stats().last_error.is_some_and(|error| error.contains(advice)));
}

fn endpoint(scheme: &str, port: u16) -> Endpoint {
    format!("{scheme}://127.0.0.1:{port}").parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_daemon_that_has_lost_its_log_knows_the_leaders_again() {
    let reserved = reserve_port();
    let port = reserved.local_addr().unwrap().port();
    let daemon = Daemon::start(port);
    let publisher = daemon.publisher(node());
    publisher.emit(elected(3));
    publisher.emit(elected(4));
    wait_until("both events are stored", || publisher.stats().acked == 2);

    drop(daemon);
    let daemon = Daemon::start(port);
    let state = daemon.wait_for("/api/state?types=raft", r#""shard":4"#);
    assert!(state.contains(r#"{"shard":3,"term":7,"kind":{"kind":"LeaderElected","node":1}}"#), "{state}");
    assert!(publisher.close(TIMEOUT).await);
    let stats = publisher.stats();
    assert_eq!((stats.emitted, stats.acked, stats.restated, stats.streams), (2, 2, 2, 2));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_node_at_the_http_port_or_with_needless_tls_is_told_so() {
    let daemon = Daemon::start(0);
    assert_is_told("use its gRPC port", endpoint("http", daemon.http_port));
    let with_tls = endpoint("https", daemon.grpc_port).tls_config(ClientTlsConfig::new()).unwrap();
    assert_is_told("InvalidContentType; this port does not use TLS", with_tls);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl, and twistd with norikv-vizd in the PATH"]
async fn a_node_without_tls_or_without_a_certificate_is_told_so() {
    let [cert, key] = create_certificate();
    let trust = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&cert));
    let daemon = Daemon::start_with(0, &["--tls-cert=cert.pem", "--tls-key=key.pem", "--tls-client-ca=cert.pem"]);
    assert_is_told("; if the daemon uses TLS", endpoint("http", daemon.grpc_port));
    let without_certificate = endpoint("https", daemon.grpc_port).tls_config(trust.clone()).unwrap();
    assert_is_told("; if the daemon requires a client certificate", without_certificate);

    let as_advised = endpoint("https", daemon.grpc_port).tls_config(trust.identity(Identity::from_pem(cert, key)));
    let publisher = Publisher::start(as_advised.unwrap(), None, node(), 1_000);
    wait_until("it is connected", || publisher.stats().connected);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_node_that_has_been_connected_gets_no_advice() {
    let reserved = reserve_port();
    let daemon = Daemon::start(reserved.local_addr().unwrap().port());
    let publisher = daemon.publisher(node());
    wait_until("it is connected", || publisher.stats().connected);
    drop(daemon);

    // A load balancer without a daemon closes each connection. The second one follows the error of the first.
    let balancer = reserved.listen(1).unwrap();
    let (first, _) = time::timeout(TIMEOUT, balancer.accept()).await.unwrap().unwrap();
    first.readable().await.unwrap();
    drop(first);
    let _second = time::timeout(TIMEOUT, balancer.accept()).await.unwrap().unwrap();
    let error = publisher.stats().last_error.unwrap();
    assert!(!error.contains("if th"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_node_is_told_which_events_are_rejected() {
    let daemon = Daemon::start(0);
    let publisher = daemon.publisher(node());
    let (sender, rejections) = mpsc::channel();
    publisher.on_rejected(move |rejection| sender.send(rejection.clone()).unwrap());
    publisher.emit(elected(3));
    publisher.emit(raft(3, None));

    let rejection = rejections.recv_timeout(TIMEOUT).unwrap();
    assert_eq!((rejection.count, rejection.events[0].seq, &*rejection.events[0].field), (1, 2, "raft.kind"));
    assert!(rejection.to_string().starts_with("events rejected: 1 (seq 2, raft.kind: "), "{rejection}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn a_node_without_swim_reports_itself_as_alive() {
    let daemon = Daemon::start(0);
    let publisher = daemon.publisher(node());
    publisher.report_alive();
    let state = daemon.wait_for("/api/state?types=swim", "Alive");
    assert!(state.contains(r#"{"type":"Swim","data":{"node":1,"kind":"Alive"}}"#), "{state}");
}

#[tokio::test]
async fn a_tls_handshake_without_an_answer_is_given_up_and_tried_again() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint: Endpoint = format!("https://{}", silent.local_addr().unwrap()).parse().unwrap();
    let publisher = Publisher::start(endpoint.tls_config(ClientTlsConfig::new()).unwrap(), None, node(), 1_000);
    let (first, _) = time::timeout(TIMEOUT, silent.accept()).await.unwrap().unwrap();
    first.readable().await.unwrap(); // The handshake has begun.

    time::pause();
    time::sleep(Duration::from_secs(6)).await;
    assert_eq!(publisher.stats().last_error, None, "a slow handshake may continue");
    time::advance(Duration::from_secs(9)).await;
    time::resume();

    time::timeout(TIMEOUT, silent.accept()).await.expect("no second attempt").unwrap();
    let cause = "DeadlineExceeded: no connection within 15 s: the TLS handshake or the DNS lookup timed out";
    assert_eq!(publisher.stats().last_error.as_deref(), Some(cause));
}
