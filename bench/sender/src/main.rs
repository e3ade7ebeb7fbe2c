//! UDP traffic for the benchmarks. The program costs so little that the network is measured. Both sides of a comparison use it: one process
//! for each role, which prints one line of JSON.
//!
//!   weft-sender sink  ADDRESS PORT [BYTES]                        counts datagrams until stdin ends; with BYTES it receives trains
//!   weft-sender blast ADDRESS PORT BYTES SECONDS RATE             sends RATE datagrams per second; 0: as many as possible
//!   weft-sender train ADDRESS PORT BYTES SECONDS RATE             the same in trains, by UDP_SEGMENT
//!   weft-sender echo  ADDRESS PORT                                sends datagrams back until stdin ends
//!   weft-sender rtt   ADDRESS PORT BYTES SECONDS                  sends one request at a time
//!   weft-sender learn  INTERFACE MACS SIDE RATE                   sends an Ethernet frame from each address
//!   weft-sender frames INTERFACE MACS SIDE SECONDS                sends Ethernet frames from and to random addresses
//!   weft-sender relay  NETNS INTERFACE LOCAL REMOTE               makes a TAP there, and carries its frames by UDP until stdin ends
//!   weft-sender line                                              emulates a slow link between two TAPs until stdin ends
//!   weft-sender pump   FILE COUNT TO BYTES NETNS AT BYTES [FILE]  sends a file in trains, and counts or saves what arrives elsewhere
//!
//! `sink`, `echo` and `relay` print `ready` when they listen. Except for trains and `relay`, nothing uses UDP_SEGMENT or UDP_GRO, so each
//! datagram is like one of an ordinary application.

mod batch;
mod blast;
mod frames;
mod line;
mod namespace;
mod options;
mod pump;
mod relay;
mod rtt;
mod sink;
mod tap;
mod until;

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroUsize;
use std::process::ExitCode;

const USAGE: &str = "usage: weft-sender ROLE ...
  sink   ADDRESS PORT [BYTES]
  echo   ADDRESS PORT
  blast  ADDRESS PORT BYTES SECONDS RATE
  train  ADDRESS PORT BYTES SECONDS RATE
  rtt    ADDRESS PORT BYTES SECONDS [RATE]
  learn  INTERFACE MACS SIDE RATE
  frames INTERFACE MACS SIDE SECONDS
  relay  NETNS INTERFACE LOCAL REMOTE
  line
  pump   FILE COUNT TO BYTES NETNS AT BYTES [FILE]";

/// Parses the argument at `index`. The error names it.
fn argument<T: std::str::FromStr>(
    arguments: &[String],
    index: usize,
    name: &str,
) -> Result<T, String> {
    let text = arguments
        .get(index)
        .ok_or_else(|| format!("{name} is missing\n{USAGE}"))?;
    text.parse()
        .map_err(|_| format!("{name} can't be {text:?}\n{USAGE}"))
}

fn run(arguments: &[String]) -> Result<String, String> {
    let role: String = argument(arguments, 0, "the role")?;
    let answer = match role.as_str() {
        "learn" | "frames" => {
            let interface: String = argument(arguments, 1, "INTERFACE")?;
            let macs = argument::<u32>(arguments, 2, "MACS")?.max(1);
            let side: u8 = argument(arguments, 3, "SIDE")?;
            if role == "learn" {
                frames::learn(&interface, macs, side, argument(arguments, 4, "RATE")?)
            } else {
                frames::blast(&interface, macs, side, argument(arguments, 4, "SECONDS")?)
            }
        }
        "line" => line::run(),
        "pump" => {
            let path: String = argument(arguments, 1, "FILE")?;
            let count = argument(arguments, 2, "COUNT")?;
            let entrance = pump::End {
                address: argument(arguments, 3, "TO")?,
                bytes: argument::<NonZeroUsize>(arguments, 4, "BYTES")?.get(),
            };
            let netns: String = argument(arguments, 5, "NETNS")?;
            let exit = pump::End {
                address: argument(arguments, 6, "AT")?,
                bytes: argument::<NonZeroUsize>(arguments, 7, "BYTES")?.get(),
            };
            let recording = arguments.get(8).map(String::as_str);
            pump::run(&path, count, &entrance, &netns, &exit, recording)
        }
        "relay" => {
            let text = |index, name| argument::<String>(arguments, index, name);
            let (netns, interface) = (text(1, "NETNS")?, text(2, "INTERFACE")?);
            relay::run(
                &netns,
                &interface,
                argument(arguments, 3, "LOCAL")?,
                argument(arguments, 4, "REMOTE")?,
            )
        }
        "sink" | "echo" | "blast" | "train" | "rtt" => {
            let address: IpAddr = argument(arguments, 1, "ADDRESS")?;
            let peer = SocketAddr::new(address, argument(arguments, 2, "PORT")?);
            let bytes = || argument::<usize>(arguments, 3, "BYTES").map(|n| n.clamp(8, 65_507));
            let seconds = || argument::<f64>(arguments, 4, "SECONDS");
            match role.as_str() {
                "sink" if arguments.len() > 3 => sink::run(peer, Some(bytes()?)),
                "sink" => sink::run(peer, None),
                "echo" => rtt::echo(peer),
                "rtt" => {
                    let rate = match arguments.len() {
                        ..=5 => None,
                        _ => Some(argument(arguments, 5, "RATE")?),
                    };
                    rtt::measure(peer, bytes()?, seconds()?, rate)
                }
                "train" => {
                    blast::trains(peer, bytes()?, seconds()?, argument(arguments, 5, "RATE")?)
                }
                _ => blast::run(peer, bytes()?, seconds()?, argument(arguments, 5, "RATE")?),
            }
        }
        _ => return Err(format!("there is no role {role:?}\n{USAGE}")),
    };
    answer.map_err(|error| format!("weft-sender {}: {error}", arguments.join(" ")))
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(answer) => {
            println!("{answer}");
            ExitCode::SUCCESS
        }
        Err(complaint) => {
            eprintln!("{complaint}");
            ExitCode::FAILURE
        }
    }
}
