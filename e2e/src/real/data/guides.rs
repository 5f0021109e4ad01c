//! Runs the commands of the manual on one federation, page after page in the order of its index.
//!
//! A block of commands runs in lubeck, unless its first line is a comment that names other members.
//! Any other first comment names a prerequisite that these clusters lack, and leaves the block out.

use std::{
    fs,
    io::{self, Write as _},
};

use anyhow::{Result, ensure};
use futures::future::{join_all, try_join_all};
use serde_json::json;

use super::{FILES, HOME, ORDERS, blog, setup};
use crate::{
    package::{Archive, Image},
    real::{Machine, RealFleet},
    testbed::Testbed,
    workspace, yaml,
};

/// The other pages build on this page.
pub(super) const FIRST_PAGE: &str = "getting-started/protect-a-release.md";

/// The public images of the examples that serve HTTP, or only have to run.
const SERVERS: [&str; 3] = [
    "docker.io/nginxinc/nginx-unprivileged:1.29",
    "ghcr.io/stefanprodan/podinfo:6.7.1",
    "docker.io/library/busybox:1.37",
];

/// Fails if any command fails, or if any workload is not ready after the last page.
pub async fn run() -> Result<()> {
    let fleet = Box::pin(setup::boot("guides", &[ORDERS])).await?;
    provide_prerequisites(&fleet).await?;
    let balancers = join_all(fleet.machines.iter().map(assign_load_balancers));
    tokio::select! {
        followed = follow_all_pages(&fleet) => followed?,
        _ = balancers => {}
    }
    fleet.end().await
}

async fn follow_all_pages(fleet: &RealFleet) -> Result<()> {
    follow(fleet, FIRST_PAGE).await?;
    let index = fs::read_to_string(workspace::root().join("docs/README.md"))?;
    let links = index
        .split("](")
        .filter_map(|rest| Some(rest.split_once(')')?.0));
    let mut failures = Vec::new();
    for page in links.filter(|link| link.starts_with("guides/") || link.starts_with("operations/"))
    {
        if let Err(error) = follow(fleet, page).await {
            writeln!(io::stderr(), "{page} FAILED: {error:#}")?;
            failures.push(page);
        }
    }
    ensure!(failures.is_empty(), "commands failed in {failures:?}");
    fleet
        .machine(HOME)?
        .shell("kubectl hanse status --wait --timeout=3m")
        .await
        .map(drop)
}

pub(super) async fn follow(fleet: &RealFleet, page: &str) -> Result<()> {
    let text = fs::read_to_string(workspace::root().join("docs").join(page))?;
    for block in workspace::code_blocks(&text, "sh") {
        let mut commands = block.replace("CHART", &fleet.packages.chart().to_string_lossy());
        for machine in &fleet.machines {
            commands = commands.replace(
                &format!("hanse.{}.example", machine.name()),
                &machine.address().to_string(),
            );
        }
        let script = format!("exec 2>&1\n{commands}");
        let machines = fleet
            .machines
            .iter()
            .filter(|machine| runs_in(&block, machine.name()));
        if let Some(printed) = try_join_all(machines.map(|machine| machine.shell(&script)))
            .await?
            .first()
        {
            writeln!(io::stderr(), "--- {page}\n{printed}")?;
        }
    }
    Ok(())
}

fn runs_in(block: &str, member: &str) -> bool {
    match block
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("# "))
    {
        Some(comment) => comment == "In each cluster" || comment == format!("In {member}"),
        None => member == HOME,
    }
}

/// The prerequisites of [`FIRST_PAGE`]: the folder of the examples, and the images of the blog.
pub(super) async fn provide_the_blog(fleet: &RealFleet) -> Result<()> {
    let images = workspace::target_dir().join("testbed/blog");
    blog::script("build.sh", &images).await?;
    for machine in &fleet.machines {
        for archive in ["wordpress.tar", "mariadb.tar"] {
            machine.import_image(&images.join(archive)).await?;
        }
    }
    let copy = format!("cp -r '{}/examples' .", workspace::root().display());
    fleet.machine(HOME)?.shell(&copy).await.map(drop)
}

/// The examples, their images, `CloudNativePG`, and the CRDs of cert-manager.
async fn provide_prerequisites(fleet: &RealFleet) -> Result<()> {
    provide_the_blog(fleet).await?;
    let work = fleet.work.path();
    let drop_commands = "sed -i '/^ *command: /d' examples/gateway.yaml examples/single.yaml";
    fleet.machine(HOME)?.shell(drop_commands).await?;
    fs::write(
        work.join("examples/data-volumes.yaml"),
        setup::example(FILES),
    )?;
    fs::write(
        work.join("examples/data-postgresql.yaml"),
        setup::example(ORDERS),
    )?;

    let mut archives = Vec::new();
    for (number, name) in SERVERS.into_iter().enumerate() {
        let mut files = Archive::default();
        files.add_program(
            "/pod",
            fs::read(Testbed::node_programs().await?.join("pod"))?,
        );
        let archive = work.join(format!("server-{number}.tar"));
        Image {
            name,
            entrypoint: "/pod",
            command: "serve",
            environment: &[],
            files,
        }
        .write(&archive)?;
        archives.push(archive);
    }
    fleet
        .import_program("docker.io/library/redis:7.4", "/usr/bin/redis-server")
        .await?;
    for machine in &fleet.machines {
        for archive in &archives {
            machine.import_image(archive).await?;
        }
        for kind in ["Issuer", "Certificate"] {
            machine
                .apply(&yaml::foreign_definition("cert-manager.io", kind))
                .await?;
        }
    }
    setup::await_database_operators(fleet).await
}

/// Does the job of a cloud's controllers for ever: each Ingress and each Service of type
/// `LoadBalancer` gets the machine's address.
pub(super) async fn assign_load_balancers(machine: &Machine) {
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": machine.address()}]}}});
    let script = format!(
        r#"assign() {{
          timeout 60 kubectl get $1 -A --watch -o jsonpath='{{.metadata.namespace}} {{.metadata.name}} {{.spec.type}}{{.status.loadBalancer.ingress}}{{"\n"}}' |
          while read -r namespace name state; do
            [ "$state" != "$2" ] || kubectl -n $namespace patch $1 $name --subresource=status --type=merge -p '{status}'
          done
        }}
        assign services LoadBalancer & assign ingresses '' & wait"#
    );
    loop {
        _ = machine.shell(&script).await;
    }
}
