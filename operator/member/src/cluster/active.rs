//! The election of the active operator among the operators of one member. A `Lease` object names
//! the active operator.
//!
//! ```text
//!  Elector ── takes, renews ──► Lease
//!     ├─► role(): the role that the federation is told
//!     └─► guard(): a client that calls only while the Lease is held
//! ```
//!
//! Guarantee: a guarded client begins no call after the `Lease` has expired, counted from its last
//! renewal. So two operators of a member never act at once, even after a process was paused or the
//! API server was unavailable. An operator that cannot renew the `Lease` keeps the active role
//! until it reads that another operator has the role, because no operator can act while the API
//! server is unavailable.

use std::time::Duration;

use hanse_core::active::{Candidate, Record, Role, Step, renew_every};
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{Api, Client, api::ObjectMeta};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::sync::CancellationToken;
use tower::BoxError;
use tracing::{info, warn};

use super::{
    call::{bounded, creating, optional},
    error::CallError,
    failures::Failures,
};
use crate::{environment::Clock, settings::Shared};

/// How long giving up the `Lease` may take when the operator stops. If it fails, the standby waits
/// until it is over.
const GIVE_UP_WITHIN: Duration = Duration::from_secs(1);

/// Takes and renews the `Lease` object, and publishes whether this operator is the active one.
pub struct Elector {
    leases: Api<Lease>,
    shared: Shared,
    clock: Clock,
    role: watch::Sender<Role>,
    acts_until: watch::Sender<Instant>,
}

impl Elector {
    /// An elector for the `Lease` in `namespace` that the operators of this member share. Until the
    /// API server has answered, this operator is a standby.
    #[must_use]
    pub fn new(client: Client, namespace: &str, shared: Shared, clock: Clock) -> Self {
        Self {
            leases: Api::namespaced(client, namespace),
            shared,
            clock,
            role: watch::Sender::new(Role::Standby),
            acts_until: watch::Sender::new(Instant::now()),
        }
    }

    /// Whether this operator is the active one.
    #[must_use]
    pub fn role(&self) -> watch::Receiver<Role> {
        self.role.subscribe()
    }

    /// Waits until this operator is `role`.
    pub async fn becomes(&self, role: Role) {
        // It fails only when the sender is gone, which is `self`.
        let _ = self.role.subscribe().wait_for(|now| *now == role).await;
    }

    /// `client`, whose calls wait until this operator is certain to be the active one, and fail
    /// when it is not.
    #[must_use]
    pub fn guard(&self, client: &Client) -> Client {
        let namespace = client.default_namespace().to_owned();
        let (role, acts_until) = (self.role.subscribe(), self.acts_until.subscribe());
        let client = client.clone();
        let guarded = tower::service_fn(move |request| {
            let (client, certain) = (client.clone(), is_certain(role.clone(), acts_until.clone()));
            async move {
                certain.await?;
                Ok::<_, BoxError>(client.send(request).await?)
            }
        });
        Client::new(guarded, namespace)
    }

    /// Takes part until `stop`. `facts` tell how long the `Lease` is valid after it was renewed,
    /// and whether the federation hears this operator and not the active one.
    pub async fn keep(&self, facts: impl Fn() -> (Duration, bool), stop: &CancellationToken) {
        let started = Instant::now();
        let mut candidate = Candidate::new(self.shared.operator.clone());
        let mut failures = Failures::default();
        loop {
            let began = Instant::now();
            let (valid_for, is_alone) = facts();
            let turn = self.turn(&mut candidate, started, valid_for, is_alone);
            let turn = async {
                let late = |_| CallError::Unavailable(format!("no answer within {valid_for:?}"));
                timeout(valid_for, turn).await.map_err(late).flatten()
            };
            let Some(turn) = Box::pin(stop.run_until_cancelled(turn)).await else {
                return;
            };
            if let Some(error) = failures.first(&turn) {
                warn!(%error, lease = self.shared.name, "cannot determine the active operator of this member");
            }
            match turn {
                Ok(Step::Take) => {
                    self.acts_until.send_replace(began + valid_for);
                    self.show(Role::Active);
                }
                Ok(Step::Wait | Step::Claim) => self.show(Role::Standby),
                Err(_) => candidate.failed(),
            }
            let next = sleep_until(began + renew_every(valid_for));
            if stop.run_until_cancelled(next).await.is_none() {
                return;
            }
        }
    }

    /// Reads the object and writes this operator into it, unless another one acts.
    async fn turn(
        &self,
        candidate: &mut Candidate,
        started: Instant,
        valid_for: Duration,
        is_alone: bool,
    ) -> Result<Step, CallError> {
        let found = optional(self.leases.get(&self.shared.name)).await?;
        let record = found.as_ref().map(record);
        // Now, not when it was asked for: the record may have been written since.
        let step = candidate.look(record, is_alone, started.elapsed());
        if step != Step::Wait {
            self.write(found, &self.shared.operator, valid_for).await?;
        }
        Ok(step)
    }

    /// Writes `holder` into the object as it was read: it fails if another operator wrote
    /// meanwhile.
    async fn write(
        &self,
        found: Option<Lease>,
        holder: &str,
        valid_for: Duration,
    ) -> Result<(), CallError> {
        let now = MicroTime((self.clock.0)());
        let is_new = found.is_none();
        let mut lease = found.unwrap_or_else(|| Lease {
            metadata: ObjectMeta {
                name: Some(self.shared.name.clone()),
                ..ObjectMeta::default()
            },
            spec: None,
        });
        let before = lease.spec.take().unwrap_or_default();
        let changes = before.holder_identity.as_deref() != Some(holder);
        lease.spec = Some(LeaseSpec {
            holder_identity: Some(holder.to_owned()),
            lease_duration_seconds: i32::try_from(valid_for.as_secs()).ok(),
            renew_time: Some(now.clone()),
            acquire_time: if changes {
                Some(now)
            } else {
                before.acquire_time
            },
            lease_transitions: Some(
                before.lease_transitions.unwrap_or(0) + i32::from(changes && !holder.is_empty()),
            ),
            ..before
        });
        let params = creating();
        let written = if is_new {
            bounded(self.leases.create(&params, &lease)).await
        } else {
            bounded(self.leases.replace(&self.shared.name, &params, &lease)).await
        };
        written.map(drop)
    }

    fn show(&self, role: Role) {
        let changed = self
            .role
            .send_if_modified(|before| std::mem::replace(before, role) != role);
        if changed {
            info!(
                ?role,
                operator = self.shared.operator,
                "operator role changed"
            );
        }
    }

    /// Lets another operator of this member act at its next look. To be called when this one acts
    /// no more.
    pub async fn give_up(&self) {
        if *self.role.borrow() != Role::Active {
            return;
        }
        let giving_up = async {
            let found = optional(self.leases.get(&self.shared.name)).await?;
            let is_own = found
                .as_ref()
                .map(record)
                .is_some_and(|it| it.holder == self.shared.operator);
            if is_own {
                self.write(found, "", Duration::from_secs(1)).await?;
            }
            Ok::<_, CallError>(())
        };
        // Without it the standby takes over when the lease is over.
        let _ = timeout(GIVE_UP_WITHIN, giving_up).await;
    }
}

fn record(lease: &Lease) -> Record {
    let spec = lease.spec.clone().unwrap_or_default();
    let seconds = spec.lease_duration_seconds.unwrap_or(0);
    Record {
        holder: spec.holder_identity.unwrap_or_default(),
        valid_for: Duration::from_secs(u64::try_from(seconds).unwrap_or(0)),
        renewed: spec
            .renew_time
            .map_or_else(String::new, |it| it.0.to_string()),
    }
}

/// Waits until the operator may act; an error if another one does.
async fn is_certain(
    mut role: watch::Receiver<Role>,
    mut acts_until: watch::Receiver<Instant>,
) -> Result<(), BoxError> {
    loop {
        if *role.borrow_and_update() == Role::Standby {
            return Err("another operator of this member is active".into());
        }
        if *acts_until.borrow_and_update() > Instant::now() {
            return Ok(());
        }
        tokio::select! {
            changed = acts_until.changed() => changed?,
            changed = role.changed() => changed?,
        }
    }
}
