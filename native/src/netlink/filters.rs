// Programs on interfaces: filters of tc (linux/rtnetlink.h, linux/pkt_cls.h). The body of a message, struct tcmsg:
//
//   family u8 · pad 3 · index i32 · handle u32 · parent u32 · info u32 (priority << 16 | protocol)
//
// Other programs' filters see every packet before ours. Those that are added without a priority get one from AUTOMATIC on, or below the
// lowest one there, which users may rely on. So ours is before these numbers until others are there, and then behind all of them.

use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;

use super::socket::{Entry, Netlink};
use super::wire::{Request, attribute, attributes, text_of, u32_at};
use crate::node::error::SystemResult;

const BODY_BYTES: usize = 20;
const TCA_KIND: u16 = 1;
const TCA_OPTIONS: u16 = 2;
const TCA_BPF_FD: u16 = 6;
const TCA_BPF_NAME: u16 = 7;
const TCA_BPF_FLAGS: u16 = 8;
/// The program's result is the verdict.
const ACT_DIRECT: u32 = 1;
const CLSACT_HANDLE: u32 = 0xffff_0000;
const CLSACT_PARENT: u32 = 0xffff_fff1;
/// No other program's filter has it.
const HANDLE: u32 = 0x5745_4654;
const AUTOMATIC: u32 = 0x8000;
const PRIORITIES: [u32; 2] = [AUTOMATIC - 1, 0xffff];
/// Added to the name of a program if the hook was created for it. The next daemon also has to know that.
const WITH_HOOK: &str = "+clsact";

/// Which frames a program gets.
#[repr(u32)]
#[derive(Clone, Copy)]
pub enum Frames {
    Received = 0xffff_fff2,
    Sent = 0xffff_fff3,
}

fn body(index: u32, handle: u32, parent: u32, info: u32) -> Vec<u8> {
    [0, index, handle, parent, info].into_iter().flat_map(u32::to_ne_bytes).collect()
}

/// A filter on an interface.
struct Filter {
    priority: u32,
    handle: u32,
    name: String,
}

impl Filter {
    fn is_ours(&self) -> bool {
        self.handle == HANDLE && PRIORITIES.contains(&self.priority)
    }
}

fn list(netlink: &mut Netlink, index: u32, frames: Frames, object: &str) -> SystemResult<Vec<Filter>> {
    let request = || Request::new(libc::RTM_GETTFILTER, libc::NLM_F_DUMP, &body(index, 0, frames as u32, 0));
    let read = |entry: Entry| {
        let find =
            |from: &[u8], wanted| attributes(from, 0).find(|(kind, _)| *kind == wanted).map(|(_, at)| at.to_vec());
        let options = find(entry.body.get(BODY_BYTES..)?, TCA_OPTIONS).unwrap_or_default();
        let name = find(&options, TCA_BPF_NAME).map(|name| text_of(&name)).unwrap_or_default();
        Some(Filter { priority: u32_at(&entry.body, 16)? >> 16, handle: u32_at(&entry.body, 8)?, name })
    };
    Ok(netlink.dump(request, "RTM_GETTFILTER", object)?.into_iter().filter_map(read).collect())
}

/// Runs a program for an interface's frames, after all filters of other programs, and replaces the one that this function has set there.
pub fn attach(
    netlink: &mut Netlink,
    index: u32,
    frames: Frames,
    program: &OwnedFd,
    name: &str,
    object: &str,
) -> SystemResult<()> {
    let flags = libc::NLM_F_ACK | libc::NLM_F_CREATE;
    let hook =
        Request::new(libc::RTM_NEWQDISC, flags | libc::NLM_F_EXCL, &body(index, CLSACT_HANDLE, CLSACT_PARENT, 0))
            .text(TCA_KIND, "clsact");
    let is_new = match netlink.change(hook, "RTM_NEWQDISC", object) {
        Err(error) if error.errno == Errno::EEXIST => false,
        answer => answer.map(|()| true)?,
    };
    let present = list(netlink, index, frames, object)?;
    let priority = place_among(&present, frames);
    let former: Vec<_> = present.into_iter().filter(Filter::is_ours).collect();
    let has_hook = is_new || former.iter().any(|one| one.name.ends_with(WITH_HOOK));
    let name = format!("{name}{}\0", if has_hook { WITH_HOOK } else { "" });
    let options = [
        attribute(TCA_BPF_FD, &program.as_raw_fd().to_ne_bytes()),
        attribute(TCA_BPF_NAME, name.as_bytes()),
        attribute(TCA_BPF_FLAGS, &ACT_DIRECT.to_ne_bytes()),
    ];
    let filter = Request::new(libc::RTM_NEWTFILTER, flags, &filter_body(index, frames, priority))
        .text(TCA_KIND, "bpf")
        .nested(TCA_OPTIONS, &options.concat());
    netlink.change(filter, "RTM_NEWTFILTER", object)?;
    former
        .iter()
        .filter(|one| one.priority != priority)
        .try_for_each(|one| remove(netlink, index, frames, one.priority, object))
}

fn filter_body(index: u32, frames: Frames, priority: u32) -> Vec<u8> {
    let all = u32::from((libc::ETH_P_ALL as u16).to_be());
    body(index, HANDLE, frames as u32, priority << 16 | all)
}

/// Reports whether other programs have filters for an interface's frames.
pub fn has_others(netlink: &mut Netlink, index: u32, frames: Frames, object: &str) -> SystemResult<bool> {
    Ok(list(netlink, index, frames, object)?.iter().any(|one| !PRIORITIES.contains(&one.priority)))
}

/// Reports whether an interface has a qdisc that may choose a packet's class by its priority or its firewall mark.
pub fn has_classes(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<bool> {
    const CLASSFUL: [&str; 8] = ["cbq", "drr", "ets", "hfsc", "htb", "mqprio", "prio", "qfq"];
    let request = || Request::new(libc::RTM_GETQDISC, libc::NLM_F_DUMP, &body(index, 0, 0, 0));
    let is_classful = |(kind, name): (u16, &[u8])| kind == TCA_KIND && CLASSFUL.contains(&text_of(name).as_str());
    let all = netlink.dump(request, "RTM_GETQDISC", object)?;
    Ok(all.iter().any(|one| u32_at(&one.body, 4) == Some(index) && attributes(&one.body, BODY_BYTES).any(is_classful)))
}

/// Reports whether the program that `attach` has set is still there, and in its place.
pub fn is_attached(netlink: &mut Netlink, index: u32, frames: Frames, object: &str) -> SystemResult<bool> {
    let present = list(netlink, index, frames, object)?;
    let priority = place_among(&present, frames);
    Ok(present.iter().any(|one| one.is_ours() && one.priority == priority))
}

/// The priority that our filter should have. Only our own interfaces have one for frames that they send.
fn place_among(present: &[Filter], frames: Frames) -> u32 {
    let is_automatic = |one: &Filter| one.priority >= AUTOMATIC && one.priority != PRIORITIES[1];
    PRIORITIES[usize::from(matches!(frames, Frames::Sent) || present.iter().any(is_automatic))]
}

fn remove(netlink: &mut Netlink, index: u32, frames: Frames, priority: u32, object: &str) -> SystemResult<()> {
    let filter = Request::new(libc::RTM_DELTFILTER, libc::NLM_F_ACK, &filter_body(index, frames, priority));
    match netlink.change(filter.text(TCA_KIND, "bpf"), "RTM_DELTFILTER", object) {
        Err(error) if matches!(error.errno, Errno::ENOENT | Errno::EINVAL | Errno::ENODEV) => Ok(()),
        answer => answer,
    }
}

/// Removes the program that `attach` has set for an interface's frames, also by an earlier daemon, and the hook that was created for it,
/// unless others use that. Does nothing if there is none.
pub fn detach(netlink: &mut Netlink, index: u32, frames: Frames, object: &str) -> SystemResult<()> {
    let ours: Vec<_> = list(netlink, index, frames, object)?.into_iter().filter(Filter::is_ours).collect();
    ours.iter().try_for_each(|one| remove(netlink, index, frames, one.priority, object))?;
    if !ours.iter().any(|one| one.name.ends_with(WITH_HOOK)) {
        return Ok(());
    }
    for frames in [Frames::Received, Frames::Sent] {
        if !list(netlink, index, frames, object)?.is_empty() {
            return Ok(());
        }
    }
    let hook = Request::new(libc::RTM_DELQDISC, libc::NLM_F_ACK, &body(index, CLSACT_HANDLE, CLSACT_PARENT, 0));
    match netlink.change(hook, "RTM_DELQDISC", object) {
        // Somebody has just removed it, or the interface.
        Err(error) if matches!(error.errno, Errno::ENOENT | Errno::EINVAL | Errno::ENODEV) => Ok(()),
        answer => answer,
    }
}
