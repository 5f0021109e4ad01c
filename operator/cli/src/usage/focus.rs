//! Usage as CSV in the format FOCUS 1.2.

use std::io;

use super::Line;
use crate::history::time;

#[rustfmt::skip]
const COLUMNS: [&str; 34] = [
    "BilledCost", "EffectiveCost", "ListCost", "ContractedCost", "BillingCurrency",
    "PricingQuantity", "PricingUnit", "ConsumedQuantity", "ConsumedUnit",
    "BillingAccountId", "BillingAccountName", "SubAccountId", "SubAccountName",
    "ProviderName", "PublisherName", "InvoiceIssuerName", "InvoiceId",
    "BillingPeriodStart", "BillingPeriodEnd", "ChargePeriodStart", "ChargePeriodEnd",
    "ChargeCategory", "ChargeClass", "ChargeFrequency", "ChargeDescription",
    "ServiceCategory", "ServiceSubcategory", "ServiceName", "RegionId", "RegionName",
    "SkuId", "SkuPriceId", "ListUnitPrice", "ContractedUnitPrice",
];

pub(super) fn write(lines: &[Line], currency: &str) -> io::Result<String> {
    let mut csv = csv::Writer::from_writer(Vec::new());
    csv.write_record(COLUMNS.iter().chain(&["x_Member", "x_Check"]))?;
    for line in lines {
        csv.write_record(record(line, currency).iter().map(|cell| as_text(cell)))?;
    }
    let bytes = csv.into_inner().map_err(csv::IntoInnerError::into_error)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The cells of a line, in the order of the columns. An empty cell is null.
fn record(line: &Line, currency: &str) -> Vec<String> {
    let (cost, quantity) = (format!("{:.6}", line.cost), format!("{:.6}", line.metered));
    let (start, end) = (
        time(line.month.start_ms()),
        time(line.month.plus(1).start_ms()),
    );
    // The mean price of the month.
    let price = if line.metered > 0.0 {
        line.cost / line.metered
    } else {
        0.0
    };
    let price = format!("{price:.12}");
    let (category, subcategory) = match line.resource.as_str() {
        "storage" => ("Storage", "Block Storage"),
        _ => ("Compute", "Containers"),
    };
    let description = format!("Requests for {} in {}", line.resource, line.member);
    let price_id = format!("{}/{}/{}", line.member, line.resource, line.month);
    #[rustfmt::skip]
    let cells: [&str; 36] = [
        &cost, &cost, &cost, &cost, currency,
        &quantity, line.unit, &quantity, line.unit,
        &line.tenant, &line.tenant, &line.namespace, &line.namespace,
        &line.provider, &line.provider, &line.provider, "",
        &start, &end, &start, &end,
        "Usage", "", "Usage-Based", &description,
        category, subcategory, "Hanse hosting", &line.region, &line.region,
        &line.resource, &price_id, &price, &price,
        &line.member, line.check,
    ];
    cells.map(str::to_owned).into()
}

/// A host chooses the names of resources, and a spreadsheet would run a cell that begins like a
/// formula.
fn as_text(cell: &str) -> String {
    let is_formula = cell.trim_start().starts_with(['=', '+', '-', '@']);
    if is_formula {
        format!("'{cell}")
    } else {
        cell.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_resource_that_looks_like_a_formula_stays_text() {
        let row = json!({
            "tenant": "acme", "namespace": "lab", "member": "riga", "provider": "daugava", "region": "",
            "resource": "=SUM(1,\"2\")", "metered": 7_200_000_000_u64, "ceiling": 3_600_000_000_u64, "cost": 5_000_000,
        });
        let line = Line::of(
            "2026-12".parse().unwrap(),
            &serde_json::from_value(row).unwrap(),
        );
        let text = write(&[line], "EUR").unwrap();
        let mut csv = csv::Reader::from_reader(text.as_bytes());
        let row: std::collections::BTreeMap<String, String> =
            csv.deserialize().next().unwrap().unwrap();
        let columns = [
            "SkuId",
            "BilledCost",
            "PricingQuantity",
            "ListUnitPrice",
            "ChargePeriodEnd",
            "x_Check",
        ];
        assert_eq!(
            columns.map(|column| row[column].as_str()),
            [
                "'=SUM(1,\"2\")",
                "5.000000",
                "2.000000",
                "2.500000000000",
                "2027-01-01T00:00:00Z",
                "above ceiling"
            ]
        );
    }
}
