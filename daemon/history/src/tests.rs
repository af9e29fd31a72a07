//! Tests of the history as the master uses it.
