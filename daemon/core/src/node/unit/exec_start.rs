//! The command line of a unit.

use crate::model::tasks::sandbox::PropertyValue;

/// The value of `ExecStart=` that starts a program with exactly these arguments. The first is its path.
pub fn exec(argv: Vec<String>) -> PropertyValue {
    // systemd would expand $NAME in the arguments before the shell or the program sees them; `$$` is a literal dollar.
    // `ExecStartEx=` has a flag against that but must not be used: systemd 252 cannot read it back at the next
    // daemon-reload, after which the unit has no slice and is not stopped at shutdown.
    PropertyValue::Exec { path: argv[0].clone(), argv: argv.iter().map(|word| word.replace('$', "$$")).collect() }
}
