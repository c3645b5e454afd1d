//! Runs one stream at a time: connect, send Hello, send the events from the buffer, read the Acks.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};

use crate::shared::{FULL_BATCH_EVENTS, Shared};
use crate::windows::Windows;
use crate::wire::viz_ingest_service_client::VizIngestServiceClient;
use crate::wire::{PublishRequest, PublishResponse, Welcome, publish_request, publish_response};

/// The daemon expects a message a second.
const HEARTBEAT: Duration = Duration::from_millis(900);
const DEFAULT_MAX_MESSAGE_BYTES: usize = 1 << 20;
const TCP_TIMEOUT: Duration = Duration::from_secs(5);
/// For DNS, TCP and TLS together: `TCP_TIMEOUT`, and the 10 s that the daemon allows for a handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
const WELCOME_TIMEOUT: Duration = Duration::from_secs(5);
/// Messages between the buffer and HTTP/2. Only a few, because the buffer's limit does not include them.
const QUEUED_MESSAGES: usize = 2;

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const LONGEST_BACKOFF: Duration = Duration::from_secs(5);
/// After a stream that lasted this long, the backoff starts again with short delays.
const STEADY_STREAM: Duration = Duration::from_secs(1);

/// Returns when the publisher is closed and all is stored, or when another process has this identity.
pub(crate) async fn run(endpoint: Endpoint, authorization: Option<MetadataValue<Ascii>>, shared: Arc<Shared>) {
    let endpoint = endpoint
        .connect_timeout(TCP_TIMEOUT)
        .http2_keep_alive_interval(Duration::from_secs(10)) // Detects a dead connection.
        .keep_alive_timeout(Duration::from_secs(5));
    let mut backoff = FIRST_BACKOFF;
    while !shared.is_done() {
        let began = Instant::now();
        let Err(why) = stream(&endpoint, authorization.as_ref(), &shared).await else {
            return shared.finished();
        };
        let was_connected = shared.ended(&why);
        match why.code() {
            // Another process has taken this identity. With retries, the two would replace each other endlessly.
            Code::FailedPrecondition => return,
            code if !may_pass(code) => backoff = LONGEST_BACKOFF,
            _ if was_connected && began.elapsed() >= STEADY_STREAM => backoff = FIRST_BACKOFF,
            _ => {}
        }
        sleep(backoff.mul_f64(0.5 + fastrand::f64() / 2.0)).await;
        backoff = LONGEST_BACKOFF.min(backoff * 2);
    }
}

/// Whether a retry may help: the daemon is not running yet or is shutting down, the network has failed, or this
/// process has a newer stream. All other codes mean that something has to be fixed first.
fn may_pass(code: Code) -> bool {
    use Code::{Aborted, Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    matches!(code, Unavailable | Aborted | Cancelled | DeadlineExceeded | Internal | Unknown)
}

/// One stream, from Hello to its end. `Ok` only if the node has closed the publisher.
async fn stream(
    endpoint: &Endpoint,
    authorization: Option<&MetadataValue<Ascii>>,
    shared: &Shared,
) -> Result<(), Status> {
    let channel = connect(endpoint).await.map_err(|why| explain_failed_connect(why, shared))?;
    let (requests, queue) = mpsc::channel(QUEUED_MESSAGES);
    let hello = PublishRequest { message: Some(publish_request::Message::Hello(shared.hello())) };
    requests.try_send(hello).map_err(|why| Status::internal(why.to_string()))?;
    let mut request = Request::new(ReceiverStream::new(queue));
    if let Some(authorization) = authorization {
        request.metadata_mut().insert("authorization", authorization.clone());
    }
    let hello_sent = Instant::now();
    let (welcome, responses) = timeout(WELCOME_TIMEOUT, send_hello(channel, request))
        .await
        .map_err(|_| Status::deadline_exceeded("no Welcome came"))?
        .map_err(|why| explain_failed_hello(why, endpoint, shared))?;
    shared.welcomed(&welcome)?;
    let windows = Windows::new(welcome.window_ms, welcome.window_left_ms, hello_sent.elapsed());
    let max_bytes = match welcome.max_message_bytes as usize {
        0 => DEFAULT_MAX_MESSAGE_BYTES,
        bound => bound,
    };
    tokio::select! {
        ended = read(shared, &windows, responses) => ended,
        // After the node closes its side of the stream, the daemon closes the other side.
        () = async { write(shared, &windows, requests, max_bytes).await; std::future::pending().await } => unreachable!(),
    }
}

/// Opens a connection. The `connect_timeout` of tonic does not cover the TLS handshake.
async fn connect(endpoint: &Endpoint) -> Result<Channel, Status> {
    let Ok(connected) = timeout(CONNECT_TIMEOUT, endpoint.connect()).await else {
        let step = if has_tls(endpoint) { "the TLS handshake or the DNS lookup" } else { "the DNS lookup" };
        let limit_s = CONNECT_TIMEOUT.as_secs();
        return Err(Status::deadline_exceeded(format!("no connection within {limit_s} s: {step} timed out")));
    };
    connected.map_err(|why| Status::unavailable(root_cause(&why)))
}

/// The root cause, such as "Connection refused", where tonic reports only "transport error".
fn root_cause(why: &dyn Error) -> String {
    why.source().map_or_else(|| why.to_string(), root_cause)
}

fn has_tls(endpoint: &Endpoint) -> bool {
    endpoint.uri().scheme_str() == Some("https")
}

/// Adds what to check if the server has not answered the TLS handshake with TLS.
fn explain_failed_connect(why: Status, shared: &Shared) -> Status {
    // tonic passes on only the text of this error of rustls.
    if !why.message().contains("InvalidContentType") {
        return why;
    }
    with_advice(why, "this port does not use TLS: enable it in the daemon, or use http://", shared)
}

/// Adds what to check if the connection has ended before the Welcome. A load balancer without a daemon also ends
/// it, so each advice has a condition.
fn explain_failed_hello(why: Status, endpoint: &Endpoint, shared: &Shared) -> Status {
    // Only an error of the transport has a source.
    if why.source().is_none() {
        return why;
    }
    let advice = if has_tls(endpoint) {
        // With TLS 1.3, the daemon refuses a client's certificate only after the client's part of the handshake.
        "if the daemon requires a client certificate, pass ClientTlsConfig::identity one that its --tls-client-ca \
         has signed"
    } else {
        "if the daemon uses TLS, use https:// and pass its CA to Endpoint::tls_config; \
         if this is the daemon's HTTP port, use its gRPC port, by default 9091"
    };
    with_advice(why, advice, shared)
}

fn with_advice(why: Status, advice: &str, shared: &Shared) -> Status {
    // The endpoint has worked, so the error means that the daemon has gone away.
    if shared.stats().streams > 0 {
        return why;
    }
    Status::new(why.code(), format!("{}; {advice}", why.message()))
}

async fn send_hello(
    channel: Channel,
    request: Request<ReceiverStream<PublishRequest>>,
) -> Result<(Welcome, Streaming<PublishResponse>), Status> {
    let mut client = VizIngestServiceClient::new(channel);
    let mut responses = client.publish(request).await?.into_inner();
    match responses.message().await?.and_then(|response| response.message) {
        Some(publish_response::Message::Welcome(welcome)) => Ok((welcome, responses)),
        other => Err(Status::internal(format!("{other:?} where a Welcome is due"))),
    }
}

async fn read(shared: &Shared, windows: &Windows, mut responses: Streaming<PublishResponse>) -> Result<(), Status> {
    while let Some(response) = responses.message().await? {
        if let Some(publish_response::Message::Ack(ack)) = response.message {
            windows.synchronize(ack.window_left_ms);
            shared.acked(&ack)?;
        }
    }
    if shared.is_done() { Ok(()) } else { Err(Status::unavailable("the daemon ended the stream")) }
}

/// Returns when there is nothing more to send, or the stream has ended: then `read` returns the reason.
async fn write(shared: &Shared, windows: &Windows, requests: mpsc::Sender<PublishRequest>, max_bytes: usize) {
    let mut written = Instant::now();
    loop {
        tokio::select! { () = sleep_until(windows.next_send(Instant::now())) => {}, () = shared.full.notified() => {} }
        if shared.is_done() {
            return;
        }
        while let Some(events) = shared.next_message(max_bytes, written.elapsed() >= HEARTBEAT) {
            let is_full = events.events.len() == FULL_BATCH_EVENTS;
            let request = PublishRequest { message: Some(publish_request::Message::Events(events)) };
            // Waits while the daemon does not read; new events stay in the buffer.
            if requests.send(request).await.is_err() {
                return;
            }
            written = Instant::now();
            if !is_full {
                break;
            }
        }
    }
}
