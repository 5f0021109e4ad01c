//! The membership of a running operator, stored in its file and published to the tasks that watch
//! it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::{error::IdentityError, membership::Membership};
use crate::environment::blocking;

/// The membership in a data directory. Clones share it.
#[derive(Debug, Clone)]
pub struct KeptMembership {
    directory: PathBuf,
    known: Arc<watch::Sender<Membership>>,
    /// The lock that is held while the file is written. A reader does not wait for the disk.
    writing: Arc<Mutex<()>>,
}

impl KeptMembership {
    /// `membership`, which is stored in `directory`.
    #[must_use]
    pub fn new(directory: &Path, membership: Membership) -> Self {
        Self {
            directory: directory.to_owned(),
            known: Arc::new(watch::Sender::new(membership)),
            writing: Arc::default(),
        }
    }

    /// As it is now.
    #[must_use]
    pub fn now(&self) -> Membership {
        self.known.borrow().clone()
    }

    /// Calls `look` with the present membership.
    pub fn look<T>(&self, look: impl FnOnce(&Membership) -> T) -> T {
        look(&self.known.borrow())
    }

    /// As it is, and will be.
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<Membership> {
        self.known.subscribe()
    }

    /// Changes it, first in its file. If that cannot be written, nothing has changed.
    pub fn change(&self, change: impl FnOnce(&mut Membership)) -> Result<(), IdentityError> {
        blocking(|| {
            let _writing = self.writing.lock();
            let before = self.now();
            let mut next = before.clone();
            change(&mut next);
            if next != before {
                next.write(&self.directory)?;
                self.known.send_replace(next);
            }
            Ok(())
        })
    }
}
