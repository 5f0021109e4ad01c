//! This cluster's own `Member` object: its owner's description of it.
//!
//! If the object is missing it is created once: from the ledger if the ledger has a description of
//! this member, otherwise from the operator's settings. From then on the object is authoritative,
//! and its description is proposed to the ledger.

use std::sync::Arc;

use hanse_core::{
    command::{Attributes, Command, Scheduling},
    id::MemberName,
    level::Level,
    price::{Price, Prices},
    selector::Taint,
    slice::Slice,
    state::Outcome,
};
use hanse_crds::{Member, MemberSpec};
use hanse_operator_member::{
    cluster::{CallError, Cluster, bounded, creating, watched::Watched, work_queue::backoff},
    uplink::Uplink,
};
use kube::Api;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::observe::{
    convert::Convert as _,
    level::level,
    problems::{Problem, Problems},
};

/// The version that this member publishes.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The decision from this member's object and the slice.
#[derive(Debug, Clone, PartialEq)]
enum Decision {
    Nothing,
    Create(MemberSpec),
    Describe(Attributes),
}

/// The last proposed description and the index at which the ledger accepted it: an older slice does
/// not show it yet. A rejected description has the largest index, because only a change can make it
/// acceptable.
type LastProposal = Option<(Attributes, u64)>;

/// The observer of this cluster's own `Member` object.
pub(in crate::observe) struct Own<'a> {
    pub(in crate::observe) cluster: &'a Cluster,
    pub(in crate::observe) uplink: &'a Uplink,
    pub(in crate::observe) members: &'a Watched<Member>,
    /// Publishes the description in the object.
    pub(in crate::observe) published: &'a watch::Sender<Option<Arc<Attributes>>>,
    pub(in crate::observe) problems: &'a Problems<MemberName>,
    /// Describes this member if its object does not exist yet.
    pub(in crate::observe) first: &'a Attributes,
    /// The newest level that this build knows.
    pub(in crate::observe) level: Level,
    /// How many bytes of memory this operator may use; 0 if that is not known.
    pub(in crate::observe) memory: u64,
}

impl Own<'_> {
    /// Observes until `stop`.
    pub(in crate::observe) async fn run(&self, stop: &CancellationToken) {
        stop.run_until_cancelled(self.keep()).await;
    }

    async fn keep(&self) {
        self.members.completed().await;
        let mut objects = self.members.version();
        let mut slices = self.uplink.slice();
        let mut last = None;
        let mut failures = 0;
        loop {
            objects.borrow_and_update();
            slices.borrow_and_update();
            match self.round(&mut last).await {
                Ok(()) => failures = 0,
                Err(error) => {
                    tracing::warn!(%error, "cannot create this cluster's Member object, retrying");
                    sleep(backoff(failures)).await;
                    failures += 1;
                    continue;
                }
            }
            tokio::select! {
                _ = objects.changed() => {}
                changed = slices.changed() => if changed.is_err() { return },
            }
        }
    }

    async fn round(&self, last: &mut LastProposal) -> Result<(), CallError> {
        let name = &self.cluster.member;
        let own = match self.members.get(&(String::new(), name.to_string())) {
            Some(Ok(object)) => Some((attributes_of(&object.spec), object.metadata.generation)),
            // An unreadable object changes nothing: its last readable description stays in force.
            Some(Err(_)) => return Ok(()),
            None => None,
        };
        let generation = own.as_ref().and_then(|(_, generation)| *generation);
        let own = own.map(|(attributes, _)| attributes);
        if let Some(own) = &own {
            publish(self.published, own);
        }
        let slice = self.uplink.slice().borrow().clone();
        let slice = slice.as_deref();
        match decide(
            name,
            own.as_ref(),
            slice,
            (self.first, self.level, self.memory_at(slice)),
            last.as_ref(),
        ) {
            Decision::Nothing => {
                let row = slice.and_then(|slice| slice.members.get(name));
                if row.map(|row| &row.attributes) == own.as_ref() {
                    self.problems.set(name, None);
                }
                Ok(())
            }
            Decision::Create(spec) => self.create(spec).await,
            Decision::Describe(attributes) => {
                self.describe(attributes, generation, last).await;
                Ok(())
            }
        }
    }

    /// The memory that this member publishes. A federation below the level of that field could not
    /// read it.
    fn memory_at(&self, slice: Option<&Slice>) -> u64 {
        let is_known = level(slice) >= Level::BOUNDED_OWNERS;
        if is_known { self.memory } else { 0 }
    }

    async fn create(&self, spec: MemberSpec) -> Result<(), CallError> {
        let api: Api<Member> = Api::all(self.cluster.client.clone());
        let own = Member::new(self.cluster.member.as_str(), spec);
        match bounded(api.create(&creating(), &own)).await {
            // The watch will show the object.
            Ok(_) | Err(CallError::Conflict) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn describe(
        &self,
        attributes: Attributes,
        generation: Option<i64>,
        last: &mut LastProposal,
    ) {
        let memory = self.memory_at(self.uplink.slice().borrow().as_deref());
        let command = Command::Describe {
            attributes: attributes.clone(),
            version: VERSION.to_owned(),
            level: self.level,
            memory,
        };
        let problem = match self.uplink.propose(command).await {
            Ok(Outcome::Accepted { index }) => {
                *last = Some((attributes, index));
                None
            }
            Ok(Outcome::Rejected { rejection }) => {
                tracing::warn!(%rejection, "the ledger rejected this member's description");
                *last = Some((attributes, u64::MAX));
                Some(Problem {
                    generation,
                    reason: hanse_crds::condition::DESCRIPTION_REJECTED,
                    message: format!("the ledger rejected this description: {rejection}"),
                })
            }
            Err(gone) => {
                tracing::debug!(%gone, "member description not published");
                return;
            }
        };
        self.problems.set(&self.cluster.member, problem);
    }
}

fn publish(published: &watch::Sender<Option<Arc<Attributes>>>, own: &Attributes) {
    published.send_if_modified(|known| {
        let changed = known.as_deref() != Some(own);
        if changed {
            *known = Some(Arc::new(own.clone()));
        }
        changed
    });
}

fn decide(
    name: &MemberName,
    own: Option<&Attributes>,
    slice: Option<&Slice>,
    (first, level, memory): (&Attributes, Level, u64),
    last: Option<&(Attributes, u64)>,
) -> Decision {
    let Some(slice) = slice else {
        return Decision::Nothing;
    };
    let Some(row) = slice.members.get(name) else {
        return Decision::Nothing;
    };
    let Some(own) = own else {
        let known = row.attributes != Attributes::default();
        let attributes = if known { &row.attributes } else { first };
        return Decision::Create(spec_of(attributes));
    };
    let on_the_way = last
        .is_some_and(|(attributes, index)| attributes == own && slice.federation.index < *index);
    let operator = (row.version.as_str(), row.level, row.memory);
    let is_known = row.attributes == *own && operator == (VERSION, level, memory);
    if is_known || on_the_way {
        Decision::Nothing
    } else {
        Decision::Describe(own.clone())
    }
}

/// The description in an object, in the ledger's types.
pub(crate) fn attributes_of(spec: &MemberSpec) -> Attributes {
    let MemberSpec {
        provider,
        region,
        jurisdiction,
        labels,
        taints,
        prices,
        scheduling,
    } = spec.clone();
    // The schema excludes values below 0.
    let price = |(name, price)| Some((name, Price(u64::try_from(price).ok()?)));
    Attributes {
        provider: provider.unwrap_or_default(),
        region: region.unwrap_or_default(),
        jurisdiction: jurisdiction.unwrap_or_default(),
        labels,
        scheduling: scheduling_of(scheduling),
        taints: taints.into_iter().map(taint).collect(),
        prices: Prices(prices.into_iter().filter_map(price).collect()),
    }
}

/// A description of the ledger, in the object's types.
pub(crate) fn spec_of(attributes: &Attributes) -> MemberSpec {
    let Attributes {
        provider,
        region,
        jurisdiction,
        labels,
        scheduling,
        taints,
        prices,
    } = attributes.clone();
    let price = |(name, Price(price))| (name, i64::try_from(price).unwrap_or(i64::MAX));
    let given = |value: String| Some(value).filter(|value| !value.is_empty());
    MemberSpec {
        provider: given(provider),
        region: given(region),
        jurisdiction: given(jurisdiction),
        labels,
        taints: taints.into_iter().map(written_taint).collect(),
        prices: prices.0.into_iter().map(price).collect(),
        scheduling: written_scheduling(scheduling),
    }
}

fn scheduling_of(scheduling: hanse_crds::Scheduling) -> Scheduling {
    match scheduling {
        hanse_crds::Scheduling::Enabled => Scheduling::Enabled,
        hanse_crds::Scheduling::Cordoned => Scheduling::Cordoned,
        hanse_crds::Scheduling::Drained => Scheduling::Drained,
    }
}

fn written_scheduling(scheduling: Scheduling) -> hanse_crds::Scheduling {
    match scheduling {
        Scheduling::Enabled => hanse_crds::Scheduling::Enabled,
        Scheduling::Cordoned => hanse_crds::Scheduling::Cordoned,
        Scheduling::Drained => hanse_crds::Scheduling::Drained,
    }
}

fn taint(hanse_crds::Taint { key, value, effect }: hanse_crds::Taint) -> Taint {
    let effect = effect.convert();
    Taint { key, value, effect }
}

fn written_taint(Taint { key, value, effect }: Taint) -> hanse_crds::Taint {
    let effect = effect.convert();
    hanse_crds::Taint { key, value, effect }
}

#[cfg(test)]
mod tests {
    use hanse_core::selector::Effect;

    use super::*;
    use hanse_operator_member::fixture::slice;

    fn attributes(region: &str) -> Attributes {
        Attributes {
            region: region.into(),
            scheduling: Scheduling::Cordoned,
            ..Attributes::default()
        }
    }

    fn decided(own: Option<&str>, ledger: Option<&str>, last: Option<(&str, u64)>) -> Decision {
        let slice = ledger.map(|region| {
            let mut slice = slice("acme", "acme-1", 20);
            let name = "acme-1".parse::<MemberName>().unwrap();
            let row = Arc::make_mut(&mut slice.members[&name]);
            row.version = VERSION.to_owned();
            row.attributes = if region.is_empty() {
                Attributes::default()
            } else {
                attributes(region)
            };
            slice
        });
        let last = last.map(|(region, index)| (attributes(region), index));
        decide(
            &"acme-1".parse().unwrap(),
            own.map(attributes).as_ref(),
            slice.as_ref(),
            (&attributes("first"), Level::FIRST, 0),
            last.as_ref(),
        )
    }

    #[test]
    fn a_missing_row_is_written_from_the_ledger_or_from_the_settings() {
        let created = |region| Decision::Create(spec_of(&attributes(region)));
        assert_eq!(decided(None, None, None), Decision::Nothing);
        assert_eq!(decided(None, Some(""), None), created("first"));
        assert_eq!(decided(None, Some("fsn1"), None), created("fsn1"));
    }

    #[test]
    fn a_changed_description_is_proposed_once() {
        let describe = Decision::Describe(attributes("fsn1"));
        assert_eq!(decided(Some("fsn1"), Some("hel1"), None), describe);
        assert_eq!(decided(Some("fsn1"), Some("fsn1"), None), Decision::Nothing);
        assert_eq!(
            decided(Some("fsn1"), Some("hel1"), Some(("fsn1", 21))),
            Decision::Nothing
        );
        assert_eq!(
            decided(Some("fsn1"), Some("hel1"), Some(("fsn1", 20))),
            describe
        );
    }

    #[test]
    fn an_operator_proposes_its_version_and_level_if_the_ledger_has_others() {
        let mut slice = slice("acme", "acme-1", 20);
        let name: MemberName = "acme-1".parse().unwrap();
        Arc::make_mut(&mut slice.members[&name]).version = "0.0.1".into();
        let own = Attributes::default();
        let decided = |slice: &Slice, level| {
            decide(
                &name,
                Some(&own),
                Some(slice),
                (&own, Level(level), 0),
                None,
            )
        };
        assert_eq!(decided(&slice, 1), Decision::Describe(own.clone()));
        Arc::make_mut(&mut slice.members[&name]).version = VERSION.into();
        assert_eq!(decided(&slice, 1), Decision::Nothing);
        assert_eq!(decided(&slice, 2), Decision::Describe(own.clone()));
    }

    #[test]
    fn a_description_converted_to_an_object_and_back_is_unchanged() {
        let taint = |value: &str, effect| Taint {
            key: "gpu".to_owned(),
            value: value.to_owned(),
            effect,
        };
        let tainted = Attributes {
            taints: [
                taint("", Effect::NoSchedule),
                taint("h200", Effect::NoExecute),
            ]
            .into(),
            ..Attributes::default()
        };
        let drained = Attributes {
            scheduling: Scheduling::Drained,
            prices: Prices([("cpu".to_owned(), Price(12_000))].into()),
            ..Attributes::default()
        };
        for attributes in [attributes("fsn1"), Attributes::default(), tainted, drained] {
            assert_eq!(attributes_of(&spec_of(&attributes)), attributes);
        }
    }
}
