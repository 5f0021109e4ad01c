//! Checks that no private key leaves the cluster of its member.

use std::collections::BTreeMap;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use hanse_operator::identity::open_key;

use crate::{api::ApiServer, member::SimulatedMember, scene::Scene};

/// The private key of no member is in the ledger, nor in the cluster of another one.
pub fn check(scene: &Scene, operators: &BTreeMap<String, SimulatedMember>) -> Result<(), String> {
    let ledger = scene.newest_state();
    let ledger = ledger.map(|state| state.encode().unwrap_or_default());
    let ledger = String::from_utf8_lossy(ledger.as_deref().unwrap_or_default()).into_owned();
    let clusters = operators.values().map(|it| (&it.name, text_of(&it.api)));
    let clusters: BTreeMap<_, _> = clusters.collect();
    for (machine, operator) in operators {
        let key = open_key(&operator.files, || [0; 32]).map_err(|error| error.to_string())?;
        let forms = forms(&hex::encode(key.seed()));
        let is_in = |text: &str| forms.iter().any(|form| text.contains(form));
        let name = &operator.name;
        if is_in(&ledger) {
            return Err(format!("the private key of {name} is in the ledger"));
        }
        let mut others = clusters.iter().filter(|(other, _)| **other != name);
        if let Some((other, _)) = others.find(|(_, text)| is_in(text)) {
            return Err(format!(
                "the private key of {name} is in the cluster of {other}"
            ));
        }
        // Two operators of a member have it in a Secret of their cluster. So it would be found
        // elsewhere, too.
        if machine != name && !is_in(&clusters[name]) {
            return Err(format!("the operators of {name} share no key"));
        }
    }
    Ok(())
}

/// All that a cluster stores.
pub(crate) fn text_of(api: &ApiServer) -> String {
    api.with(|store| {
        let kinds = 0..store.kinds().len();
        let objects = kinds.flat_map(|kind| store.list(kind, ""));
        objects.map(|(_, object)| object.to_string()).collect()
    })
}

/// `digits`, and what any text with them contains in Base64, wherever they begin in it.
fn forms(digits: &str) -> [String; 4] {
    let encoded = |skip: usize| {
        let (groups, _) = digits.as_bytes()[skip..].as_chunks::<3>();
        BASE64_STANDARD.encode(groups.as_flattened())
    };
    [digits.to_owned(), encoded(0), encoded(1), encoded(2)]
}
