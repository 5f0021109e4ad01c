//! Listens on both IP families where the kernel has both.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// The address to bind for `wanted`. `[::]` also accepts IPv4, and becomes `0.0.0.0` on a kernel
/// without IPv6.
#[must_use]
pub fn available(wanted: SocketAddr) -> SocketAddr {
    if wanted.ip() == Ipv6Addr::UNSPECIFIED && UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_err()
    {
        return SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), wanted.port());
    }
    wanted
}
