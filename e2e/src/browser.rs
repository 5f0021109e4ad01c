//! Headless Chromium, driven over the W3C `WebDriver` protocol by `chromedriver` from the `PATH`.

use std::{fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use reqwest::{Client, Method};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::{SOON, await_condition, port::free_ports, process::Process, testbed::Testbed};

/// The protocol's key for the id of an element.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// The protocol's code of the Enter key.
pub const ENTER: char = '\u{e007}';

/// A browser with one tab. It ends when this is dropped.
#[derive(Debug)]
pub struct Browser {
    _driver: Process,
    client: Client,
    session: String,
}

fn flags(directory: &Path) -> Vec<String> {
    let fixed = "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update \
                 --disable-sync --no-proxy-server --hide-scrollbars";
    let mut flags: Vec<_> = fixed.split(' ').map(str::to_owned).collect();
    flags.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1".to_owned());
    flags.push(format!("--user-data-dir={}/chromium", directory.display()));
    // Chromium does not start as root with its sandbox.
    if rustix::process::geteuid().is_root() {
        flags.push("--no-sandbox".to_owned());
    }
    flags
}

impl Browser {
    pub(crate) async fn start(testbed: &Testbed, directory: &Path) -> Result<Self> {
        let [port] = free_ports().await?;
        let mut command = Command::new("chromedriver");
        command.arg(format!("--port={port}"));
        let log = directory.join("chromedriver.log");
        let driver = Process::spawn("chromedriver", command, &log, testbed.reaper())
            .context("install Debian's packages chromium and chromium-driver")?;
        let mut browser = Self {
            _driver: driver,
            client: Client::builder().no_proxy().tls_certs_only([]).build()?,
            session: format!("http://127.0.0.1:{port}"),
        };
        let answers = async || browser.call(Method::GET, "status", None).await;
        await_condition("chromedriver answers", SOON, answers).await?;
        let wanted = json!({"goog:chromeOptions": {"args": flags(directory)}, "goog:loggingPrefs": {"browser": "SEVERE"}});
        let capabilities = json!({"capabilities": {"alwaysMatch": wanted}});
        let session = browser.post("session", capabilities).await?;
        let id = session["sessionId"].as_str().context("no session id")?;
        browser.session = format!("{}/session/{id}", browser.session);
        browser.resize(1360, 860).await?;
        Ok(browser)
    }

    async fn call(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value> {
        let url = format!("{}/{path}", self.session);
        let mut request = self.client.request(method, url).timeout(SOON);
        if let Some(body) = body {
            request = request.json(&body);
        }
        let response = request.send().await?;
        let is_success = response.status().is_success();
        let value = response.json::<Value>().await?["value"].take();
        ensure!(is_success, "{path}: {}", value["message"]);
        Ok(value)
    }

    async fn post(&self, path: &str, body: Value) -> Result<Value> {
        self.call(Method::POST, path, Some(body)).await
    }

    async fn devtools(&self, command: &str, parameters: Value) -> Result<()> {
        let body = json!({"cmd": command, "params": parameters});
        self.post("goog/cdp/execute", body).await.map(drop)
    }

    /// Sets the size of the page, in CSS pixels.
    pub async fn resize(&self, width: u32, height: u32) -> Result<()> {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", size)
            .await
    }

    /// Loads an address.
    pub async fn open(&self, url: &str) -> Result<()> {
        self.post("url", json!({"url": url})).await.map(drop)
    }

    /// The value of a JavaScript expression; of a promise, its result.
    pub async fn evaluate(&self, expression: &str) -> Result<Value> {
        let body = json!({"script": format!("return {expression}"), "args": []});
        self.post("execute/sync", body).await
    }

    /// The visible text of the elements that a CSS selector matches, with single spaces.
    pub async fn text(&self, selector: &str) -> Result<String> {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        let text = self
            .evaluate(&format!("{all}.map(it => it.innerText).join(' ')"))
            .await?;
        let words: Vec<_> = text
            .as_str()
            .unwrap_or_default()
            .split_whitespace()
            .collect();
        Ok(words.join(" "))
    }

    /// Waits until the [`text`](Self::text) of a selector contains `wanted`.
    pub async fn await_text(&self, selector: &str, wanted: &str) -> Result<()> {
        let shows = async || {
            let text = self.text(selector).await?;
            ensure!(text.contains(wanted), "it shows {text:?}");
            Ok(())
        };
        Ok(await_condition(format!("`{selector}` shows {wanted:?}"), SOON, shows).await?)
    }

    /// Clicks the first element that a CSS selector matches, once there is one.
    pub async fn click(&self, selector: &str) -> Result<()> {
        let clicks = async || {
            let query = json!({"using": "css selector", "value": selector});
            let element = self.post("element", query).await?;
            let id = element[ELEMENT].as_str().context("no element id")?;
            self.post(&format!("element/{id}/click"), json!({}))
                .await
                .map(drop)
        };
        Ok(await_condition(format!("`{selector}` can be clicked"), SOON, clicks).await?)
    }

    /// Presses a key for each character.
    pub async fn press(&self, keys: &str) -> Result<()> {
        let strokes = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|it| json!({"type": it, "value": key})));
        let keyboard =
            json!({"type": "key", "id": "keyboard", "actions": strokes.collect::<Value>()});
        self.post("actions", json!({"actions": [keyboard]}))
            .await
            .map(drop)
    }

    /// The uncaught exceptions and security violations since the last call.
    pub async fn errors(&self) -> Result<Vec<String>> {
        let entries = self.post("se/log", json!({"type": "browser"})).await?;
        let entries = entries.as_array().into_iter().flatten();
        let errors = entries.filter(|it| it["source"] != "network");
        Ok(errors.map(|it| it["message"].to_string()).collect())
    }

    /// Saves the page as `screenshots/NAME.png` in the build directory.
    pub async fn screenshot(&self, name: &str) -> Result<()> {
        let image = self.call(Method::GET, "screenshot", None).await?;
        let image = BASE64_STANDARD.decode(image.as_str().context("no image")?)?;
        let directory = crate::workspace::target_dir().join("screenshots");
        fs::create_dir_all(&directory)?;
        Ok(fs::write(directory.join(format!("{name}.png")), image)?)
    }
}
