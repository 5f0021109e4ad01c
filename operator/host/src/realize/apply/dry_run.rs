//! Runs the steps of a round, but sends each apply as a server-side dry run. Nothing is stored but
//! the applier's `RoleBinding`.
//!
//! A namespace or a CRD of an earlier wave does not exist yet, so an object that needs it is shown
//! as it is written.

use hanse_core::{
    isolation::RBAC_GROUP,
    trial::{Effect, Tried, hide_secrets},
    workload::Departure,
};
use hanse_operator_member::cluster::{CallError, applying};
use kube::api::PatchParams;
use serde_json::{Value, json};

use super::{Host, Round, admit::content};
use crate::realize::{
    build::{Built, BuiltObject},
    objects::{
        id::ObjectId,
        injected,
        marks::workload_of,
        owned::light,
        used::{retention, users_of},
    },
};

/// The most bytes of objects that an answer shows, as JSON. For a further object the answer says
/// only that it changes.
const MOST_SHOWN: usize = 128 * 1024;

impl Host<'_> {
    /// The effect of applying `built` on each object. The error says why the workload's namespace
    /// cannot be used.
    pub(crate) async fn dry_run(&self, built: Built<'_>) -> Result<Tried, String> {
        let client = self.stores.client;
        let Built {
            mut verified,
            objects,
            done,
            ..
        } = built;
        let usable = self.namespaces.check(client, &verified).await;
        usable.map_err(|error| format!("Namespace '{}': {error}", verified.consent().namespace))?;
        let inventory = verified.take_inventory();
        let mut removed = inventory.objects.clone();
        let mut round = Round::new(self, &verified, inventory);
        let mut tried = Tried::default();
        for mut built in objects {
            let effect = round.effect(&mut built).await;
            removed.remove(&built.id);
            if let Some(effect) = effect {
                tried.objects.insert(built.id.to_string(), effect);
            }
        }
        removed.retain(|id, _| !done.contains(id));
        for (id, entry) in removed {
            if let Some(effect) = round.removal(&id, &entry.version).await {
                tried.objects.insert(id.to_string(), effect);
            }
        }
        shorten(&mut tried);
        Ok(tried)
    }
}

impl Round<'_> {
    /// The effect on an object that the placement contains; `None` if the object stays as it is.
    async fn effect(&mut self, built: &mut BuiltObject) -> Option<Effect> {
        match self.try_one(built).await {
            Ok((before, after)) => changed(before, after),
            Err(error) => Some(Effect {
                refused: Some(error.to_string()),
                ..Effect::default()
            }),
        }
    }

    /// Returns the object before and after a dry run of its apply.
    async fn try_one(&mut self, built: &mut BuiltObject) -> Result<(Value, Value), CallError> {
        match self.screen(built).await {
            Err(CallError::NotFound { .. }) if self.defines(&built.id) => {
                return Ok((Value::Null, built.object.clone()));
            }
            screened => screened?,
        }
        self.confine(built).await?;
        self.admit_one(built).await;
        if built.shared {
            return Ok((Value::Null, Value::Null));
        }
        let found = self.stores.objects.get(&built.id, &built.version).await?;
        if !self.inventory.objects.contains_key(&built.id) {
            return Err(self.foreign(&built.id, found.as_ref()));
        }
        let before = serde_json::to_value(&found).unwrap_or_default();
        if found.is_some() {
            self.leave_count(built, &before);
        }
        injected::keep(&built.id, &mut built.object, &before);
        self.mark_as_found(built);
        self.check_protected(built).await?;
        self.keep_running_fences(built).await?;
        let without_storing = PatchParams {
            dry_run: true,
            ..applying()
        };
        let after = match self.apply_fields(built, &without_storing).await {
            Err(error) if error.lacks_namespace() => built.object.clone(),
            Err(CallError::NotFound { .. }) if self.brings_role_of(built) => built.object.clone(),
            Err(CallError::Immutable { .. }) if self.may_recreate(built) => {
                overlaid(&before, &built.object)
            }
            answer => answer?,
        };
        Ok((before, after))
    }

    /// Whether the object is a `RoleBinding` to a Role of the workload. The applier can bind only a
    /// Role that exists.
    fn brings_role_of(&self, built: &BuiltObject) -> bool {
        let mut manifests = self.verified.spec().manifests.iter();
        built.id.is(RBAC_GROUP, "RoleBinding")
            && manifests.any(|manifest| {
                manifest.kind == "Role" && built.object["roleRef"]["name"] == manifest.name
            })
    }

    /// Whether the workload includes the CRD of this object's kind.
    fn defines(&self, id: &ObjectId) -> bool {
        let mut manifests = self.verified.spec().manifests.iter();
        manifests.any(|manifest| manifest.defines() == Some(id.group_kind()))
    }

    /// The effect on an object that the placement does not contain any more; `None` if the object
    /// is gone, or would stay.
    async fn removal(&self, id: &ObjectId, version: &str) -> Option<Effect> {
        let ledger = self.stores.ledger;
        let (objects, key) = (self.stores.objects, self.key());
        let found = objects.get(id, version).await.ok()??;
        // An inventory also names objects that were never applied, and somebody else may have taken
        // the name since.
        if workload_of(&found.metadata).as_ref() != Some(key) {
            return None;
        }
        let is_used = matches!(users_of(objects, key, id, &found).await, Ok(Some(_)));
        if is_used
            || retention(&found, Departure::Pruned).is_some()
            || !ledger.heirs(key, &[id.clone()].into()).is_empty()
        {
            return None;
        }
        let before = serde_json::to_value(&found).unwrap_or_default();
        changed(before, Value::Null)
    }
}

/// The difference between two objects, as it is shown to the user; `None` if there is none.
fn changed(before: Value, after: Value) -> Option<Effect> {
    let shown = |object: Value| match object {
        Value::Null => Value::Null,
        object => content(light(object)),
    };
    let (mut before, mut after) = (shown(before), shown(after));
    if before == after {
        return None;
    }
    hide_secrets(&mut before, &mut after);
    Some(Effect {
        before,
        after,
        refused: None,
    })
}

/// `object` with the fields of `written`, as an estimate of the object after it is recreated.
fn overlaid(object: &Value, written: &Value) -> Value {
    match (object, written) {
        (Value::Object(fields), Value::Object(written)) => {
            let mut fields = fields.clone();
            for (name, value) in written {
                let own = fields.get(name).unwrap_or(&Value::Null);
                let value = overlaid(own, value);
                fields.insert(name.clone(), value);
            }
            Value::Object(fields)
        }
        (Value::Array(items), Value::Array(written)) if items.len() == written.len() => {
            let items = items.iter().zip(written);
            items
                .map(|(item, written)| overlaid(item, written))
                .collect()
        }
        (_, written) => written.clone(),
    }
}

/// Replaces each difference that no longer fits into [`MOST_SHOWN`] with a note that the object
/// changes.
fn shorten(tried: &mut Tried) {
    let mut left = MOST_SHOWN;
    for effect in tried.objects.values_mut() {
        let bytes = effect.before.to_string().len() + effect.after.to_string().len();
        match left.checked_sub(bytes) {
            Some(rest) => left = rest,
            None => {
                effect.before = Value::Null;
                effect.after = json!("changes, and is too large to be shown");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(data: &Value) -> Value {
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, "data": data})
    }

    #[test]
    fn of_a_secret_it_is_only_shown_which_values_differ() {
        let before = secret(&json!({"user": "YQ==", "password": "Yg==", "old": "Yw=="}));
        let after = secret(&json!({"user": "YQ==", "password": "ZA=="}));
        let effect = changed(before.clone(), after).unwrap();
        assert_eq!(
            (&effect.before["data"], &effect.after["data"]),
            (
                &json!({"user": "***", "password": "*** (before)", "old": "***"}),
                &json!({"user": "***", "password": "*** (after)"})
            )
        );
        assert_eq!(changed(before.clone(), before), None);
    }

    #[test]
    fn what_is_made_again_keeps_what_its_author_does_not_write() {
        let object =
            json!({"spec": {"tries": 6, "containers": [{"image": "a:1", "policy": "Always"}]}});
        let written = json!({"spec": {"containers": [{"image": "a:2"}]}});
        assert_eq!(
            overlaid(&object, &written),
            json!({"spec": {"tries": 6, "containers": [{"image": "a:2", "policy": "Always"}]}})
        );
        let two = json!({"spec": {"containers": [{"image": "a:2"}, {"image": "b"}]}});
        assert_eq!(
            overlaid(&object, &two)["spec"]["containers"],
            two["spec"]["containers"]
        );
    }

    #[test]
    fn a_large_difference_is_said_and_not_shown() {
        let config = |text: String| json!({"kind": "Ship", "spec": text});
        let mut tried = Tried::default();
        for (name, length) in [("a", 10), ("b", MOST_SHOWN), ("c", 10)] {
            let effect = changed(Value::Null, config("x".repeat(length)));
            tried.objects.insert(name.to_owned(), effect.unwrap());
        }
        shorten(&mut tried);
        let shown = tried
            .objects
            .values()
            .map(|effect| effect.after.is_object());
        assert_eq!(shown.collect::<Vec<_>>(), [true, false, true]);
    }
}
