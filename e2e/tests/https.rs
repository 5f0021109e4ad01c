//! Each host of `examples/https.yaml` orders a certificate from Pebble through its own operator.
//! lego takes the place of cert-manager.

use std::{fs, net::IpAddr, os::unix::fs::PermissionsExt as _, process::Stdio};

use anyhow::{Result, ensure};
use hanse_crds::Lease;
use hanse_e2e::{
    Fleet, MemberPlan, SOON, await_condition, dns::NameServer, free_ports, real::https::SOLVER,
    workspace::WorkDir, yaml,
};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

const EXAMPLE: &str = include_str!("../../examples/https.yaml");

const HOME: &str = "lubeck";
const OTHERS: [&str; 2] = ["bergen", "riga"];
const NAME: &str = "portal.apps.example.com";
const PASSWORD: &str = "0123456789abcdef";

/// A real ACME server that asks one name server.
struct Authority {
    directory: WorkDir,
    port: u16,
    server: NameServer,
    _pebble: Child,
}

impl Authority {
    async fn start(server: NameServer) -> Result<Self> {
        let (directory, [port]) = (WorkDir::create("pebble")?, free_ports().await?);
        let listener = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let settings = json!({"pebble": {"listenAddress": format!("127.0.0.1:{port}"), "certificate": "tls.crt", "privateKey": "tls.key"}});
        for (file, text) in [
            ("tls.crt", listener.cert.pem()),
            ("tls.key", listener.signing_key.serialize_pem()),
            ("pebble.json", settings.to_string()),
        ] {
            fs::write(directory.path().join(file), text)?;
        }
        let solver = directory.path().join("solver");
        fs::write(&solver, SOLVER)?;
        fs::set_permissions(solver, fs::Permissions::from_mode(0o755))?;
        let pebble = Command::new("pebble")
            .args(["-config=pebble.json", &format!("-dnsserver={}", server.0)])
            .env("PEBBLE_VA_NOSLEEP", "1")
            .current_dir(directory.path())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self {
            directory,
            port,
            server,
            _pebble: pebble,
        })
    }

    /// One order for `names`, by a client in `member` with these accounts.
    async fn order(
        &self,
        fleet: &Fleet,
        member: &str,
        accounts: &Value,
        names: &[&str],
    ) -> Result<()> {
        let directory = self.directory.path();
        let account = &accounts[names[0]];
        let settings = ["username", "password", "subdomain"].map(|field| {
            (
                field.to_uppercase(),
                account[field].as_str().unwrap_or_default(),
            )
        });
        let operator = fleet.operator_of(member)?.admin_address();
        // A new ACME account has no authorization to reuse. Even with `PEBBLE_AUTHZREUSE=0`, Pebble
        // skips one challenge in a hundred.
        let storage = tempfile::tempdir_in(directory)?;
        let output = Command::new("lego")
            .arg(format!("--server=https://127.0.0.1:{}/dir", self.port))
            .arg(format!("--dns.resolvers={}", self.server.0))
            .arg(format!("--path={}", storage.path().display()))
            .args(names.iter().map(|name| format!("--domains={name}")))
            .args([
                "--accept-tos",
                "--email=ops@example.com",
                "--dns=exec",
                "--dns.disable-cp",
                "run",
            ])
            .env("OPERATOR", format!("http://{operator}"))
            .envs(settings)
            .envs([
                ("EXEC_PATH", "./solver"),
                ("EXEC_SEQUENCE_INTERVAL", "1"),
                ("LEGO_CA_CERTIFICATES", "tls.crt"),
            ])
            .current_dir(directory)
            .output()
            .await?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    }

    /// Orders until the order passes, as cert-manager does.
    async fn await_certificate(&self, fleet: &Fleet, member: &str, names: &[&str]) -> Result<()> {
        let accounts = account(NAME, PASSWORD);
        let orders = async || self.order(fleet, member, &accounts, names).await;
        Ok(await_condition(format!("{member} gets a certificate"), SOON, orders).await?)
    }
}

fn account(name: &str, password: &str) -> Value {
    json!({name: {"username": "amber/shop/portal", "password": password, "subdomain": name}})
}

fn address_of(member: &str) -> IpAddr {
    let index = OTHERS.iter().position(|other| *other == member);
    [[192, 0, 2, 2], [192, 0, 2, 3], [192, 0, 2, 1]][index.unwrap_or(2)].into()
}

async fn set_ready(fleet: &Fleet, member: &str, object: &str, status: &str) -> Result<()> {
    let conditions = json!({"conditions": [{"type": "Ready", "status": status}]});
    fleet.set_status(member, "shop", object, conditions).await
}

async fn apply_the_example(fleet: &Fleet) -> Result<()> {
    for member in fleet.members() {
        for kind in ["Issuer", "Certificate"] {
            fleet
                .apply_yaml(member, &yaml::foreign_definition("cert-manager.io", kind))
                .await?;
        }
        fleet.create_namespaces(member, &["shop"]).await?;
    }
    let metadata = json!({"name": "portal-acme", "namespace": "shop", "labels": {"hanse.dev/shareable": "true"}});
    let accounts = json!({"acmedns.json": account(NAME, PASSWORD).to_string()});
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": accounts});
    fleet.apply_yaml(HOME, &secret.to_string()).await?;
    fleet.apply_yaml(HOME, EXAMPLE).await?;
    for member in fleet.members() {
        set_ready(fleet, member, "issuer/portal", "True").await?;
        set_ready(fleet, member, "certificate/portal", "False").await?;
        let ingress = json!({"loadBalancer": {"ingress": [{"ip": address_of(member)}]}});
        fleet
            .set_status(member, "shop", "ingress/portal", ingress)
            .await?;
    }
    Ok(())
}

async fn assert_refused(order: impl Future<Output = Result<()>>, words: &str) {
    let said = order
        .await
        .map_or_else(|error| error.to_string(), |()| "it passed".to_owned());
    assert!(said.contains(words), "{said}");
}

/// A former host gets no certificate, until it becomes a standby.
async fn only_hosts_and_standbys_get_certificates(
    fleet: &Fleet,
    authority: &Authority,
) -> Result<()> {
    let [host, other] = OTHERS;
    let on_host = json!([{"members": {"matchLabels": {"hanse.dev/member": host}}}]);
    let edit = async |spec: Value| {
        let patch = json!({"spec": spec}).to_string();
        let arguments = [
            "-n",
            "shop",
            "patch",
            "fwl/portal",
            "--type=merge",
            "-p",
            &patch,
        ];
        fleet.kubectl(HOME, &arguments).await
    };
    fleet.hanse(HOME, &["cordon", HOME]).await?;
    edit(json!({"placement": {"mode": "Single", "prefer": on_host}})).await?;
    fleet
        .await_value(HOME, "fwl/portal", "shop", "{.status.hosts}", host)
        .await?;
    fleet
        .await_value(other, "ingress/portal", "shop", "{.kind}", "")
        .await?;
    let accounts = account(NAME, PASSWORD);
    assert_refused(
        authority.order(fleet, other, &accounts, &[NAME]),
        "error: 403",
    )
    .await;
    edit(json!({"failover": {"standby": 1}})).await?;
    authority.await_certificate(fleet, other, &[NAME]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pebble and lego: `.ci/run rare` runs it"]
async fn each_host_gets_a_certificate_before_its_clients_and_renews_it_without_the_home()
-> Result<()> {
    let kinds = ["issuers.cert-manager.io", "certificates.cert-manager.io"];
    let [bergen, riga] = OTHERS;
    let mut plans =
        [HOME, bergen, riga].map(|name| MemberPlan::new(name).owner("amber").extra_kinds(&kinds));
    let server = NameServer::add_to(&mut plans[1], "apps.example.com").await?;
    let mut fleet = Fleet::federated("https", plans).await?;
    let authority = Authority::start(server).await?;
    apply_the_example(&fleet).await?;

    let mut addresses = Vec::new();
    for member in [HOME, bergen, riga] {
        authority.await_certificate(&fleet, member, &[NAME]).await?;
        set_ready(&fleet, member, "certificate/portal", "True").await?;
        addresses.push(address_of(member));
        server.await_addresses(NAME, &addresses).await?;
    }
    fleet.await_ready(HOME, "portal", "shop").await?;

    let other = "admin.apps.example.com";
    for (name, password) in [(NAME, "fedcba9876543210"), (other, PASSWORD)] {
        let accounts = account(name, password);
        assert_refused(
            authority.order(&fleet, riga, &accounts, &[name]),
            "error: 403",
        )
        .await;
    }
    let for_another_name = json!({other: account(NAME, PASSWORD)[NAME]});
    assert_refused(
        authority.order(&fleet, riga, &for_another_name, &[other]),
        "urn:ietf:params:acme:error",
    )
    .await;

    fleet.kill(HOME).await?;
    let is_lost = async || {
        ensure!(fleet.lease(bergen, HOME).await? == Some(Lease::Lost));
        Ok(())
    };
    await_condition("the home is lost", SOON, is_lost).await?;
    let wildcard = format!("*.{NAME}");
    authority
        .await_certificate(&fleet, riga, &[NAME, &wildcard])
        .await?;

    fleet.restart(HOME).await?;
    only_hosts_and_standbys_get_certificates(&fleet, &authority).await?;
    fleet.end().await
}
