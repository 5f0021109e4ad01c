//! Connects this member to the voter that joins the streams of a shell or a tunnel.

use hanse_core::inspection::Meeting;
use tokio::io::DuplexStream;

use super::handle::Uplink;
use crate::peer::{
    Peer,
    meeting::{Side, meet_at},
};

impl Uplink {
    /// A stream to the other side of `meeting`, or the cause of the failure.
    #[doc(hidden)]
    pub async fn meet(&self, meeting: &Meeting, side: Side) -> Result<DuplexStream, String> {
        let is_here =
            self.own.membership.borrow().name == meeting.voter && self.own.local.borrow().is_some();
        if is_here {
            let stream = self.permits().lobby.meet(meeting.id, side).await;
            return stream.ok_or_else(|| "the other side has not come".to_owned());
        }
        let slice = self.slice().borrow().clone();
        let voter = slice.and_then(|slice| {
            let row = slice.members.get(&meeting.voter)?;
            Some(Peer {
                address: row.seat.as_ref()?.address.clone(),
                key: row.key,
            })
        });
        let voter = voter.ok_or_else(|| format!("{} is no voter", meeting.voter))?;
        let met = meet_at(&self.own.peers, &voter, meeting.id, side).await;
        met.map_err(|status| format!("{}: {}", meeting.voter, status.message()))
    }
}
