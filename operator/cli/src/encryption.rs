//! Files that only the owner of a key can read, in the format of age
//! (<https://age-encryption.org/v1>).

use std::{
    io::{self, Read as _, Write as _},
    path::Path,
};

use age::{DecryptError, Decryptor, Encryptor, IdentityFile, pq, x25519};

use crate::{failure::Failure, file};

/// How each such file begins.
const MAGIC: &[u8] = b"age-encryption.org/";

/// A public key: who has the private one can read the file.
#[derive(Debug, Clone)]
pub(crate) enum Recipient {
    /// The default kind of key of `age-keygen`. Quantum computers may break it one day.
    #[expect(deprecated, reason = "most owners have no other key")]
    Classic(x25519::Recipient),
    Hybrid(Box<pq::Recipient>),
}

/// Parses a public key as `age-keygen` prints it.
pub(crate) fn recipient(value: &str) -> Result<Recipient, String> {
    let classic = value.parse().map(Recipient::Classic);
    let hybrid = || value.parse().map(|key| Recipient::Hybrid(Box::new(key)));
    classic
        .or_else(|_| hybrid())
        .map_err(|_: &str| "must be a public key as age-keygen prints it, such as age1…".to_owned())
}

/// Encrypts `content` so that only `recipients` can read it.
pub(crate) fn encrypt(content: &[u8], recipients: &[Recipient]) -> Result<Vec<u8>, Failure> {
    let keys = recipients.iter().map(|recipient| match recipient {
        Recipient::Classic(key) => key as &dyn age::Recipient,
        Recipient::Hybrid(key) => key.as_ref(),
    });
    let encryptor = Encryptor::with_recipients(keys);
    let encryptor = encryptor.map_err(|source| Failure::Encrypt { source })?;
    let write = || -> io::Result<Vec<u8>> {
        let mut writer = encryptor.wrap_output(Vec::with_capacity(content.len()))?;
        writer.write_all(content)?;
        writer.finish()
    };
    write().map_err(|source| Failure::Encrypt {
        source: source.into(),
    })
}

/// The content of a file, `-` for standard input, decrypted with a key of the file `identity` if it
/// is encrypted.
pub(crate) fn open(path: &Path, identity: Option<&Path>) -> Result<Vec<u8>, Failure> {
    let content = file::bytes(path)?;
    if !content.starts_with(MAGIC) {
        return Ok(content);
    }
    let identity = identity.ok_or_else(|| {
        let why = "it is encrypted; name the file that has the key with --identity";
        file::unreadable(path, &why)
    })?;
    let keys = file::bytes(identity)?;
    let keys = IdentityFile::from_buffer(keys.as_slice());
    let keys = keys.map_err(|error| file::unreadable(identity, &error))?;
    decrypt(&content, keys).map_err(|error| match error {
        DecryptError::NoMatchingKeys => {
            let why = format!("no key in {} opens it", identity.display());
            file::unreadable(path, &why)
        }
        error => file::unreadable(path, &error),
    })
}

fn decrypt(content: &[u8], keys: IdentityFile<age::NoCallbacks>) -> Result<Vec<u8>, DecryptError> {
    let keys = keys.into_identities()?;
    let keys = keys.iter().map(|key| key.as_ref() as &dyn age::Identity);
    let mut decrypted = Vec::with_capacity(content.len());
    let mut reader = Decryptor::new(content)?.decrypt(keys)?;
    reader.read_to_end(&mut decrypted)?;
    Ok(decrypted)
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;
    use tempfile::NamedTempFile;

    use super::*;

    fn written(content: &[u8]) -> NamedTempFile {
        let mut file = NamedTempFile::new().unwrap();
        file.write_all(content).unwrap();
        file
    }

    fn identity(key: &x25519::Identity) -> NamedTempFile {
        written(key.to_string().expose_secret().as_bytes())
    }

    #[expect(deprecated, reason = "most owners have no other key")]
    fn classic() -> x25519::Identity {
        x25519::Identity::generate()
    }

    #[test]
    fn only_who_has_the_key_reads_it() {
        let (mine, others) = (classic(), classic());
        let hybrid = pq::Identity::generate();
        let encrypted = |key: String| {
            let recipient = recipient(&key).unwrap();
            written(&encrypt(b"all of it", &[recipient]).unwrap())
        };
        let file = encrypted(mine.to_public().to_string());
        let (mine, others) = (identity(&mine), identity(&others));
        let opened = open(file.path(), Some(mine.path())).unwrap();
        assert_eq!(opened, b"all of it");
        let refusals = [
            open(file.path(), None),
            open(file.path(), Some(others.path())),
            open(file.path(), Some(file.path())),
        ];
        let refusals = refusals.map(|it| it.unwrap_err().to_string());
        let (name, others) = (file.path().display(), others.path().display());
        let expected = [
            format!(
                "failed to read {name}: it is encrypted; name the file that has the key with --identity"
            ),
            format!("failed to read {name}: no key in {others} opens it"),
            format!("failed to read {name}: identity file contains non-identity data on line 1"),
        ];
        assert_eq!(refusals, expected);

        let file = encrypted(hybrid.to_public().to_string());
        let hybrid = written(hybrid.to_string().expose_secret().as_bytes());
        let opened = open(file.path(), Some(hybrid.path())).unwrap();
        assert_eq!(opened, b"all of it");
    }

    #[test]
    fn what_is_not_encrypted_needs_no_key() {
        assert_eq!(open(written(b"{}").path(), None).unwrap(), b"{}");
    }

    #[test]
    fn a_private_key_is_no_recipient() {
        let key = classic().to_string();
        let error = recipient(key.expose_secret()).unwrap_err();
        assert!(!error.contains("SECRET"), "{error}");
    }
}
