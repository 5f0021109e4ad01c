//! Connections from other gateways.

use std::{io, sync::Arc, time::Duration};

use hanse_core::id::{MemberName, PublicKey};
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
    time::timeout,
};

use super::{
    metrics::{Direction, Outcome},
    relay::relay,
    router::{Router, Slot, accept},
};
use crate::peer::{
    handshakes::Handshakes,
    tunnel::{Reply, Request, Tunnel},
};

/// The time for a stranger's handshake and request, and for it to take a reply.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Never ends.
pub(super) async fn serve(router: Arc<Router>, listener: TcpListener) {
    let handshakes = Arc::new(Handshakes::default());
    loop {
        let (socket, _) = accept(&listener).await;
        let (router, handshakes) = (router.clone(), handshakes.clone());
        tokio::spawn(async move {
            let greeting = Box::pin(timeout(HANDSHAKE_TIMEOUT, greet(&router, socket)));
            if let Some(Ok(Some(call))) = handshakes.run(greeting).await {
                let _ = forward(&router, call).await;
            }
        });
    }
}

/// A request of an admitted gateway.
struct Call {
    tunnel: Box<Tunnel>,
    slot: Slot,
    caller: MemberName,
    request: Request,
}

/// Answers a caller that is not admitted, so that it holds its socket only within the limits of
/// handshakes.
async fn greet(router: &Router, socket: TcpStream) -> Option<Call> {
    let identity = router.identity.borrow().clone()?;
    let (mut tunnel, keys, request) = identity.accept(socket).await.ok()?;
    let Some((slot, caller)) = authorize(router, &request, &keys) else {
        router.metrics.count(Direction::Inbound, Outcome::Denied);
        let _ = reply(&mut tunnel, Reply::Denied).await;
        return None;
    };
    Some(Call {
        tunnel: Box::new(tunnel),
        slot,
        caller,
        request,
    })
}

fn authorize(router: &Router, request: &Request, keys: &[PublicKey]) -> Option<(Slot, MemberName)> {
    let slot = router.tenants.lock().get(&request.tenant)?.clone();
    let caller = slot.current().view.peer_with(keys)?.clone();
    Some((slot, caller))
}

async fn forward(router: &Router, mut call: Call) -> io::Result<()> {
    if let Some(has_promised) = router.promises.promise(&call.caller, &call.request).await {
        let answer = if has_promised {
            Reply::Accepted
        } else {
            Reply::Denied
        };
        return reply(&mut call.tunnel, answer).await;
    }
    let Call {
        mut tunnel,
        mut slot,
        caller,
        request:
            Request {
                service,
                port,
                client,
                ..
            },
    } = call;
    let Some(port) = port else {
        return reply(&mut tunnel, Reply::Accepted).await;
    };
    let count = |outcome| router.metrics.count(Direction::Inbound, outcome);
    let Some(_permit) = router.admit(&slot) else {
        count(Outcome::Overloaded);
        return reply(&mut tunnel, Reply::Overloaded).await;
    };
    let backends = slot.backends(&service, &port).await;
    let Some(pod) = router.connect(backends, client).await else {
        count(Outcome::Unreachable);
        return reply(&mut tunnel, Reply::NoBackend).await;
    };
    count(Outcome::Forwarded);
    reply(&mut tunnel, Reply::Accepted).await?;
    let withdrawn = slot.withdrawn(|table| table.view.keeps_inbound(&service, &caller));
    relay(pod, tunnel, withdrawn).await;
    Ok(())
}

async fn reply(tunnel: &mut Tunnel, reply: Reply) -> io::Result<()> {
    let sending = async {
        tunnel.write_u8(reply as u8).await?;
        tunnel.flush().await
    };
    timeout(HANDSHAKE_TIMEOUT, sending).await?
}
