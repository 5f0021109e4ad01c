//! The end of a primary's log, from the token that `CloudNativePG` writes once it has shut that
//! primary down. SQL would name the same position only after the database's restart.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::Value;

use super::Sample;

impl Sample {
    /// The sample of a `Cluster` that has ended its writes. The token of an earlier demotion has a
    /// lower timeline than the primary had last.
    #[must_use]
    pub fn of_demoted(cluster: &Value, last_timeline: u64) -> Option<Self> {
        let token = cluster["status"]["demotionToken"]
            .as_str()
            .filter(|_| cluster["spec"]["replica"]["enabled"] == true)?;
        let token: Value = serde_json::from_slice(&BASE64_STANDARD.decode(token).ok()?).ok()?;
        let timeline = token["latestCheckpointTimelineID"].as_str()?.parse().ok()?;
        let (high, low) = token["latestCheckpointREDOLocation"]
            .as_str()?
            .split_once('/')?;
        let [high, low] = [high, low].map(|half| u32::from_str_radix(half, 16).ok().map(u64::from));
        (timeline == last_timeline).then_some(Self {
            // The shutdown checkpoint begins there, and a follower has to have it too.
            position: (high? << 32 | low?).checked_add(1)?,
            timeline,
            is_writable: Some(false),
            ..Self::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_token_of_the_last_timeline_ends_the_log() {
        let token = json!({"latestCheckpointTimelineID": "3", "latestCheckpointREDOLocation": "1/A0000028"});
        let cluster = |is_replica: bool| json!({"spec": {"replica": {"enabled": is_replica}}, "status": {"demotionToken": BASE64_STANDARD.encode(token.to_string())}});
        let position = |is_replica, timeline| {
            Sample::of_demoted(&cluster(is_replica), timeline).map(|sample| sample.position)
        };
        assert_eq!(
            [position(true, 3), position(true, 4), position(false, 3)],
            [Some(0x1_A000_0029), None, None]
        );
    }
}
