//! Mutual authentication by an HMAC challenge-response over the shared secret.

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

use crate::{net::Until, problem::Cause};

/// The protocol and its version.
const GREETING: &[u8; 14] = b"hanse-mover/1\n";
/// The whole handshake: two round trips, with room for lost packets.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The size of a Kubernetes Secret.
const MAX_SECRET_BYTES: u64 = 1 << 20;
/// The size of a nonce and of a proof: the output of SHA-256.
const TOKEN_BYTES: usize = 32;
/// The labels that keep a proof of one side from counting for the other side.
const FOLLOWER: &[u8] = b"follower";
const PRIMARY: &[u8] = b"primary";

type Token = [u8; TOKEN_BYTES];

pub(crate) fn read_secret(path: &Path) -> Result<hmac::Key> {
    let mut secret = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_SECRET_BYTES).read_to_end(&mut secret))
        .with_context(|| path.display().to_string())
        .context(Cause::NoSecret)?;
    ensure!(!secret.trim_ascii().is_empty(), Cause::NoSecret);
    Ok(hmac::Key::new(hmac::HMAC_SHA256, secret.trim_ascii()))
}

pub(crate) fn as_follower(mut stream: &TcpStream, secret: &hmac::Key) -> Result<()> {
    let own: Token = random()?;
    let mut exchange = || -> io::Result<(Token, Token)> {
        let mut reader = begin(stream)?;
        stream.write_all(&[GREETING.as_slice(), &own].concat())?;
        let challenge = read(&mut reader)?;
        stream.write_all(hmac::sign(secret, &transcript(FOLLOWER, &own, &challenge)).as_ref())?;
        Ok((challenge, read(&mut reader)?))
    };
    let (challenge, proof) = exchange().context(Cause::Unreachable)?;
    hmac::verify(secret, &transcript(PRIMARY, &own, &challenge), &proof)
        .map_err(|_| anyhow!(Cause::WrongSecret))
}

pub(crate) fn as_primary(mut stream: &TcpStream, secret: &hmac::Key) -> Result<()> {
    let mut reader = begin(stream)?;
    ensure!(
        &read(&mut reader)? == GREETING,
        "the peer speaks another protocol"
    );
    let (challenge, own): (Token, Token) = (read(&mut reader)?, random()?);
    stream.write_all(&own)?;
    let proof: Token = read(&mut reader)?;
    if hmac::verify(secret, &transcript(FOLLOWER, &challenge, &own), &proof).is_err() {
        // A blank proof tells the follower the cause and gives a stranger nothing to guess the secret from.
        stream.write_all(&Token::default())?;
        return Err(anyhow!("the follower has another secret"));
    }
    Ok(stream.write_all(hmac::sign(secret, &transcript(PRIMARY, &challenge, &own)).as_ref())?)
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| anyhow!("the system gives no random numbers"))?;
    Ok(bytes)
}

fn begin(stream: &TcpStream) -> io::Result<Until<'_>> {
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(Until(stream, Instant::now() + TIMEOUT))
}

fn read<const N: usize>(reader: &mut Until<'_>) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn transcript(side: &[u8], follower_nonce: &Token, primary_nonce: &Token) -> Vec<u8> {
    [GREETING.as_slice(), side, follower_nonce, primary_nonce].concat()
}
