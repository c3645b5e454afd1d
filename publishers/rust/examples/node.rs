//! A simulated node that sends example events, unless the daemon has real nodes:
//! `cargo run --example node -- http://127.0.0.1:9091 NUMBER NAME EVENTS_PER_S SECONDS [KEEP]`
//!
//! The environment variable `VIZD_TOKEN` is the token, if the daemon requires one. `VIZD_TLS_CA` is the PEM file of
//! the CA for a daemon at an `https://` address.

use std::time::Duration;

use norikv_vizd_publisher::wire::{
    CacheEvt, ListConnectedNodesRequest, RaftEvt, SlotHeatEvt, SwimEvt, SwimKind, VizEvent, WalEvt, raft_evt,
    viz_event::Event, viz_ingest_service_client::VizIngestServiceClient, wal_evt,
};
use norikv_vizd_publisher::{Node, Publisher, Stats, now_ms};
use tokio::time::{Instant, interval, timeout};
use tonic::Request;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

/// The `index`th event of a node. Most events are measurements.
fn event(node: u32, index: u64) -> VizEvent {
    let wal = |kind| Event::Wal(WalEvt { node, seg: index, kind: Some(kind) });
    let (owner_shard, event) = match index % 1_000 {
        0 => {
            let kind = Some(raft_evt::Kind::LeaderElected(raft_evt::LeaderElected { node }));
            (None, Event::Raft(RaftEvt { shard: node, term: 1 + index / 1_000, kind }))
        }
        1 => (Some(node), wal(wal_evt::Kind::SegmentRoll(wal_evt::SegmentRoll { bytes: 64 << 20 }))),
        2..10 => (None, Event::Cache(CacheEvt { name: "block".into(), hit_ratio: 0.93 })),
        10..100 => {
            let slot = (index % 90) as u32;
            (Some(node), Event::SlotHeat(SlotHeatEvt { node, level: 1, slot, heat: slot as f32 / 90.0, k: 4 }))
        }
        _ => (Some(node), wal(wal_evt::Kind::Fsync(wal_evt::Fsync { ms: (index % 7) as u32 }))),
    };
    VizEvent { ts_ms: now_ms(), owner_shard, event: Some(event) }
}

fn endpoint(url: &str) -> Result<Endpoint, Box<dyn std::error::Error>> {
    let endpoint: Endpoint = url.parse()?;
    Ok(match std::env::var_os("VIZD_TLS_CA") {
        None => endpoint,
        Some(file) => {
            let authority = Certificate::from_pem(std::fs::read(file)?);
            endpoint.tls_config(ClientTlsConfig::new().ca_certificate(authority))?
        }
    })
}

async fn has_real_nodes(
    endpoint: &Endpoint,
    authorization: Option<&AsciiMetadataValue>,
) -> Result<bool, Box<dyn std::error::Error>> {
    let mut request = Request::new(ListConnectedNodesRequest {});
    if let Some(authorization) = authorization {
        request.metadata_mut().insert("authorization", authorization.clone());
    }
    let mut client = VizIngestServiceClient::new(endpoint.connect().await?);
    let answer = client.list_connected_nodes(request).await?;
    Ok(answer.get_ref().has_real_nodes)
}

fn print_changes(known: &mut Stats, now: Stats) {
    if (known.connected, known.streams, &known.last_error) != (now.connected, now.streams, &now.last_error) {
        let state = if now.connected { "connected" } else { "not connected" };
        println!("{state}: stream {}, {} acked, last error {:?}", now.streams, now.acked, now.last_error);
    }
    *known = now;
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [url, number, name, events_per_s, seconds, keep @ ..] = &arguments[..] else {
        return Err("arguments: URL NUMBER NAME EVENTS_PER_S SECONDS [KEEP]".into());
    };
    let (number, events_per_s): (u32, u64) = (number.parse()?, events_per_s.parse()?);
    let until = Duration::from_secs(seconds.parse()?);
    let keep = keep.first().map_or(Ok(100_000), |keep| keep.parse())?;
    let node = Node { number, name: name.clone(), version: env!("CARGO_PKG_VERSION").into() };

    let token = std::env::var("VIZD_TOKEN").ok();
    let authorization = token.map(|token| format!("Bearer {token}").parse()).transpose()?;
    let endpoint = endpoint(url)?;
    if timeout(Duration::from_secs(10), has_real_nodes(&endpoint, authorization.as_ref())).await?? {
        let reason =
            format!("the daemon at {url} has the log of a real cluster, of which {name} would become a member");
        return Err(format!("{reason}: use a daemon of its own").into());
    }
    // A real node calls `Publisher::start`, with the same arguments.
    let publisher = Publisher::start_simulated(endpoint, authorization, node, keep);
    publisher.on_rejected(|rejection| println!("{rejection}"));
    let (began, mut tick, mut known) = (Instant::now(), interval(Duration::from_millis(10)), Stats::default());
    let mut longest_emit = Duration::ZERO;
    while began.elapsed() < until && !known.fenced {
        tick.tick().await;
        let due = (began.elapsed().min(until).as_secs_f64() * events_per_s as f64) as u64;
        for index in known.emitted..due {
            let (event, before) = (event(number, index), Instant::now());
            publisher.emit(event);
            longest_emit = longest_emit.max(before.elapsed());
        }
        print_changes(&mut known, publisher.stats());
    }
    // Without a leave, the end of a node is a failure.
    let leave = Event::Swim(SwimEvt { node: number, kind: SwimKind::Leave.into() });
    publisher.emit(VizEvent { ts_ms: now_ms(), owner_shard: None, event: Some(leave) });
    let all_stored = publisher.close(Duration::from_secs(10)).await;
    println!("{:#?}\nlongest emit: {longest_emit:?}", publisher.stats());
    if all_stored { Ok(()) } else { Err("not all was stored".into()) }
}
