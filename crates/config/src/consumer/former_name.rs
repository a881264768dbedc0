//! `former_name`: the name under which a renamed consumer's rows are stored.
//!
//! It replaces `name` before the rest of the config is validated, so no other code can store a row under the new name.

use std::collections::BTreeMap;

use crate::checker::Checker;
use crate::raw::Raw;

/// Gives each renamed consumer its former name, also in `[reconcile]`. Returns the former name for each new one.
pub fn apply(checker: &mut Checker<'_>, raw: &mut Raw) -> BTreeMap<String, String> {
    let mut uses = BTreeMap::<String, usize>::new();
    for name in raw.consumer.iter().flat_map(|consumer| [&consumer.name, &consumer.former_name]).flatten() {
        *uses.entry(name.clone()).or_default() += 1;
    }
    let mut former_names = BTreeMap::new();
    for (index, consumer) in raw.consumer.iter_mut().enumerate() {
        let (Some(name), Some(former)) = (&mut consumer.name, &consumer.former_name) else { continue };
        let key = format!("consumer[{index}].former_name");
        if let Some(taken) = [former, &*name].into_iter().find(|name| uses[*name] > 1) {
            checker
                .reject(&key, format!("{taken:?} is used twice: each name and former name must be unique"));
            continue;
        }
        checker.name(&format!("consumer[{index}].name"), name);
        checker.name(&key, former);
        if let Some(since) = raw.reconcile.since.remove(name) {
            raw.reconcile.since.insert(former.clone(), since);
        }
        for listed in raw.reconcile.fed_by_others.iter_mut().filter(|listed| **listed == *name) {
            listed.clone_from(former);
        }
        former_names.insert(std::mem::replace(name, former.clone()), former.clone());
    }
    former_names
}
