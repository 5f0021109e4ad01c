//! The gRPC codec of the messages, with small buffers.

use std::marker::PhantomData;

use prost::Message;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// The buffer size of an idle stream, in each direction. The library's defaults take 16 KiB, and
/// let the send buffer grow to 48 KiB for good. That adds up, because a leader has a stream for
/// each member.
const BUFFER_BYTES: usize = 1024;

/// So much is encoded before it is sent; see [`SLICE_PART_BYTES`](super::SLICE_PART_BYTES).
const SENT_AT_ONCE: usize = 4 * 1024;

/// The codec of the streams between members and voters.
#[derive(Debug, Clone)]
pub struct SmallBuffers<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for SmallBuffers<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + 'static, U: Message + Default + 'static> Codec for SmallBuffers<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_BYTES, SENT_AT_ONCE))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstCodec::<T, U>::raw_decoder(BufferSettings::new(BUFFER_BYTES, SENT_AT_ONCE))
    }
}
