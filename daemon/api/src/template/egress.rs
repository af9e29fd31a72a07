//! `egress` of apps and jobs.

use crate::read::JsonField;
use crate::validation::ValidationErrors;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::network::{EGRESS_MAX, Egress};
use drover_core::model::tasks::template::Template;

/// Reads the list. Unlike other lists, an empty one is not the same as none.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Egress {
    if !at.cluster_has(Feature::Egress) {
        at.error(errors, format!("needs cluster version {}: drover cluster raise-version", Feature::Egress.version()));
    }
    let mut egress = Egress::default();
    for item in at.list_up_to(EGRESS_MAX, errors).unwrap_or_default() {
        if let Some(Err(why)) = item.text(errors).map(|entry| egress.allow(entry)) {
            item.error(errors, why);
        }
    }
    egress
}

/// Rejects all that the `egress` of the complete app or job at `path` could not limit.
pub(crate) fn check(template: Template<'_>, path: &str, errors: &mut ValidationErrors) {
    if template.options.egress.is_none() {
        return;
    }
    let path = format!("{path}/egress");
    if let Some(app) = template.options.app_of_service() {
        errors.push(&path, format!("must be left out: the service runs in {app}, and has the egress of that app"));
    } else if template.opens_no_connections() {
        errors.push(&path, "must be left out: with network = \"none\", a task reaches nothing");
    }
    for way_out in template.ways_out(&template.privileges()) {
        errors.push(&path, format!("cannot be enforced: {way_out}"));
    }
}
