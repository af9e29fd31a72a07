//! Plans requested changes of notifiers. Called by the leader's HTTP handlers and by [`crate::requests::definition_change`].

use crate::model::cluster::notifier::Notifier;
use crate::model::ids::NotifierName;
use crate::model::time::{Millis, Timestamp};
use crate::requests::declaration::Declaration;
use crate::state::{ClusterState, Command, NotifierConflict};
use itertools::Itertools;

#[cfg(test)]
mod tests;

/// Why a change is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The notifier that is to be removed does not exist.
    #[error("notifier {0} does not exist")]
    Unknown(NotifierName),
    /// The change does not fit the apps, jobs or secrets.
    #[error(transparent)]
    Conflict(NotifierConflict),
}

impl Error {
    /// The path of the member in the definition; empty if it is about the whole notifier.
    pub fn member(&self) -> &'static str {
        match self {
            Self::Unknown(_) => "",
            Self::Conflict(conflict) => conflict.member(),
        }
    }
}

/// Plans the definition of one notifier, or with `None` its removal. It keeps its owner. There is no command if nothing changes.
///
/// # Errors
/// All reasons why it is not possible.
pub fn plan(
    state: &ClusterState,
    name: &NotifierName,
    to: Option<Notifier>,
    now: Timestamp,
) -> Result<Vec<Command>, Vec<Error>> {
    if to.is_none() && !state.notifiers.contains_key(name) {
        return Err(vec![Error::Unknown(name.clone())]);
    }
    let commands: Vec<Command> = command(state, name, to, None, now).into_iter().collect();
    let errors: Vec<Error> = state.notifier_conflicts(&commands).into_iter().map(Error::Conflict).collect();
    if errors.is_empty() { Ok(commands) } else { Err(errors) }
}

/// The commands that define the notifiers that change, and those that remove the owner's other notifiers. They are not checked.
pub(crate) fn plan_set(
    state: &ClusterState,
    notifiers: &[Notifier],
    declaration: Option<&Declaration>,
    now: Timestamp,
) -> Vec<Command> {
    let defined = notifiers.iter().map(|notifier| (&notifier.name, Some(notifier.clone())));
    let removed = declaration.into_iter().flat_map(|declaration| declaration.removed_notifiers(state)).map(|name| (name, None));
    defined.chain(removed).filter_map(|(name, to)| command(state, name, to, declaration, now)).collect_vec()
}

fn command(
    state: &ClusterState,
    name: &NotifierName,
    to: Option<Notifier>,
    declaration: Option<&Declaration>,
    now: Timestamp,
) -> Option<Command> {
    let before = state.notifiers.get(name);
    let based_on = before.map(|before| before.changed_at);
    let owner = declaration.map(|declaration| declaration.owner.clone());
    let to = to.map(|to| Notifier {
        owner: owner.clone().or_else(|| before?.owner.clone()),
        changed_at: based_on.unwrap_or_default(),
        ..to
    });
    if to.as_ref() == before {
        return None;
    }
    let to = to.map(|to| Box::new(Notifier { changed_at: now.max(to.changed_at + Millis(1)), ..to }));
    Some(Command::ChangeNotifier { name: name.clone(), based_on, to, owner, at: now })
}
