//! Tables of fields. A row states a member of a definition once: for the reader, for the [schema](crate::schema), and through that
//! for the OpenAPI document and the manual.

use crate::read::JsonField;
use crate::schema::parts::{Member, object};
use crate::validation::ValidationErrors;
use serde_json::Value;

/// A row: the name, the schema, the description, and how the value is read into a `T`.
pub(crate) type Field<T> = (&'static str, fn() -> Value, &'static str, Read<T>);

/// The function of a row is only called if the document has the member. So a missing member keeps its default, and a partial update
/// is a reading into the existing definition.
pub(crate) enum Read<T> {
    /// Every API has the member.
    Any(fn(&JsonField<'_>, &mut T, &mut ValidationErrors)),
    /// Only drover's own API has the member. In the others it stays unknown.
    Own(fn(&JsonField<'_>, &mut T, &mut ValidationErrors)),
    /// The member is required, or has a meaning only together with other members, as `cmd` and `args` have. The reader of the
    /// object asks for it by name, and a test of the schema checks that it does.
    Joint,
}

/// Reads the members that the object `at` has into `target`, in the order of the table.
pub(crate) fn read<T>(fields: &[Field<T>], at: &JsonField<'_>, target: &mut T, errors: &mut ValidationErrors) {
    for (name, _, _, how) in fields {
        let (member, read) = match how {
            Read::Any(read) => (at.get(name), read),
            Read::Own(read) => (at.get_own(name), read),
            Read::Joint => continue,
        };
        if let Some(member) = member {
            read(&member, target, errors);
        }
    }
}

/// The rows as members of a schema.
pub(crate) fn members<T>(fields: &[Field<T>]) -> impl Iterator<Item = Member> {
    fields.iter().map(|(name, schema, description, _)| (*name, schema(), *description))
}

/// The schema of an object that has only these fields.
pub(crate) fn schema<T>(fields: &[Field<T>]) -> Value {
    object(members(fields))
}
