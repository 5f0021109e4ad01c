//! One run of a simulated machine: its operator, and the clients of its owner.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use anyhow::Context as _;
use hanse_operator::{
    ops::passes::Passes,
    peer::{Credentials, Peer, Peers},
    replicate::ledger::Ledger,
    run::Operator,
    settings::Entry,
    uplink::Uplink,
};
use tokio::{sync::watch, time::sleep};

use crate::{
    adversary, clients, data, hostile,
    member::SimulatedMember,
    process::Process,
    scene::{Running, Seen},
    world::LOOK_EVERY,
};

/// The interval at which an operator looks for the questions of fences.
const ANSWER_EVERY: Duration = Duration::from_millis(40);

impl SimulatedMember {
    /// Starts its operator.
    #[must_use]
    pub fn start(&self) -> Process {
        Process::start(&self.machine, self.clone().run(), self.clock, &self.tasks)
    }

    /// The process from its start until it ends by itself.
    async fn run(self) {
        if let Err(error) = Box::pin(self.live()).await {
            let why = format!("{error:#}");
            self.scene
                .with(|seen| seen.ended.push((self.machine.clone(), why)));
        }
    }

    async fn live(&self) -> anyhow::Result<()> {
        self.starts.fetch_add(1, Ordering::Relaxed);
        let entry = if self.is_standby() {
            Entry::Resume
        } else if self.founds {
            Entry::Found
        } else {
            Entry::Join(self.invitation().await)
        };
        let operator = Operator::start(self.settings(entry), self.environment()).await?;
        let uplink = operator.uplink.clone();
        let key = operator.credentials.public();
        let running = Running {
            uplink: uplink.clone(),
            level: self.build().level,
            ledger: operator.ledger.clone(),
        };
        self.scene
            .with(|seen| seen.running.insert(self.machine.clone(), running));
        let peer = Peer {
            address: self.address(),
            key,
        };
        let ledger = operator.ledger.clone();
        let credentials = operator.credentials.clone();
        let owner = async {
            if !self.is_standby() {
                self.settle_in(&uplink, &peer).await?;
                tokio::join!(
                    self.ask_while_busy(&uplink, ledger.clone()),
                    Box::pin(self.take_sides(&uplink, ledger, credentials)),
                    clients::leave(self, &uplink),
                    clients::revoke(self),
                    clients::recover(self),
                    clients::retire_key(self),
                    Box::pin(data::run(self)),
                );
            }
            std::future::pending().await
        };
        let passes = operator.passes.clone();
        let answering = async {
            self.answer_fences(&passes).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            ended = operator.until(std::future::pending()) => ended.context("the operator ended"),
            ended = owner => ended,
            ended = answering => ended,
        }
    }

    /// Answers the questions of fences to this operator. Never ends in a simulation with fences.
    async fn answer_fences(&self, passes: &Passes) {
        let take = |seen: &mut Seen| Some(seen.fences.as_mut()?.take_questions(&self.machine));
        while let Some(questions) = self.scene.with(take) {
            for asked in questions {
                let answer = passes.of(&asked.question, &asked.asker).await;
                let awaited = passes.awaited(&asked.question, &asked.asker).await;
                self.scene.with(|seen| {
                    seen.fences
                        .as_mut()
                        .map(|fences| fences.hear(&asked, &answer, awaited))
                });
            }
            sleep(ANSWER_EVERY).await;
        }
    }

    /// Attacks or defends, in a simulation with a hostile owner and without a rollout.
    async fn take_sides(
        &self,
        uplink: &Uplink,
        ledger: watch::Receiver<Option<Ledger>>,
        credentials: Arc<Credentials>,
    ) {
        if self
            .scene
            .with(|seen| seen.siege.is_none() || seen.rollout.is_some())
        {
            return;
        }
        hostile::furnish(self).await;
        if self.name == hostile::VOTER {
            self.scene
                .change_siege(|it| it.key = Some(credentials.key.clone()));
        }
        if self.name == hostile::targets::EDITOR {
            self.scene
                .change_siege(|siege| siege.stolen_key = Some(credentials.key.clone()));
        }
        hostile::targets::furnish(self).await;
        if self.owner == hostile::OWNER {
            let peers = Peers::new(credentials, self.environment().network);
            hostile::calls::attack(self, uplink, ledger, peers).await;
        } else {
            hostile::defend(self, uplink).await;
        }
    }

    /// Has clients ask for things whenever the simulation is not to come to rest.
    async fn ask_while_busy(&self, uplink: &Uplink, ledger: watch::Receiver<Option<Ledger>>) {
        loop {
            tokio::join!(
                clients::run(self, uplink),
                clients::run_kubectl(self),
                adversary::run(self, ledger.clone())
            );
            while self.scene.with(|seen| seen.calm) {
                let orders = self
                    .scene
                    .with(|seen| seen.orders.as_mut()?.remove(&self.machine));
                for command in orders.unwrap_or_default() {
                    self.ask(uplink, command).await;
                }
                sleep(LOOK_EVERY).await;
            }
        }
    }
}
