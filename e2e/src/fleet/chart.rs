//! Installs the chart's CRDs and RBAC, so that an operator process has exactly the rights that its
//! pod would have.

use anyhow::Result;
use hanse_crds::names::DEFAULT_NAMESPACE;

use super::{Fleet, MemberPlan};
use crate::release::Release;

impl Fleet {
    /// Installs or upgrades the CRDs and RBAC in a member, with the chart values of `plan`.
    pub async fn install_chart(&self, plan: &MemberPlan) -> Result<()> {
        let cluster = &self.seat(&plan.name)?.cluster;
        let chart = self.release.chart();
        let mut template = vec![
            "template",
            "hanse",
            &chart,
            "--namespace",
            DEFAULT_NAMESPACE,
            "--set=member.name=any,member.owner=any,federation.found=true",
            "--show-only=templates/crds/*",
            "--show-only=templates/rbac.yaml",
            "--show-only=templates/serviceaccount.yaml",
        ];
        for value in &plan.chart_values {
            template.extend(["--set-json", value]);
        }
        let objects = cluster.helm(&template).await?;
        let namespace =
            format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {DEFAULT_NAMESPACE}}}");
        cluster
            .apply(&format!("{namespace}\n---\n{objects}"))
            .await?;
        let established = [
            "wait",
            "--for=condition=Established",
            "crd",
            "--all",
            "--timeout=30s",
        ];
        cluster.kubectl(&established).await.map(drop)
    }

    /// Takes the programs and the chart of this release from now on. Operators that were started
    /// before keep their program.
    pub fn use_release(&mut self, release: Release) {
        self.release = release;
    }

    /// Upgrades the CRDs, the RBAC and the operators of these members to the release in use. All
    /// stop before the first one starts.
    pub async fn upgrade(&mut self, members: &[&str]) -> Result<()> {
        for member in members {
            self.install_chart(self.plan(member)?).await?;
        }
        for member in members {
            self.operator(member)?.stop().await?;
        }
        let binary = self.release.binaries.operator().to_owned();
        for member in members {
            let operator = self.operator(member)?;
            operator.use_binary(&binary);
            operator.restart()?;
        }
        Ok(())
    }
}
