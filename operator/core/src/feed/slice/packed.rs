//! JSON text that is partly compressed.
//!
//! ```text
//! {"whole":{"slice":{…,"members":{ gzip , gzip , gzip },"heard":{ gzip },…}}}
//! ```
//!
//! The part that all members receive is compressed once, and each member's own part surrounds it.
//! JSON never contains the first byte of a gzip member, so a reader finds each compressed part. No
//! secret is compressed together with another party's text.

use std::io::{self, Read as _, Write as _};

use flate2::{Compression, bufread::GzDecoder, write::GzEncoder};

/// The first byte of a gzip member (RFC 1952). JSON allows it nowhere.
const GZIP: u8 = 0x1f;

/// Shorter texts stay uncompressed: a gzip member has 18 bytes of overhead.
const LEAST: usize = 256;

/// A text in JSON, shorter if it can be.
pub(super) fn pack(text: Vec<u8>) -> Vec<u8> {
    if text.len() < LEAST {
        return text;
    }
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    // A vector takes everything.
    let written = packed.write_all(&text).and_then(|()| packed.finish());
    written.unwrap_or(text)
}

/// The text of which `packed` consists. It may have at most `most` bytes.
///
/// # Errors
///
/// If it is longer, or something in it is no gzip member.
pub(super) fn unpack(mut packed: &[u8], most: usize) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    loop {
        let plain = packed.iter().position(|byte| *byte == GZIP);
        let (plain, rest) = packed.split_at(plain.unwrap_or(packed.len()));
        text.extend_from_slice(plain);
        if text.len() > most {
            return Err(io::Error::other(format!("it has more than {most} bytes")));
        }
        if rest.is_empty() {
            return Ok(text);
        }
        let mut member = GzDecoder::new(rest);
        // One byte too many says that there are more.
        let room = u64::try_from(most - text.len() + 1).unwrap_or(u64::MAX);
        member.by_ref().take(room).read_to_end(&mut text)?;
        packed = member.into_inner();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn what_is_packed_in_any_pieces_is_read_back(texts in prop::collection::vec(".{0,600}", 0..6)) {
            let texts = texts.iter().map(|text| serde_json::to_vec(text).unwrap());
            let texts: Vec<_> = texts.collect();
            let packed: Vec<_> = texts.iter().cloned().map(pack).collect();
            let (text, packed) = (texts.concat(), packed.concat());
            prop_assert_eq!(&unpack(&packed, text.len()).unwrap(), &text);
            if let Some(less) = text.len().checked_sub(1) {
                let error = unpack(&packed, less).unwrap_err().to_string();
                prop_assert_eq!(error, format!("it has more than {less} bytes"));
            }
        }

        #[test]
        fn no_bytes_stop_the_reader(bytes in prop::collection::vec(any::<u8>(), 0..300), at in 0_usize..300) {
            let _ = unpack(&bytes, 1_000);
            let mut packed = pack(vec![b'x'; 1_000]);
            packed.splice(at.min(packed.len()).., bytes);
            let _ = unpack(&packed, 1_000);
        }
    }

    #[test]
    fn many_similar_rows_take_a_small_part_of_their_length() {
        let text =
            br#""member-1":{"owner":"acme","attributes":{"provider":"a-cloud"}},"#.repeat(100);
        assert!(pack(text.clone()).len() * 10 < text.len());
    }
}
