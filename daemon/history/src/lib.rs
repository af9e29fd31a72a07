//! What a master remembers outside the replicated state.
