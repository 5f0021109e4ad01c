//! Copies volumes from a primary cluster to its followers.
