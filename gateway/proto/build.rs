//! Generates the Rust code from the committed descriptors, so that a build needs no `protoc`.

fn main() -> std::io::Result<()> {
    println!("cargo::rerun-if-changed=descriptors.binpb");
    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".")
        .file_descriptor_set_path("descriptors.binpb")
        .skip_protoc_run()
        .compile_protos::<&str>(&[], &[])
}
