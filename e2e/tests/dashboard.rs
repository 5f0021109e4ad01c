//! A user watches the federation in Chromium. Each step leaves a screenshot in
//! `target/screenshots`.

use std::{fs, io::Write as _, path::Path};

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, await_condition,
    browser::{Browser, ENTER},
    workspace::WorkDir,
};
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

mod large;

/// Never votes, so it never leads.
const HOME: &str = "oslo";

const MARKUP: &str = "<img src=x onerror=alert(1)>";

fn plans() -> [MemberPlan; 4] {
    let home = MemberPlan::new(HOME).owner("fjord").dials_out_only();
    [
        MemberPlan::new("lubeck")
            .owner("amber")
            .located("metal", "lubeck-1"),
        MemberPlan::new("riga")
            .owner("daugava")
            .located("baltic", "riga-1"),
        MemberPlan::new("bergen")
            .owner("fjord")
            .located("nordic", "bergen-1"),
        home.located("nordic", "oslo-1"),
    ]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium: `.ci/run interfaces` runs it"]
async fn a_user_reads_logs_runs_a_what_if_and_watches_a_failover() -> Result<()> {
    let mut fleet = Fleet::federated("dashboard", plans()).await?;
    let files = WorkDir::create("dashboard-logs")?;
    let log = files.path().join("container.log");
    fs::write(&log, "")?;
    for plan in plans() {
        fleet.cluster(&plan.name)?.serve_log(&log).await?;
    }
    fleet.await_consent_of_all(HOME).await?;
    fleet.apply_example(HOME, "web.yaml").await?;
    for name in ["checkout", "catalog", "search"] {
        let workload = include_str!("dashboard/workload.yaml").replace("checkout", name);
        fleet.apply_yaml(HOME, &workload).await?;
    }
    let dashboard = fleet.dashboard(HOME, &["--no-browser"]).await?;
    let browser = fleet.browser().await?;

    other_pages_read_nothing(&fleet, &browser, &dashboard.url).await?;
    browser.open(&dashboard.url).await?;
    browser.await_text(".tiles", "4 of 4 healthy").await?;
    browser.await_text(".verdict h1", "Safe").await?;
    assert_eq!(browser.evaluate("location.hash").await?, "#/");
    browser.screenshot("safe").await?;

    a_workload_opens_by_keyboard(&browser).await?;
    logs_are_followed_as_text(&browser, &log).await?;
    what_if_providers_fail(&browser).await?;
    a_failover_appears_by_itself(&mut fleet, &browser).await?;

    // A second run on the same port has another token, and other workloads.
    let port = dashboard
        .url
        .split([':', '/'])
        .nth(4)
        .context("no port")?
        .to_owned();
    dashboard.stop().await?;
    browser
        .await_text(".stale-banner", "the plugin does not answer")
        .await?;
    let flags = ["--no-browser", "--port", &port, "--namespace=default"];
    let dashboard = fleet.dashboard(HOME, &flags).await?;
    browser
        .await_text(".stale-banner", "no valid token")
        .await?;
    browser.open(&dashboard.url).await?;
    browser
        .await_text(".verdict", "In namespace default:")
        .await?;
    browser.await_text(".tiles", "0 of 0 healthy").await?;

    fleet.kill(HOME).await?;
    browser
        .await_text(".stale-banner", "Out of date for")
        .await?;
    browser.await_text(".verdict h1", "Unknown").await?;
    browser.screenshot("out-of-date").await?;
    assert_eq!(browser.errors().await?, Vec::<String>::new());
    fleet.end().await
}

/// The other page is the metrics page of an operator. It even knows the token.
async fn other_pages_read_nothing(fleet: &Fleet, browser: &Browser, url: &str) -> Result<()> {
    let (origin, token) = url.split_once("/#token=").context("no token")?;
    browser.open(origin).await?;
    browser
        .await_text(".stale-banner", "no valid token")
        .await?;

    let other = fleet.operator_of(HOME)?.admin_address();
    browser.open(&format!("http://{other}/metrics")).await?;
    let options = json!({"headers": {"authorization": format!("Bearer {token}")}});
    let read = format!(
        "fetch('{origin}/api/update?since=0', {options}).then(it => it.text(), it => it.name)"
    );
    assert_eq!(browser.evaluate(&read).await?, "TypeError");
    let errors = browser.errors().await?.join("\n");
    ensure!(errors.contains("blocked by CORS"), "{errors}");
    Ok(())
}

async fn a_workload_opens_by_keyboard(browser: &Browser) -> Result<()> {
    browser.press("2").await?;
    browser.await_text("h1", "Workloads").await?;
    browser.screenshot("workloads").await?;
    browser.press(&format!("/web{ENTER}{ENTER}")).await?;
    browser.await_text("h1", "web").await?;
    browser.await_text("main", "AllReplicasReady").await?;
    browser.await_text(".tiles", "6 of 6").await?;
    browser.screenshot("workload").await?;

    browser.click(".tabs a[href$=scheduling]").await?;
    browser.await_text("main", "lubeck amber ✓ Host").await?;
    browser.await_text("main", "lubeck 0 →").await?;
    browser.screenshot("scheduling").await?;
    browser.click(".tabs a[href$=events]").await?;
    browser.await_text("tbody", "SuccessfulCreate").await?;
    browser.click(".tabs a[href$=pods]").await?;
    await_count(browser, "tbody tr", 6).await?;
    browser.screenshot("pods").await
}

async fn await_count(browser: &Browser, selector: &str, wanted: usize) -> Result<()> {
    let count = format!("document.querySelectorAll('{selector}').length");
    let has = async || {
        let found = browser.evaluate(&count).await?;
        ensure!(found == wanted, "there are {found}");
        Ok(())
    };
    Ok(await_condition(format!("there are {wanted} of `{selector}`"), SOON, has).await?)
}

/// Appends a line as a container runtime does.
fn print(log: &Path, text: &str) -> Result<()> {
    let mut file = fs::File::options().append(true).open(log)?;
    Ok(file.write_all(format!("{:.9} stdout F {text}\n", Timestamp::now()).as_bytes())?)
}

/// All six pods have the same log.
async fn logs_are_followed_as_text(browser: &Browser, log: &Path) -> Result<()> {
    print(log, "listening on :8080")?;
    browser.click(".tabs a[href$=logs]").await?;
    await_count(browser, ".line", 6).await?;
    print(log, &format!("GET /?q={MARKUP} \u{1b}[31m404\u{1b}[0m"))?;
    await_count(browser, ".line", 12).await?;
    browser.await_text(".log", "lubeck/web-").await?;
    assert_eq!(
        browser.text(".line:last-child .text").await?,
        format!("GET /?q={MARKUP} 404")
    );
    await_count(browser, "main img", 0).await?;
    browser.press("t").await?;
    let background = browser
        .evaluate("getComputedStyle(document.body).backgroundColor")
        .await?;
    assert_eq!(background, "rgb(15, 18, 24)");
    browser.screenshot("logs-dark").await?;
    browser.press("t/listening").await?;
    await_count(browser, ".line:not([hidden])", 6).await
}

async fn what_if_providers_fail(browser: &Browser) -> Result<()> {
    browser.click("aside a[href='#/']").await?;
    browser.click(".choices a[href$=provider]").await?;
    browser
        .click("a[aria-label='What if metal fails?']")
        .await?;
    browser
        .await_text(".verdict", "would move, and all would run")
        .await?;
    browser.await_text(".verdict", "Lost: lubeck.").await?;
    browser.await_text("tbody", "shop/web ✓ Runs").await?;
    browser.screenshot("what-if").await?;
    browser.click("button[data-href*=baltic]").await?;
    browser.await_text(".verdict", "Fails: ").await?;
    browser.await_text(".verdict", "1 of 3 voters").await
}

async fn a_failover_appears_by_itself(fleet: &mut Fleet, browser: &Browser) -> Result<()> {
    browser.press("1").await?;
    browser
        .await_text("main", "No member has been lost yet")
        .await?;
    let leader = fleet.leader().await?;
    let victim = if leader == "riga" { "lubeck" } else { "riga" };
    fleet.kill(victim).await?;
    browser
        .await_text(".findings", &format!("member {victim} is lost"))
        .await?;
    browser
        .await_text(".outage", &format!("{victim} was lost"))
        .await?;
    browser.await_text(".steps", "ready elsewhere").await?;
    browser.await_text(".verdict h1", "At risk").await?;
    browser.await_text(".tiles", "2 of 3 voters").await?;
    browser.screenshot("failover").await?;

    fleet.restart(victim).await?;
    browser.await_text(".outage", "Back after").await?;
    browser.await_text(".verdict h1", "Safe").await?;
    browser.screenshot("recovered").await
}
