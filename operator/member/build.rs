//! Compiles the wire protocol. protox is a compiler in Rust, so that a build needs no `protoc`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let compiled = |file| protox::compile([file], ["proto"]);
    tonic_prost_build::configure()
        .codec_path("crate::peer::codec::SmallBuffers")
        // One update is sent to many members, and none of them has a copy of its own.
        .bytes(".hanse.federation.v1.Down.slice")
        .bytes(".hanse.federation.v1.Down.slice_part")
        .compile_fds(compiled("proto/federation.proto")?)?;
    tonic_prost_build::configure()
        .enum_attribute(
            ".hanse.raft.v1.SnapshotPart.part",
            "#[allow(clippy::large_enum_variant)]",
        )
        .compile_fds(compiled("proto/raft.proto")?)?;
    Ok(())
}
