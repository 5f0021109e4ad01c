//! The encryption of one direction of a connection. A record is its length as a big-endian `u32`,
//! and ChaCha20-Poly1305 of its bytes. The nonce is the record's number, so a record that was
//! changed, repeated or left out ends the connection.

use std::io::{self, Cursor, Read, Write};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};

/// The maximum plaintext size of one record. Each direction buffers one record.
const MAX_RECORD_BYTES: usize = 64 << 10;

/// The key of one direction of one connection, with the number of its next record.
pub(crate) struct Cipher {
    key: LessSafeKey,
    records: u64,
}

impl Cipher {
    /// `key` must have 32 bytes, and must not be used for another direction or connection.
    pub(crate) fn new(key: &[u8]) -> io::Result<Self> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, key)
            .map_err(|_| io::Error::other("the connection's key has a wrong length"))?;
        Ok(Self {
            key: LessSafeKey::new(key),
            records: 0,
        })
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[..size_of::<u64>()].copy_from_slice(&self.records.to_be_bytes());
        self.records += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

/// A writer that encrypts the bytes of each `write` call as one record.
pub(crate) struct Encrypting<W> {
    writer: W,
    cipher: Cipher,
}

impl<W> Encrypting<W> {
    pub(crate) fn new(writer: W, cipher: Cipher) -> Self {
        Self { writer, cipher }
    }
}

impl<W: Write> Write for Encrypting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let plain = &bytes[..bytes.len().min(MAX_RECORD_BYTES)];
        if plain.is_empty() {
            return Ok(0);
        }
        let length = u32::try_from(plain.len()).map_err(io::Error::other)?;
        let mut record = Vec::with_capacity(size_of::<u32>() + plain.len() + MAX_TAG_LEN);
        record.extend_from_slice(&length.to_be_bytes());
        record.extend_from_slice(plain);
        let nonce = self.cipher.next_nonce();
        let tag = self
            .cipher
            .key
            .seal_in_place_separate_tag(nonce, Aad::empty(), &mut record[size_of::<u32>()..])
            .map_err(|_| io::Error::other("cannot encrypt a record"))?;
        record.extend_from_slice(tag.as_ref());
        self.writer.write_all(&record)?;
        Ok(plain.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// A reader that decrypts records, and returns only authenticated bytes.
pub(crate) struct Decrypting<R> {
    reader: R,
    cipher: Cipher,
    plain: Cursor<Vec<u8>>,
}

impl<R: Read> Decrypting<R> {
    pub(crate) fn new(reader: R, cipher: Cipher) -> Self {
        Self {
            reader,
            cipher,
            plain: Cursor::default(),
        }
    }

    fn next_record(&mut self) -> io::Result<Vec<u8>> {
        let changed = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "a record was changed on its way",
            )
        };
        let mut length = [0; size_of::<u32>()];
        self.reader.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_be_bytes(length)).map_err(io::Error::other)?;
        if !(1..=MAX_RECORD_BYTES).contains(&length) {
            return Err(changed());
        }
        let mut record = vec![0; length + CHACHA20_POLY1305.tag_len()];
        self.reader.read_exact(&mut record)?;
        let nonce = self.cipher.next_nonce();
        self.cipher
            .key
            .open_in_place(nonce, Aad::empty(), &mut record)
            .map_err(|_| changed())?;
        record.truncate(length);
        Ok(record)
    }
}

impl<R: Read> Read for Decrypting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.plain.read(buffer)?;
        if count > 0 || buffer.is_empty() {
            return Ok(count);
        }
        self.plain = Cursor::new(self.next_record()?);
        self.plain.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cipher() -> Cipher {
        Cipher::new(&[7; 32]).unwrap()
    }

    fn encrypted(plain: &[u8]) -> Vec<u8> {
        let mut wire = Vec::new();
        Encrypting::new(&mut wire, cipher())
            .write_all(plain)
            .unwrap();
        wire
    }

    fn decrypted(wire: &[u8], length: usize) -> Result<Vec<u8>, io::ErrorKind> {
        let mut plain = vec![0; length];
        let outcome = Decrypting::new(wire, cipher()).read_exact(&mut plain);
        outcome.map(|()| plain).map_err(|error| error.kind())
    }

    #[test]
    fn bytes_arrive_across_records() {
        let plain = b"hanse".repeat(MAX_RECORD_BYTES);
        assert_eq!(decrypted(&encrypted(&plain), plain.len()), Ok(plain));
    }

    #[test]
    fn a_changed_repeated_or_oversized_record_is_an_error() {
        let wire = encrypted(b"hanse");
        let (mut changed, mut oversized) = (wire.clone(), wire.clone());
        changed[size_of::<u32>()] ^= 1;
        oversized[0] = 1;
        for broken in [changed, wire.repeat(2), oversized] {
            assert_eq!(decrypted(&broken, 10), Err(io::ErrorKind::InvalidData));
        }
    }
}
