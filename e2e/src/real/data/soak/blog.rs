//! The blog of the long run: a Helm release in the owner's cluster, protected in place, with a
//! follower at another owner.

use anyhow::Result;

use super::super::{
    BLOG, Drill, HOME, MEMBERS, PASSWORD_FILE, Store,
    blog::{VALUES, script},
    setup::RIGHTS,
    shop,
    writes::Writes,
};
use crate::{
    condition::{SOON, await_condition},
    workspace,
};

/// The shop has port 80 of each machine's only address.
pub(super) const BESIDE_THE_SHOP: Store = Store {
    address: "blog-wordpress:8000",
    ..BLOG
};

const FEDERATE: &str = r#"kubectl label namespace shop hanse.dev/source=allowed
    kubectl hanse federate blog -n shop --helm-release blog --host blog.apps.example.com --owners fjord,daugava --restart | kubectl apply -f -
    kubectl -n shop patch fwl blog --type=merge -p '{"spec": {"data": {"interval": "10s", "maxLoss": "2m"}}}'"#;

impl Drill {
    pub(super) async fn add_the_blog(&mut self) -> Result<()> {
        let images = workspace::target_dir().join("testbed/blog");
        script("build.sh", &images).await?;
        for machine in &self.fleet.machines {
            machine.import_image(&images.join("wordpress.tar")).await?;
            machine.import_image(&images.join("mariadb.tar")).await?;
        }
        let install = format!(
            "helm upgrade hanse '{hanse}' -n hanse-system --reset-then-reuse-values {RIGHTS} --wait
            helm install blog '{blog}' -n shop {VALUES} --set service.port=8000
            kubectl -n shop rollout status deployment/blog-wordpress --timeout=3m
            kubectl -n shop get secret blog-passwords -o jsonpath={{.data.wordpress-password}} | base64 -d > {PASSWORD_FILE}",
            hanse = self.fleet.packages.chart().display(),
            blog = workspace::root().join("examples/blog").display(),
        );
        self.shell(HOME, &install).await?;
        self.shell(HOME, FEDERATE).await?;
        await_condition("the blog is protected", 2 * SOON, async || {
            shop::assign_load_balancers(&self.fleet, &MEMBERS).await;
            self.shell(
                HOME,
                "kubectl -n shop wait fwl blog --for=condition=Protected --timeout=2s || \
                { kubectl -n shop get fwl blog -o jsonpath={.status} >&2; false; }",
            )
            .await
        })
        .await?;
        self.writes.push(Writes::new(BESIDE_THE_SHOP));
        Ok(())
    }
}
