//! Proxies the plugin's stream of a shell or a tunnel. The stream arrives at the admin port through
//! the API server's proxy, and goes on to the voter that joins it with the host's stream.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use axum::{
    extract::{ConnectInfo, Path, Request},
    http::{
        StatusCode,
        header::{CONNECTION, UPGRADE},
    },
    response::{IntoResponse as _, Response},
};
use hanse_core::{
    id::{Digest, MemberName},
    inspection::Meeting,
};
use hyper_util::rt::TokioIo;

use crate::{peer::meeting::Side, uplink::Uplink};

const BUFFER_BYTES: usize = 64 << 10;

/// Whether a connection of the admin port is exempt from that port's timeout.
#[derive(Clone, Default)]
pub(super) struct Lasting(Arc<AtomicBool>);

impl Lasting {
    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Joins the caller's connection with a connection of the host. The host bounds the number and the
/// duration of these connections.
pub(super) async fn enter(
    uplink: Option<Uplink>,
    Path((voter, id, ticket)): Path<(MemberName, Digest, Digest)>,
    ConnectInfo(lasting): ConnectInfo<Lasting>,
    request: Request,
) -> Response {
    let meeting = Meeting::new(voter, id);
    let uplink = uplink.filter(|uplink| meeting.ticket(&uplink.key()) == ticket);
    let Some((uplink, protocol)) = uplink.zip(request.headers().get(UPGRADE).cloned()) else {
        return (
            StatusCode::FORBIDDEN,
            "this member has opened no such session\n",
        )
            .into_response();
    };
    let mut host = match uplink.meet(&meeting, Side::Asker).await {
        Ok(host) => host,
        Err(cause) => return (StatusCode::BAD_GATEWAY, cause).into_response(),
    };
    lasting.0.store(true, Ordering::Relaxed);
    tokio::spawn(async move {
        if let Ok(plugin) = hyper::upgrade::on(request).await {
            _ = tokio::io::copy_bidirectional_with_sizes(
                &mut TokioIo::new(plugin),
                &mut host,
                BUFFER_BYTES,
                BUFFER_BYTES,
            )
            .await;
        }
    });
    (
        StatusCode::SWITCHING_PROTOCOLS,
        [(CONNECTION, "upgrade")],
        [(UPGRADE, protocol)],
    )
        .into_response()
}
