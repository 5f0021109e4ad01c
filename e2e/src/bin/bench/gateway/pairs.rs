//! Starts the two proxies of a pair. The caller listens on 127.0.0.2, and the host on 127.0.0.3.

use std::{fs, net::SocketAddr, path::Path, process::Stdio};

use anyhow::{Context as _, Result};
use hanse_core::id::PrivateKey;
use hanse_e2e::{Binaries, Fleet, free_ports};
use k8s_openapi::ByteString;
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

/// Two proxies, which end when this is dropped.
pub(super) struct Pair {
    /// The address for clients.
    pub(super) entry: SocketAddr,
    pub(super) processes: Vec<Child>,
}

impl Pair {
    /// The gateways read their keys and tables from a real API server, as in a pod.
    pub(super) async fn of_gateways(fleet: &Fleet, backend: SocketAddr) -> Result<Self> {
        let [listen, port, admin] = free_ports().await?;
        let mut processes = Vec::new();
        for (number, other) in [(2, 3), (3, 2)] {
            let name = format!("gateway-{number}");
            let backends = Vec::from_iter((number == 3).then_some(backend));
            let table = table(
                other,
                port,
                &json!({"listen": listen, "backends": backends}),
            );
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": {"seeds": ByteString(vec![number; 32])}});
            // A gateway reads a ConfigMap as a table only if its name is GATEWAY.NAMESPACE.
            let metadata =
                json!({"name": format!("{name}.shop"), "labels": {"hanse.dev/gateway": name}});
            let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"table": table.to_string()}});
            fleet
                .apply_yaml("lubeck", &format!("{secret}\n{config_map}"))
                .await?;
            let flags = format!(
                "gateway --name={name} --namespace=default --listen=127.0.0.{number} --port={port} --admin-port={admin}"
            );
            let mut command = Command::new(Binaries::ready().await?.operator());
            command
                .args(flags.split(' '))
                .arg("--kubeconfig")
                .arg(fleet.kubeconfig("lubeck")?);
            processes.push(
                command
                    .env("RUST_LOG", "error")
                    .stdout(Stdio::null())
                    .kill_on_drop(true)
                    .spawn()?,
            );
        }
        Ok(Self {
            entry: ([127, 0, 0, 2], listen).into(),
            processes,
        })
    }

    /// With default tuning, which includes the resumption of TLS sessions.
    pub(super) async fn of_haproxy(directory: &Path, backend: SocketAddr) -> Result<Self> {
        let [listen, port] = free_ports().await?;
        // Version 1 of PKCS #8 (RFC 8410): OpenSSL 3.0 cannot read the version that rcgen
        // generates.
        let document = [
            hex::decode("302e020100300506032b657004220420")?,
            vec![7; 32],
        ]
        .concat();
        let key = KeyPair::try_from(document)?;
        let certificate = CertificateParams::default().self_signed(&key)?;
        fs::write(
            directory.join("haproxy.pem"),
            certificate.pem() + &key.serialize_pem(),
        )?;
        fs::write(directory.join("ca.pem"), certificate.pem())?;
        let tls = "ssl crt haproxy.pem ca-file ca.pem verify required ssl-min-ver TLSv1.3";
        let proxies = [
            format!("bind 127.0.0.2:{listen}\n server host 127.0.0.3:{port} {tls}"),
            format!("bind 127.0.0.3:{port} {tls}\n server pod {backend}"),
        ];
        let mut processes = Vec::new();
        for (number, proxy) in proxies.iter().enumerate() {
            let file = format!("haproxy-{number}.cfg");
            let common = "global\n maxconn 4096\nlisten pair\n mode tcp\n timeout connect 5s\n timeout client 1h\n timeout server 1h";
            fs::write(directory.join(&file), format!("{common}\n {proxy}\n"))?;
            let mut command = Command::new("haproxy");
            command
                .args(["-db", "-f", &file])
                .current_dir(directory)
                .kill_on_drop(true);
            processes.push(
                command
                    .spawn()
                    .context("failed to start haproxy: install it")?,
            );
        }
        Ok(Self {
            entry: ([127, 0, 0, 2], listen).into(),
            processes,
        })
    }
}

/// The table of a gateway whose only peer has the number `other`.
fn table(other: u8, port: u16, forward: &Value) -> Value {
    let gateway = json!({"key": PrivateKey::from_seed(&[other; 32]).public(), "address": format!("127.0.0.{other}:{port}")});
    let service = json!({
        "workload": "acme/shop/echo", "shape": {"selector": {}, "ports": [{"port": 7}]},
        "isSingle": false, "isHere": other == 2, "hosts": ["other"],
    });
    json!({
        "view": {"tenant": "acme/shop", "peers": {"other": {"gateway": gateway}}, "services": {"echo": service}},
        "callers": ["127.0.0.1"], "forwards": {"echo": {"": forward}},
    })
}
