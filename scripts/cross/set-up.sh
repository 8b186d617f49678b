# shellcheck shell=bash
#
# Sets up cargo for another platform. scripts/platforms and scripts/dist source this file, in the root
# of the repository.
#
# If the Rust in PATH lacks the standard library for the platform, rustup installs it.

cross=$PWD/target/cross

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
    has_std || rustup target add "$target"
    "set_up_$1"
}

has_std() {
    compgen -G "$(rustc --print target-libdir --target "$target")/libstd-*.rlib" >/dev/null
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
