//! Mutual authentication by an HMAC challenge-response over the shared secret, and the keys of the
//! connection.

use std::{
    fs::File,
    io::{self, Read, Write},
    net::TcpStream,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use ring::{
    hmac,
    rand::{SecureRandom, SystemRandom},
};

use crate::{
    base::problem::Cause,
    wire::{cipher::Cipher, net::DeadlineReader},
};

/// The protocol and its version.
const GREETING: &[u8; 14] = b"hanse-mover/1\n";
/// The timeout for the whole handshake: two round trips, with room for lost packets.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a Kubernetes Secret.
const MAX_SECRET_BYTES: u64 = 1 << 20;
/// The size of a nonce and of a proof: the output of SHA-256.
const TOKEN_BYTES: usize = 32;
/// The labels that keep a proof of one side from counting for the other side.
const FOLLOWER: &[u8] = b"follower";
const PRIMARY: &[u8] = b"primary";
/// The labels of the keys. Unlike the proofs, the keys are never sent.
const TO_PRIMARY: &[u8] = b"key to the primary";
const TO_FOLLOWER: &[u8] = b"key to the follower";
/// The nonce prefix by which a mover announces that it encrypts. An earlier release treats the
/// prefix as random bytes. Both proofs cover both nonces, so a man in the middle cannot remove the
/// prefix.
const ENCRYPTS: &[u8] = b"encrypts";

/// The nonce suffix by which a follower announces that it only probes whether the primary answers.
const PROBES: &[u8] = b"probing!";

type Token = [u8; TOKEN_BYTES];

/// The ciphers of one side of a connection.
pub(crate) struct Session {
    pub sending: Cipher,
    pub receiving: Cipher,
    /// Whether the follower only probes the primary, and requests no copy.
    pub is_probe: bool,
}

pub(crate) fn read_secret(path: &Path) -> Result<hmac::Key> {
    let mut secret = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_SECRET_BYTES).read_to_end(&mut secret))
        .with_context(|| path.display().to_string())
        .context(Cause::NoSecret)?;
    ensure!(!secret.trim_ascii().is_empty(), Cause::NoSecret);
    Ok(hmac::Key::new(hmac::HMAC_SHA256, secret.trim_ascii()))
}

/// Runs the follower's side of the handshake. Returns `None` if the primary's release does not
/// encrypt.
pub(crate) fn as_follower(stream: &TcpStream, secret: &hmac::Key) -> Result<Option<Session>> {
    follow(stream, secret, nonce()?)
}

/// Runs the primary's side of the handshake. Returns `None` if the follower's release does not
/// encrypt.
pub(crate) fn as_primary(stream: &TcpStream, secret: &hmac::Key) -> Result<Option<Session>> {
    lead(stream, secret, nonce()?)
}

/// Succeeds if a primary with the secret answers.
pub(crate) fn probe(stream: &TcpStream, secret: &hmac::Key) -> Result<()> {
    let mut own = nonce()?;
    own[TOKEN_BYTES - PROBES.len()..].copy_from_slice(PROBES);
    follow(stream, secret, own).map(drop)
}

fn follow(mut stream: &TcpStream, secret: &hmac::Key, own: Token) -> Result<Option<Session>> {
    let mut exchange = || -> io::Result<(Token, Token)> {
        let mut reader = begin(stream)?;
        stream.write_all(&[GREETING.as_slice(), &own].concat())?;
        let challenge = read(&mut reader)?;
        stream.write_all(hmac::sign(secret, &transcript(FOLLOWER, &own, &challenge)).as_ref())?;
        Ok((challenge, read(&mut reader)?))
    };
    let (challenge, proof) = exchange().context(Cause::Unreachable)?;
    hmac::verify(secret, &transcript(PRIMARY, &own, &challenge), &proof)
        .map_err(|_| anyhow!(Cause::WrongSecret))?;
    session(secret, [TO_PRIMARY, TO_FOLLOWER], &own, &challenge)
}

fn lead(mut stream: &TcpStream, secret: &hmac::Key, own: Token) -> Result<Option<Session>> {
    let mut reader = begin(stream)?;
    ensure!(
        &read(&mut reader)? == GREETING,
        "the peer speaks another protocol"
    );
    let challenge: Token = read(&mut reader)?;
    stream.write_all(&own)?;
    let proof: Token = read(&mut reader)?;
    if hmac::verify(secret, &transcript(FOLLOWER, &challenge, &own), &proof).is_err() {
        // An all-zero proof tells the follower that the secrets differ, and gives an attacker no
        // data from which to guess the secret.
        stream.write_all(&Token::default())?;
        return Err(anyhow!("the follower has another secret"));
    }
    stream.write_all(hmac::sign(secret, &transcript(PRIMARY, &challenge, &own)).as_ref())?;
    session(secret, [TO_FOLLOWER, TO_PRIMARY], &challenge, &own)
}

fn nonce() -> Result<Token> {
    let mut nonce: Token = random()?;
    nonce[..ENCRYPTS.len()].copy_from_slice(ENCRYPTS);
    Ok(nonce)
}

fn session(
    secret: &hmac::Key,
    [sending, receiving]: [&[u8]; 2],
    follower_nonce: &Token,
    primary_nonce: &Token,
) -> Result<Option<Session>> {
    if !follower_nonce.starts_with(ENCRYPTS) || !primary_nonce.starts_with(ENCRYPTS) {
        tracing::warn!(
            "this copy is not encrypted inside the clusters: upgrade the member of the other mover"
        );
        return Ok(None);
    }
    let cipher = |label: &[u8]| {
        let key = hmac::sign(secret, &transcript(label, follower_nonce, primary_nonce));
        Cipher::new(key.as_ref())
    };
    Ok(Some(Session {
        sending: cipher(sending)?,
        receiving: cipher(receiving)?,
        is_probe: follower_nonce.ends_with(PROBES),
    }))
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| anyhow!("the system gives no random numbers"))?;
    Ok(bytes)
}

fn begin(stream: &TcpStream) -> io::Result<DeadlineReader<'_>> {
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(DeadlineReader(stream, Instant::now() + TIMEOUT))
}

fn read<const N: usize>(reader: &mut DeadlineReader<'_>) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn transcript(side: &[u8], follower_nonce: &Token, primary_nonce: &Token) -> Vec<u8> {
    [GREETING.as_slice(), side, follower_nonce, primary_nonce].concat()
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, thread};

    use super::*;

    /// Whether the follower and the primary encrypt after a handshake with these nonces.
    fn encrypt(follower_nonce: Token, primary_nonce: Token) -> [bool; 2] {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, b"shared");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let dialed = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().unwrap();
        thread::scope(|scope| {
            let primary =
                scope.spawn(|| lead(&accepted, &secret, primary_nonce).unwrap().is_some());
            let follower = follow(&dialed, &secret, follower_nonce).unwrap();
            [follower.is_some(), primary.join().unwrap()]
        })
    }

    #[test]
    fn movers_encrypt_unless_either_is_of_an_earlier_release() {
        let (current, earlier): (Token, Token) = (nonce().unwrap(), random().unwrap());
        assert_eq!(encrypt(current, nonce().unwrap()), [true; 2]);
        assert_eq!(encrypt(current, earlier), [false; 2]);
        assert_eq!(encrypt(earlier, current), [false; 2]);
    }
}
