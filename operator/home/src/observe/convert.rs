//! Conversions between the types of the CRDs and the types of the ledger.

use hanse_core::{
    domain::FailureDomain,
    selector::{Effect, Expression, Operator},
    strict,
    workload::{self, SpecError},
};
use hanse_crds::LabelExpression;
use serde::{Serialize, de::DeserializeOwned};

/// Converts a list whose items have the same JSON on both sides. The error names the incomplete
/// item of `field`.
pub(super) fn read<T: DeserializeOwned>(
    field: &'static str,
    written: impl IntoIterator<Item = impl Serialize>,
) -> Result<Vec<T>, SpecError> {
    let items = written.into_iter().enumerate().map(|(number, written)| {
        let read = serde_json::to_value(written).and_then(strict::read);
        read.map_err(|error| SpecError::Item {
            field,
            number,
            message: format!("is not complete: {error}"),
        })
    });
    items.collect()
}

/// The inverse of [`read`]. Each item was read from such a value, so no item is dropped.
pub(super) fn write<T: DeserializeOwned>(items: &[impl Serialize]) -> Vec<T> {
    let written = items.iter().map(serde_json::to_value);
    let written = written.flatten().map(serde_json::from_value);
    written.flatten().collect()
}

/// An enum of the CRDs or of the ledger, whose counterpart on the other side has the same variants.
pub(super) trait Convert {
    type Other;
    fn convert(self) -> Self::Other;
}

macro_rules! counterparts {
    ($($crd:ident = $ledger:ty: $($variant:ident),+;)+) => {$(
        counterparts!(@one hanse_crds::$crd, $ledger, $($variant),+);
        counterparts!(@one $ledger, hanse_crds::$crd, $($variant),+);
    )+};
    (@one $from:ty, $to:ty, $($variant:ident),+) => {
        impl Convert for $from {
            type Other = $to;
            fn convert(self) -> $to {
                match self { $(Self::$variant => <$to>::$variant),+ }
            }
        }
    };
}

counterparts! {
    Adopt = workload::Adopt: Never, IfUnchanged, Always;
    Conflicts = workload::Conflicts: Refuse, Force;
    Division = workload::Division: Evenly, ByCapacity, ByPreference;
    FailureDomain = FailureDomain: Cluster, Region, Provider, Owner;
    FencedBy = workload::FencedBy: Operator, Sidecar;
    LabelOperator = Operator: In, NotIn, Exists, DoesNotExist;
    OnDisconnect = workload::OnDisconnect: KeepRunning, Stop;
    OnImmutable = workload::OnImmutable: Fail, Recreate;
    PlacementMode = workload::Mode: Divided, Duplicated, Single;
    Rebalance = workload::Rebalance: Never, WhenUneven;
    SurgeWhen = workload::SurgeWhen: MemberSilent, Never;
    TaintEffect = Effect: NoSchedule, NoExecute;
    VolumePolicy = workload::VolumePolicy: Retain, Delete;
}

pub(super) fn expression(written: &LabelExpression) -> Expression {
    Expression {
        key: written.key.clone(),
        operator: written.operator.convert(),
        values: written.values.clone(),
    }
}

pub(super) fn written_expression(expression: &Expression) -> LabelExpression {
    LabelExpression {
        key: expression.key.clone(),
        operator: expression.operator.convert(),
        values: expression.values.clone(),
    }
}
