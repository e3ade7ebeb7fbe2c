// weft-cni connects containers of other engines: a plugin of CNI and, by its first argument, one of netavark (podman).
//
//   runtime ── environment, standard input ──> weft-cni ── one request ──> the daemon ── answer ──> standard output
//
// Runtimes start it once or more for each container, so it is small, links nothing, and decides only what must work while no daemon
// answers: a container that starts waits for the daemon, and one that ends doesn't.
//
//   ADD, setup      is tried for 20 s, and is to be repeated later then (error 11)
//   DEL, teardown   is tried for 2 s. Then it succeeds, and the next daemon finds a note of it
//   STATUS          fails when the daemon has been away for 30 s, because runtimes then take no containers at all
//   VERSION, info   need no daemon

mod away;
mod daemon;

use std::env;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use daemon::{Answer, Failure};
use serde_json::{Value, json};

const VERSIONS: [&str; 5] = ["0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];
const NEWEST: &str = "1.1.0";
const DEFAULT_SOCKET: &str = "/run/weft/weft.sock";
const START_PATIENCE: Duration = Duration::from_secs(20);
const END_PATIENCE: Duration = Duration::from_secs(2);
const AWAY_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(50);

// Error codes of the specification.
const BAD_ENVIRONMENT: u32 = 4;
const INPUT_FAILED: u32 = 5;
const TRY_LATER: u32 = 11;
const NOT_AVAILABLE: u32 = 50;

/// The runtime's request, in the form that the daemon receives.
struct Order {
    route: &'static str,
    command: String,
    /// Names and values in addition to the configuration.
    fields: Vec<(&'static str, String)>,
    config: String,
}

impl Order {
    /// `repeated`: the daemon may have done it already, but its answer was lost.
    fn body(&self, repeated: bool) -> String {
        let mut body = json!({ "command": self.command, "repeated": repeated, "config": self.config });
        for (name, value) in &self.fields {
            body[name] = json!(value);
        }
        body.to_string()
    }

    /// Returns a string of the configuration. If that isn't JSON, the daemon says what is wrong with it.
    fn setting(&self, name: &str) -> Option<String> {
        let config: Value = serde_json::from_str(&self.config).ok()?;
        config[name].as_str().map(str::to_owned)
    }

    /// The version of CNI in which the runtime expects the answer.
    fn version(&self) -> String {
        self.setting("cniVersion").unwrap_or(NEWEST.into())
    }

    /// The error in the protocol's format.
    fn refusal(&self, code: u32, message: &str) -> String {
        if self.route == "/netavark" {
            return json!({ "error": message }).to_string();
        }
        json!({ "cniVersion": self.version(), "code": code, "msg": message }).to_string()
    }
}

fn main() -> ExitCode {
    let (printed, code) = match run() {
        Ok(text) => (text, ExitCode::SUCCESS),
        Err(text) => (text, ExitCode::FAILURE),
    };
    if !printed.is_empty() && writeln!(io::stdout(), "{printed}").is_err() {
        return ExitCode::FAILURE;
    }
    code
}

/// Returns the text to print.
fn run() -> Result<String, String> {
    let words: Vec<String> = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let variable = |name| env::var_os(name).map(|value| value.to_string_lossy().into_owned()).unwrap_or_default();
    let mut order = match words.first() {
        Some(command) => Order {
            route: "/netavark",
            command: command.clone(),
            fields: vec![("netns", words.get(1).cloned().unwrap_or_default())],
            config: String::new(),
        },
        None => Order {
            route: "/cni",
            command: variable("CNI_COMMAND"),
            fields: vec![
                ("containerId", variable("CNI_CONTAINERID")),
                ("netns", variable("CNI_NETNS")),
                ("ifname", variable("CNI_IFNAME")),
                ("args", variable("CNI_ARGS")),
            ],
            config: String::new(),
        },
    };
    if order.command.is_empty() {
        let remedy = "container runtimes set it when they start this program, see /usr/share/doc/weft/docs/podman-and-containerd.md";
        return Err(order.refusal(BAD_ENVIRONMENT, &format!("CNI_COMMAND is missing: {remedy}")));
    }
    if order.command == "info" && order.route == "/netavark" {
        return Ok(json!({ "version": env!("CARGO_PKG_VERSION"), "api_version": "1.0.0" }).to_string());
    }
    let mut config = Vec::new();
    if let Err(error) = io::stdin().read_to_end(&mut config) {
        return Err(order.refusal(INPUT_FAILED, &format!("cannot read the configuration from standard input: {error}")));
    }
    order.config = String::from_utf8_lossy(&config).into_owned();
    if order.command == "VERSION" {
        return Ok(json!({ "cniVersion": order.version(), "supportedVersions": VERSIONS }).to_string());
    }
    let api = order.setting("socket").or(env::var("WEFT_SOCKET").ok()).unwrap_or(DEFAULT_SOCKET.into());
    let folder = Path::new(api.trim_start_matches("unix:")).parent().unwrap_or(Path::new("/")).to_path_buf();
    if order.command == "DEL" {
        // It needs nothing more, and must succeed however long the configuration is.
        let short = order.setting("cniVersion").map_or(json!({}), |version| json!({ "cniVersion": version }));
        order.config = short.to_string();
    }
    ask(&order, &folder)
}

/// `folder`: contains the daemon's sockets.
fn ask(order: &Order, folder: &Path) -> Result<String, String> {
    let socket: PathBuf = folder.join("cni.sock");
    let patience = match order.command.as_str() {
        "ADD" | "setup" | "create" => START_PATIENCE,
        "STATUS" => Duration::ZERO,
        _ => END_PATIENCE,
    };
    let reason = match ask_patiently(order, &socket, patience) {
        Ok(Answer { status: 200, body }) if body == "{}" => return Ok(String::new()),
        Ok(Answer { status: 200, body }) => return Ok(body),
        Ok(Answer { body, .. }) => return Err(body),
        Err(reason) => reason,
    };
    let socket = socket.display();
    let message = if reason.kind() == io::ErrorKind::PermissionDenied {
        format!(
            "only root can use Weft's daemon ({socket}): start the container as root, for example with `sudo podman`"
        )
    } else {
        format!("Weft's daemon doesn't answer at {socket}: {reason}: `systemctl status weft` shows why")
    };
    match order.command.as_str() {
        "DEL" | "teardown" => away::note(folder, &order.body(true)).map(|()| String::new()).map_err(|error| {
            order.refusal(
                TRY_LATER,
                &format!("{message}. Weft can't record containers that stop in the meantime: {error}"),
            )
        }),
        "STATUS" if away::since(folder) < AWAY_MAX => Ok(String::new()),
        "STATUS" => Err(order.refusal(NOT_AVAILABLE, &message)),
        _ => Err(order.refusal(TRY_LATER, &message)),
    }
}

/// Returns the reason for the last failure if there is no answer in time.
fn ask_patiently(order: &Order, socket: &Path, patience: Duration) -> Result<Answer, io::Error> {
    let end = Instant::now() + patience;
    let mut repeated = false;
    loop {
        let reason = match daemon::ask(socket, order.route, &order.body(repeated)) {
            Ok(answer) => return Ok(answer),
            Err(Failure::Away(reason)) => reason,
            Err(Failure::Broken(reason)) => {
                repeated = true;
                reason
            }
        };
        if Instant::now() >= end || reason.kind() == io::ErrorKind::PermissionDenied {
            return Err(reason);
        }
        std::thread::sleep(PAUSE);
    }
}
