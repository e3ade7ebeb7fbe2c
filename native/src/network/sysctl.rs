// Writes to /proc/sys inside a namespace. The content of /proc/sys/net depends on the namespace of the thread.
//
// Names are as in sysctl(8): the first '.' or '/' is the separator, and the other character may be part of a name, as in
// "net/ipv4/conf/eth0.100/forwarding".

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::Write;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace};

#[napi(catch_unwind)]
pub fn write_sysctls(
    env: &Env,
    namespace: Option<String>,
    values: HashMap<String, String>,
) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| write_each(&values, place, |outcome| outcome))
}

/// Writes those values that the kernel supports, in the namespace of the calling thread.
pub fn write_known(values: &HashMap<String, String>, place: &Netns) -> SystemResult<()> {
    write_each(values, place, |outcome| match outcome {
        Err(error) if error.errno == Errno::ENOENT => Ok(()),
        written => written,
    })
}

/// Disables IPv6 on an interface, in the namespace of the calling thread. Does nothing on a kernel without IPv6.
pub fn disable_ipv6(interface_name: &str) -> SystemResult<()> {
    let values = HashMap::from([(format!("net/ipv6/conf/{interface_name}/disable_ipv6"), "1".to_owned())]);
    write_known(&values, &Netns::new(None))
}

fn write_each(
    values: &HashMap<String, String>,
    place: &Netns,
    judge: impl Fn(SystemResult<()>) -> SystemResult<()>,
) -> SystemResult<()> {
    let mut sorted: Vec<_> = values.iter().collect();
    // This puts "all" and "default" before individual interfaces, and makes the order deterministic.
    sorted.sort();
    let mut each = sorted.into_iter();
    each.try_for_each(|(name, value)| judge(write(name, value, &place.object(&format!("{name}={value}")))))
}

fn write(name: &str, value: &str, object: &str) -> SystemResult<()> {
    let path = path_of(name).ok_or_else(|| SystemError::new("open", object, Errno::EINVAL))?;
    let mut file =
        OpenOptions::new().write(true).open(path).map_err(|error| SystemError::io("open", object, &error))?;
    file.write_all(value.as_bytes()).map_err(|error| SystemError::io("write", object, &error))
}

fn path_of(name: &str) -> Option<String> {
    let separator = name.chars().find(|letter| matches!(letter, '.' | '/'))?;
    let relative: String = if separator == '/' {
        name.to_owned()
    } else {
        name.chars()
            .map(|letter| {
                if letter == '.' {
                    '/'
                } else if letter == '/' {
                    '.'
                } else {
                    letter
                }
            })
            .collect()
    };
    let is_plain = relative.split('/').all(|part| !matches!(part, "" | "." | ".."));
    is_plain.then(|| format!("/proc/sys/{relative}"))
}
