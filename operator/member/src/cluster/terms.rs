//! The terms under which this cluster hosts, read from its own API server.

use std::sync::Arc;

use hanse_core::{
    command::Attributes,
    grant::{Grant, Hosting},
};
use tokio::sync::watch;

/// Whether the ledger has this cluster's grants.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Publication {
    /// The ledger does not have the newest grants yet.
    #[default]
    Pending,
    /// The ledger has exactly these grants.
    Published(Arc<Vec<Grant>>),
    /// The ledger rejected these grants, for this reason.
    Rejected(Arc<Vec<Grant>>, String),
}

impl Publication {
    /// The grants that the ledger has answered.
    #[doc(hidden)]
    pub fn grants(&self) -> Option<&Arc<Vec<Grant>>> {
        match self {
            Self::Pending => None,
            Self::Published(grants) | Self::Rejected(grants, _) => Some(grants),
        }
    }
}

/// The terms under which this cluster hosts. `None` until its API server has been read.
#[derive(Debug, Clone)]
pub struct Terms {
    /// The grants under which other owners may run workloads here.
    pub grants: watch::Receiver<Option<Arc<Vec<Grant>>>>,
    /// The same grants with the rules that are not published.
    pub hosting: watch::Receiver<Option<Arc<Hosting>>>,
    /// The attributes of this cluster, in particular its jurisdiction.
    pub attributes: watch::Receiver<Option<Arc<Attributes>>>,
    /// Whether the ledger has the grants.
    pub publication: watch::Receiver<Publication>,
}

/// The sending side of [`Terms`].
#[derive(Debug)]
pub struct TermsSender {
    grants: watch::Sender<Option<Arc<Vec<Grant>>>>,
    hosting: watch::Sender<Option<Arc<Hosting>>>,
    attributes: watch::Sender<Option<Arc<Attributes>>>,
    publication: watch::Sender<Publication>,
}

impl TermsSender {
    #[doc(hidden)]
    pub fn grants(&self) -> &watch::Sender<Option<Arc<Vec<Grant>>>> {
        &self.grants
    }

    #[doc(hidden)]
    pub fn hosting(&self) -> &watch::Sender<Option<Arc<Hosting>>> {
        &self.hosting
    }

    #[doc(hidden)]
    pub fn attributes(&self) -> &watch::Sender<Option<Arc<Attributes>>> {
        &self.attributes
    }

    #[doc(hidden)]
    pub fn publication(&self) -> &watch::Sender<Publication> {
        &self.publication
    }
}

/// Both sides of the terms.
#[must_use]
pub fn terms() -> (TermsSender, Terms) {
    let (grants, grants_out) = watch::channel(None);
    let (hosting, hosting_out) = watch::channel(None);
    let (attributes, attributes_out) = watch::channel(None);
    let (publication, publication_out) = watch::channel(Publication::default());
    let sender = TermsSender {
        grants,
        hosting,
        attributes,
        publication,
    };
    let terms = Terms {
        grants: grants_out,
        hosting: hosting_out,
        attributes: attributes_out,
        publication: publication_out,
    };
    (sender, terms)
}
