# shellcheck shell=bash
#
# Sets up cargo for another platform. scripts/platforms and scripts/dist source this file, in the root
# of the repository.
#
# The standard library for the platform comes from the first of these that works:
# 1. The Rust in PATH has it, or `rustup target add` installs it.
# 2. micromamba installs a Rust from conda-forge in target/cross/rust. That has the libraries for
#    aarch64 and macOS, and the source from which cargo builds the libraries for Windows and musl.

cross=$PWD/target/cross
# The last version for which conda-forge has all the packages below.
conda_rust=1.94.0

# set_up windows|musl|aarch64|macos
# Installs what is missing, and exports the variables with which cargo builds for the platform and runs
# its programs. Sets $target to the name of cargo's target, and $home to the directory of its builds.
set_up() {
    [ "$1" = macos ] || scripts/install-needs "--$1"
    case $1 in
        windows) target=x86_64-pc-windows-gnu ;;
        musl) target=x86_64-unknown-linux-musl ;;
        aarch64) target=aarch64-unknown-linux-gnu ;;
        macos) target=aarch64-apple-darwin ;;
    esac
    # Each platform has its own directory, so that no build waits for that of another platform.
    home=$cross/$target
    mkdir -p "$home"
    export CARGO_TARGET_DIR=$home CARGO_BUILD_TARGET=$target
    # These would take the place of the flags for the target.
    unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS
    has_std || rustup target add "$target" 2>/dev/null || use_conda_rust
    "set_up_$1"
}

has_std() {
    compgen -G "$(rustc --print target-libdir --target "$target")/libstd-*.rlib" >/dev/null
}

# use_conda DIRECTORY ALTERNATIVE PACKAGE...
# Installs a Rust from conda-forge, once, and puts it first in PATH. The error names the command ALTERNATIVE.
use_conda() {
    if [ ! -x "$1/bin/cargo" ]; then
        if ! command -v micromamba >/dev/null; then
            echo "${0##*/}: a part of Rust is missing. Make \`$2\` work, or install micromamba," \
                "with which this script gets a Rust from conda-forge." >&2
            exit 1
        fi
        micromamba create --quiet --yes --no-deps --prefix "$1" --override-channels --channel conda-forge "${@:3}" >&2
    fi
    PATH=$1/bin:$PATH
}

# Selects the oldest Rust that Cargo.toml promises, from rustup or else from conda-forge.
use_oldest_rust() {
    local version
    version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
    if rustup run "$version" true 2>/dev/null ||
        rustup toolchain install --no-self-update --profile minimal "$version" 2>/dev/null; then
        PATH=$(dirname "$(rustup which --toolchain "$version" cargo)"):$PATH
    else
        use_conda "$cross/rust-$version" "rustup toolchain install $version" \
            {rust,rust-std-x86_64-unknown-linux-gnu}="$version"
    fi
    export CARGO_TARGET_DIR=$cross/msrv
}

use_conda_rust() {
    use_conda "$cross/rust" "rustup target add $target" \
        {rust,rust-src,rust-std-{x86_64,aarch64}-unknown-linux-gnu,rust-std-aarch64-apple-darwin}=$conda_rust
    # Without `test` in the list, cargo would build each crate once for programs and once for tests.
    has_std || export RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std,panic_unwind,test
}

set_up_windows() {
    export CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER=wine
    # Without Mono and Gecko, which Wine would offer to download, and without entries in the user's menus.
    export WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
    export WINEPREFIX=$cross/wine WINEDEBUG=-all WINEPATH=$home
    x86_64-w64-mingw32-gcc -shared -o "$home/bcryptprimitives.dll" scripts/cross/process_prng.c
}

set_up_musl() {
    # The C compiler for ring.
    export CC_x86_64_unknown_linux_musl=musl-gcc
    # A library from rustup brings its own musl and unwinder.
    if has_std; then return; fi
    cp "$(cc -print-file-name=libgcc_eh.a)" "$home/libunwind.a"
    musl-gcc -O -c -o "$home/find_unwind_table.o" scripts/cross/find_unwind_table.c
    ar rs "$home/libunwind.a" "$home/find_unwind_table.o"
    export CARGO_TARGET_X86_64_UNKNOWN_LINUX_MUSL_LINKER=musl-gcc
    # musl-gcc cannot link a static program that is position-independent.
    export CARGO_TARGET_X86_64_UNKNOWN_LINUX_MUSL_RUSTFLAGS="-C link-self-contained=no -C relocation-model=static \
        -L $home -L /usr/lib/x86_64-linux-musl"
}

set_up_aarch64() {
    # Under qemu, the tests and their servers run many times slower.
    export ZK_TEST_TIMING=${ZK_TEST_TIMING:-3}
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER=qemu-aarch64 QEMU_LD_PREFIX=/usr/aarch64-linux-gnu
    aarch64-linux-gnu-gcc -O -c -o "$home/spawn_in_qemu.o" scripts/cross/spawn_in_qemu.c
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-C link-arg=-Wl,--wrap=posix_spawnp \
        -C link-arg=$home/spawn_in_qemu.o"
}

# Only for `cargo check`, which links nothing. So the C code of ring, which needs Apple's SDK, is not compiled.
set_up_macos() {
    export CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true
}
