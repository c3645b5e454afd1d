//! A norikv-vizd process on its own ports. It is stopped when the value is dropped.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use norikv_vizd_publisher::{Node, Publisher};

/// Only ends a test that hangs.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Daemon {
    process: Child,
    pub http_port: u16,
    pub grpc_port: u16,
}

impl Daemon {
    /// Runs `twistd` from the PATH. Port 0 is any free one.
    pub fn start(grpc_port: u16) -> Self {
        Self::start_with(grpc_port, &[])
    }

    /// The same, with further options. Their paths are relative to `CARGO_TARGET_TMPDIR`.
    pub fn start_with(grpc_port: u16, options: &[&str]) -> Self {
        let mut command = Command::new("twistd");
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("VIZD_")) {
            command.env_remove(name); // The variable would configure the daemon.
        }
        let process = command
            .args(["-n", "--pidfile=", "vizd", "--port=0", &format!("--grpc-port={grpc_port}")])
            .args(options)
            .current_dir(env!("CARGO_TARGET_TMPDIR"))
            .stdout(Stdio::piped())
            .spawn()
            .expect("twistd, with norikv-vizd installed, has to be in the PATH");
        let mut daemon = Self { process, http_port: 0, grpc_port: 0 }; // From here on it is stopped whatever happens.
        let mut lines = BufReader::new(daemon.process.stdout.take().unwrap()).lines().map_while(Result::ok);
        let listening = lines.find(|line| line.contains("listening: ")).expect("the daemon has ended");
        std::thread::spawn(move || lines.for_each(drop)); // Its output must not fill the pipe.
        // "listening: http://127.0.0.1:9090 and gRPC on 127.0.0.1:9091,[::1]:9091"
        let ports = listening.split(" and ").map(|each| each.rsplit(':').next().unwrap().parse().unwrap());
        [daemon.http_port, daemon.grpc_port] = ports.collect::<Vec<u16>>().try_into().unwrap();
        daemon
    }

    pub fn publisher(&self, node: Node) -> Publisher {
        let endpoint = format!("http://127.0.0.1:{}", self.grpc_port).parse().unwrap();
        Publisher::start(endpoint, None, node, 1_000)
    }

    /// Request `target` until the answer contains `expected`.
    pub fn wait_for(&self, target: &str, expected: &str) -> String {
        let mut answer = String::new();
        wait_until(&format!("{target} has {expected}"), || {
            answer = self.get(target);
            answer.contains(expected)
        });
        answer
    }

    fn get(&self, target: &str) -> String {
        let mut connection = TcpStream::connect((Ipv4Addr::LOCALHOST, self.http_port)).unwrap();
        write!(connection, "GET {target} HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
        let mut answer = String::new();
        connection.read_to_string(&mut answer).unwrap();
        answer
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
