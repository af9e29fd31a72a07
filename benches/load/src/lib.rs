//! The simulated agents of `./bench`. The tests of `droverd` use them too, where a master needs an agent but no task has to run.

mod simulated;

pub use simulated::{SimulationTotals, simulate};
