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
    // Releases and tests use clang-19, so it comes first. scripts/setup.ts chooses in the same way.
    let clang = if Command::new("clang-19").arg("--version").output().is_ok() { "clang-19" } else { "clang" };
    // Newer versions of clang have other defaults for -mcpu. -fno-ident leaves out clang's version.
    let status = Command::new(clang)
        .args(["--target=bpfel", "-mcpu=v1", "-std=gnu23", "-O2", "-g0", "-fno-ident", "-Wall", "-Wextra", "-Werror"])
        .args(["-isystem/usr/include/x86_64-linux-gnu", "-isystem/usr/include/aarch64-linux-gnu"])
        .args(["-c", &source, "-o"])
        .arg(&object)
        .status();
    match status {
        Ok(status) if status.success() => {}
        Ok(status) => panic!("{clang} can't compile native/{source} ({status}): it needs clang 18 or newer"),
        Err(error) => panic!("clang can't be run ({error}): install it, on Debian by `apt-get install clang-19`"),
    }
}
