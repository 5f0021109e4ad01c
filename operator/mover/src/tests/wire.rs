//! The bytes that a gateway sees of a copy.

use std::{
    io::{Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    thread,
};

use super::Site;

/// Forwards one direction until it ends, and returns its bytes.
fn forward(mut from: &TcpStream, mut to: &TcpStream) -> Vec<u8> {
    let (mut seen, mut buffer) = (Vec::new(), [0; 4096]);
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        seen.extend_from_slice(&buffer[..count]);
        if to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    _ = to.shutdown(Shutdown::Write);
    seen
}

#[test]
fn a_gateway_sees_neither_the_key_of_the_repository_nor_a_call() {
    let (primary, replica) = (Site::new(), Site::new());
    primary.write("file", "first");
    let source = primary.serve();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let gateway = thread::spawn(move || {
        let (near, _) = listener.accept().unwrap();
        let far = TcpStream::connect(source).unwrap();
        thread::scope(|scope| {
            let requests = scope.spawn(|| forward(&near, &far));
            [forward(&far, &near), requests.join().unwrap()].concat()
        })
    });
    replica.follow(&address).copy_once().unwrap();
    assert_eq!(replica.read("file"), "first");

    let seen = gateway.join().unwrap();
    let seen = String::from_utf8_lossy(&seen);
    assert!(seen.contains("hanse-mover/1"));
    for field in [r#""key":"#, r#""dataset":"#, r#""snapshot":"#] {
        assert!(!seen.contains(field), "{field} is readable");
    }
}
