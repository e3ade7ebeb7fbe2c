// Reports changes of the interfaces and addresses in another namespace. One thread serves all such sockets (sockets/requests.rs).

use std::os::fd::AsRawFd;

use napi::Env;
use napi::bindgen_prelude::{Function, Object};
use napi_derive::napi;

use super::socket::Netlink;
use crate::node::visit::in_namespace;
use crate::sockets::{requests, set_buffers};

/// linux/rtnetlink.h: RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR and RTNLGRP_IPV6_IFADDR.
const GROUPS: [libc::c_int; 3] = [1, 5, 9];
/// The caller reads the current state after any message, so lost ones do no harm.
const BUFFER_BYTES: u32 = 8 * 1024;

/// Opens a socket that is used like that of `open_requests`.
#[napi(catch_unwind)]
pub fn open_changes<'env>(
    env: &'env Env,
    namespace: String,
    on_change: Function<'_, (), ()>,
) -> napi::Result<Object<'env>> {
    let ready = on_change.build_threadsafe_function::<()>().weak::<true>().build()?;
    in_namespace(env, Some(namespace), move |place| {
        let (netlink, object) = (Netlink::open()?, place.object("changes"));
        netlink.join(&GROUPS, &object)?;
        set_buffers(netlink.as_raw_fd(), BUFFER_BYTES, 0, &object)?;
        requests::watch(netlink.into(), ready, &object)
    })
}
