//! How a cluster becomes a member: it founds a federation, joins a federation with an invitation,
//! or is a member already.
//!
//! The result is stored in the data directory ([`Membership`]). From then on the flags for founding
//! and joining are ignored.

mod copied;
mod recovery;
mod rotation;
mod shared;

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, bail};
use hanse_core::{
    command::{Command, Newcomer, SignedCommand, admission_message},
    id::{FederationId, PublicKey},
    slice::Slice,
    state::{Outcome, Succession},
    timings::Timings,
    voucher::KnownOwners,
};
use hanse_crds::{Federation, names};
use kube::{Api, Client};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tonic::Status;
use tracing::{info, warn};

use crate::{
    cluster::optional,
    environment::Environment,
    identity::{KeptMembership, Membership, OwnMember as _},
    invitation::Invitation,
    ops::readiness::Readiness,
    peer::{
        Credentials, Peer, Peers,
        proto::federation::{JoinRequest, JoinResponse, federation_client::FederationClient},
        redirect::named_by,
    },
    settings::{Entry, Settings},
    uplink::{Uplink, voters_of},
};

pub use recovery::recover;
pub(crate) use rotation::KeyStore;
pub use shared::SharedIdentity;
use shared::WRITES_EVERY;

/// How long one voter may take to answer a newcomer: a write to the ledger, possibly through a
/// relay.
const JOIN_WITHIN: Duration = Duration::from_secs(10);

/// The pause before the voters of an invitation are called again.
const JOIN_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The membership of this cluster. Calls the voters of an invitation until one answers, and
/// publishes in `readiness` what it waits for. A rejection is an error, because only a person can
/// resolve it.
pub async fn enter(
    settings: &Settings,
    environment: &Environment,
    credentials: &Credentials,
    peers: &Peers,
    readiness: &watch::Sender<Readiness>,
) -> anyhow::Result<Membership> {
    let stored = Membership::read(&settings.data_dir)?;
    let mut membership = match &stored {
        Some(membership) => {
            check_same(settings, membership)?;
            membership.clone()
        }
        None => begin(settings, environment, credentials, peers, readiness).await?,
    };
    if let Some(client) = &environment.kubernetes {
        let replaces = settings.replaces_cluster.as_deref();
        copied::claim(client, replaces, &mut membership).await?;
    }
    if stored.as_ref() != Some(&membership) {
        membership.write(&settings.data_dir)?;
    }
    Ok(membership)
}

/// Founds a federation, or joins one.
async fn begin(
    settings: &Settings,
    environment: &Environment,
    credentials: &Credentials,
    peers: &Peers,
    readiness: &watch::Sender<Readiness>,
) -> anyhow::Result<Membership> {
    match &settings.entry {
        Entry::Found => {
            if let Some(client) = &environment.kubernetes {
                await_no_member(client, readiness).await?;
            }
            found(settings, environment)
        }
        Entry::Join(invitation) | Entry::Witness(Some(invitation)) => {
            join(settings, credentials, peers, invitation, readiness).await
        }
        Entry::Witness(None) => bail!(
            "the data directory {} holds no witness; give an invitation with --invitation-file",
            settings.data_dir.display()
        ),
        Entry::Resume => bail!(
            "the data directory {} holds no member; use --found to found a federation or --invitation to join one",
            settings.data_dir.display()
        ),
    }
}

fn check_same(settings: &Settings, membership: &Membership) -> anyhow::Result<()> {
    if membership.name == settings.name && membership.owner == settings.owner {
        return Ok(());
    }
    bail!(
        "the data directory {} holds member '{}' of owner '{}', not '{}' of '{}'; correct --name and --owner, or use an empty directory",
        settings.data_dir.display(),
        membership.name,
        membership.owner,
        settings.name,
        settings.owner
    )
}

/// Waits until it is certain that this cluster was no member before. An error if it was: its volume
/// is lost, and a second federation beside what the first one runs here is not what `--found` was
/// once given for.
async fn await_no_member(
    client: &Client,
    readiness: &watch::Sender<Readiness>,
) -> anyhow::Result<()> {
    let federations: Api<Federation> = Api::all(client.clone());
    loop {
        let why = match optional(federations.get(names::FEDERATION_NAME)).await {
            Ok(found) => {
                let before = found.and_then(|it| it.status).and_then(|it| it.id);
                let Some(before) = before else { return Ok(()) };
                bail!(
                    "this cluster was a member of federation {before}, and the key of that member is lost with its volume: nothing is \
                     founded. To join that federation again, use an invitation and a new --name. If it is permanently lost: \
                     kubectl delete federation {}",
                    names::FEDERATION_NAME
                )
            }
            Err(error) => format!("its API server, to see whether it was a member before: {error}"),
        };
        readiness.send_replace(Readiness::waiting_for(why));
        sleep(JOIN_AGAIN_AFTER).await;
    }
}

fn found(settings: &Settings, environment: &Environment) -> anyhow::Result<Membership> {
    let mut id = [0; 16];
    id.copy_from_slice(&environment.entropy.bytes()[..16]);
    let federation = FederationId(id);
    info!(%federation, "founding a federation");
    Ok(Membership {
        federation,
        name: settings.name.clone(),
        owner: settings.owner.clone(),
        founding: true,
        timings: settings.timings.to_found()?,
        voters: BTreeSet::new(),
        succession: None,
        heir: None,
        begun: None,
        owners: KnownOwners::default(),
        cluster: None,
    })
}

async fn join(
    settings: &Settings,
    credentials: &Credentials,
    peers: &Peers,
    invitation: &Invitation,
    readiness: &watch::Sender<Readiness>,
) -> anyhow::Result<Membership> {
    let newcomer = Newcomer {
        name: settings.name.clone(),
        owner: settings.owner.clone(),
        key: credentials.public(),
    };
    let invited = &invitation.key;
    let proof = invited.sign(&admission_message(&invitation.federation, &newcomer));
    let command = match settings.entry {
        Entry::Witness(_) => Command::AdmitWitness {
            invitation: invited.public(),
            newcomer,
            proof,
        },
        Entry::Found | Entry::Join(_) | Entry::Resume => Command::Admit {
            invitation: invited.public(),
            newcomer,
            proof,
        },
    };
    let signed = SignedCommand::sign(&invitation.federation, &credentials.key, 1, &command);
    info!(federation = %invitation.federation, "asking to join");
    let (voters, succession) = loop {
        if let Some(accepted) = ask_all(peers, invitation, &signed, readiness).await? {
            break accepted;
        }
        sleep(JOIN_AGAIN_AFTER).await;
    };
    info!(federation = %invitation.federation, "joined");
    let (succession, owners) = match invitation.anchor.clone() {
        Some(anchor) => (anchor.succession, KnownOwners::anchored(anchor.checkpoint)),
        None => (succession, KnownOwners::default()),
    };
    Ok(Membership {
        federation: invitation.federation,
        name: settings.name.clone(),
        owner: settings.owner.clone(),
        founding: false,
        timings: Timings::default(),
        voters: voters.into_iter().collect(),
        succession,
        heir: None,
        begun: None,
        owners,
        cluster: None,
    })
}

/// Calls the invitation's voters in turn, then the voters that their refusals named: those of an
/// old invitation may no longer vote. `None` if none of them could decide.
async fn ask_all(
    peers: &Peers,
    invitation: &Invitation,
    signed: &SignedCommand,
    readiness: &watch::Sender<Readiness>,
) -> anyhow::Result<Option<(Vec<Peer>, Option<Succession>)>> {
    let mut others: Vec<Peer> = Vec::new();
    let mut asked = 0;
    while let Some(voter) = invitation.voters.iter().chain(&others).nth(asked) {
        asked += 1;
        match ask(peers, voter, signed).await {
            Ok(response) => return accepted(&response, invitation).map(Some),
            Err(error) => {
                warn!(address = voter.address, %error, "voter could not decide the join request; trying the next voter");
                readiness.send_replace(Readiness::waiting_for(format!(
                    "a voter to admit this member; {} failed: {error:#}",
                    voter.address
                )));
                // Only the invitation's own voters may name others, so that the list ends.
                if asked <= invitation.voters.len()
                    && let Some(refusal) = error.downcast_ref::<Status>()
                {
                    others.extend(named_by(refusal));
                }
            }
        }
    }
    Ok(None)
}

async fn ask(peers: &Peers, voter: &Peer, signed: &SignedCommand) -> anyhow::Result<JoinResponse> {
    let request = JoinRequest {
        command: serde_json::to_vec(signed)?,
    };
    let mut client = FederationClient::new(peers.channel(voter));
    let answer = timeout(JOIN_WITHIN, client.join(request))
        .await
        .context("no answer in time")?;
    Ok(answer?.into_inner())
}

/// The voters to attach to, and the ledger that they keep.
fn accepted(
    response: &JoinResponse,
    invitation: &Invitation,
) -> anyhow::Result<(Vec<Peer>, Option<Succession>)> {
    match serde_json::from_slice(&response.outcome)
        .context("the federation's answer is not readable")?
    {
        Outcome::Rejected { rejection } => {
            bail!("the federation rejected this member: {rejection}")
        }
        Outcome::Accepted { .. } => {}
    }
    let voters: Vec<Peer> = response
        .voters
        .iter()
        .filter_map(|peer| peer.clone().try_into().ok())
        .collect();
    let voters = if voters.is_empty() {
        invitation.voters.clone()
    } else {
        voters
    };
    Ok((voters, serde_json::from_slice(&response.succession).ok()))
}

/// Passes `membership` on to the other operators of this member, for which the voter of this one is
/// a voter like others.
async fn share(shared: &SharedIdentity, slice: &Slice, membership: Membership) {
    // Until the first entry is committed, another volume may have to found the federation.
    if membership.founding {
        return;
    }
    let membership = Membership {
        voters: voters_of(slice, None).into_iter().collect(),
        ..membership
    };
    if let Err(error) = shared.give(&membership).await {
        warn!(
            error = format!("{error:#}"),
            "cannot pass the voters of today on to the other operators of this member"
        );
    }
}

/// Keeps the voters and the timings in the data directory up to date, so that a restarted operator
/// finds voters whose addresses have changed. Logs once when this operator's flags differ from the
/// federation's timings. Ends only with the uplink.
pub async fn remember(
    settings: &Settings,
    membership: &KeptMembership,
    own: &PublicKey,
    shared: Option<&SharedIdentity>,
    uplink: &Uplink,
) -> anyhow::Result<()> {
    let mut slices = uplink.slice();
    let (mut warned, mut failed) = (None, false);
    // Without a change too: somebody may have deleted the Secret.
    while !matches!(timeout(WRITES_EVERY, slices.changed()).await, Ok(Err(_))) {
        let Some(slice) = slices.borrow_and_update().clone() else {
            continue;
        };
        let differences = settings.timings.differences(slice.federation.timings);
        if let Some(differences) = differences
            .as_ref()
            .filter(|it| Some(*it) != warned.as_ref())
        {
            warn!(
                differences,
                "this operator's flags differ from the federation's timings, which are used"
            );
        }
        warned = differences;
        let voters: BTreeSet<Peer> = voters_of(&slice, Some(own))
            .into_iter()
            .filter(|it| !uplink.ring().has(&it.key))
            .collect();
        let written = membership.change(|known| {
            known.timings = slice.federation.timings;
            // Also by an operator that does not act on the cluster: what it passes on must not lack
            // them.
            known.meet(&slice);
            if !voters.is_empty() {
                known.voters = voters;
            }
        });
        if let Err(error) = &written
            && !failed
        {
            warn!(%error, "cannot store the current voters; a restart uses the previous list");
        }
        failed = written.is_err();
        if let Some(shared) = shared {
            share(shared, &slice, membership.now()).await;
        }
    }
    Ok(())
}
