//! The identity of a member as its operators pass it on to one another.

use std::path::Path;

use super::{KEY_FILE, Membership, error::IdentityError, file, membership, parse_key};

/// The texts of the files that hold a member's identity, apart from its lease: that belongs to one
/// machine.
#[derive(Clone, PartialEq, Eq)]
pub struct IdentityCopy {
    /// The private key, as in its file.
    pub key: String,
    /// The federation that the member belongs to, as in its file; `None` before it belongs to one.
    pub membership: Option<String>,
}

impl IdentityCopy {
    /// The key in `directory`, without a membership; `None` if there is no key.
    pub fn of_key(directory: &Path) -> Result<Option<Self>, IdentityError> {
        let key = file::read_private(&directory.join(KEY_FILE))?;
        let membership = None;
        Ok(key.map(|key| Self { key, membership }))
    }

    /// The same key with this membership.
    pub fn with(self, membership: &Membership) -> Result<Self, IdentityError> {
        let membership = Some(membership.to_text()?);
        Ok(Self { membership, ..self })
    }

    /// Takes it over into `directory`. An error if that holds another key: it belongs to another
    /// member.
    pub fn write(&self, directory: &Path) -> Result<(), IdentityError> {
        let path = directory.join(KEY_FILE);
        let same = |own: &String| own.trim_end() == self.key.trim_end();
        match file::read_private(&path)? {
            Some(own) if same(&own) => {}
            Some(_) => return Err(IdentityError::AnotherKey { path }),
            None => {
                parse_key(&self.key).ok_or_else(|| IdentityError::MalformedKey {
                    path: KEY_FILE.into(),
                })?;
                file::write(&path, self.key.as_bytes())?;
            }
        }
        match &self.membership {
            Some(text) => {
                let mut copy = membership::parse(text, Path::new(membership::FILE))?;
                let own = Membership::read(directory)?;
                // That is about this volume.
                copy.begun = own.as_ref().and_then(|own| own.begun);
                match own {
                    Some(own) if own.is_ahead_of(&copy) => Ok(()),
                    Some(_) | None => copy.write(directory),
                }
            }
            None => Ok(()),
        }
    }
}
