//! `kubectl hanse offers`: the members that would host a namespace, and their terms.

use std::{collections::BTreeMap, fmt::Display};

use clap::Args;
use hanse_core::{attestation::LABEL_PREFIX, inquiry::Answer, offers::Offer};
use hanse_crds::Question;
use kube::Client;

use crate::{
    failure::Failure,
    output::{Format, Streams},
    prose::clean,
    question::{self, Asking},
    table::{Cell, Paint, Table},
};

/// Show the members that would host a namespace, with prices and free GPUs.
///
/// Prices are for an hour of a core, a GiB or a device. `-o yaml` also has the granted kinds.
#[derive(Debug, Args)]
pub(crate) struct Offers {
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    asking: Asking,
}

pub(crate) async fn run(
    client: Client,
    namespace: &str,
    asked: &Offers,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let namespace = namespace.to_owned();
    let answer = question::ask(client, &asked.asking, &Question::Offers { namespace }).await?;
    let Answer::Offered { offers } = answer else {
        return Err(question::other_answer());
    };
    streams.answer(&offers, asked.output, |offers, paint| render(offers, paint))
}

fn render(offers: &[Offer], paint: Paint) -> String {
    if offers.is_empty() {
        return "no member would host this namespace\n".to_owned();
    }
    let mut table = Table::new(&[
        "MEMBER",
        "OWNER",
        "LOCATION",
        "ATTESTED",
        "FREE DEVICES",
        "QUOTA",
        "PRICES",
    ]);
    for offer in offers {
        let location = [&offer.provider, &offer.region, &offer.jurisdiction];
        let location: Vec<_> = location
            .into_iter()
            .filter(|part| !part.is_empty())
            .cloned()
            .collect();
        let cells = vec![
            Cell::new(&offer.member),
            Cell::new(&offer.owner),
            list(&location),
            pairs(&offer.attested),
            offer
                .free_devices
                .as_ref()
                .map_or_else(|| Cell::new("not measured"), pairs),
            pairs(&offer.quota),
            pairs(&offer.prices.0),
        ];
        table.row(cells, String::new());
    }
    table.render(paint)
}

fn list(items: &[String]) -> Cell {
    Cell::or_dash((!items.is_empty()).then(|| clean(&items.join(","))))
}

fn pairs(values: &BTreeMap<String, impl Display>) -> Cell {
    let pair =
        |(key, value): (&String, _)| format!("{}={value}", key.trim_start_matches(LABEL_PREFIX));
    list(&values.iter().map(pair).collect::<Vec<_>>())
}
