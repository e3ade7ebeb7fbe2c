use std::env;
use std::path::PathBuf;
use std::process::Command;

fn main() {
    napi_build::setup();
    println!("cargo::rerun-if-changed=bpf");
    compile_kernel_programs("forward");
    compile_kernel_programs("observe");
}

/// Compiles a file of bpf/, which the addon contains. The result is the same on amd64 and arm64: both are little-endian, and the kernel's
/// headers define the same structures and numbers for them. So either's headers will do, also when compiling for the other.
fn compile_kernel_programs(name: &str) {
    let source = format!("bpf/{name}.c");
    let object = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR")).join(format!("{name}.o"));
    // Newer versions of clang have other defaults for -mcpu. -fno-ident leaves out clang's version.
    let status = Command::new("clang")
        .args(["--target=bpfel", "-mcpu=v1", "-O2", "-g0", "-fno-ident", "-Wall", "-Wextra", "-Werror"])
        // C23, by the name that Debian 12's clang knows.
        .arg("-std=gnu2x")
        .args(["-isystem/usr/include/x86_64-linux-gnu", "-isystem/usr/include/aarch64-linux-gnu"])
        .args(["-c", &source, "-o"])
        .arg(&object)
        .status();
    match status {
        Ok(status) if status.success() => {}
        Ok(status) => panic!("clang can't compile native/{source}: {status}"),
        Err(error) => panic!("clang can't be run ({error}): install it, on Debian by `apt-get install clang`"),
    }
}
