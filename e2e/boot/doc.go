// Package boot tests the guarantees on hosts that really boot: Debian 13 from a disk image in qemu, for amd64 and arm64,
// with systemd, udev and AppArmor. The test is the host's LAN: its switch, its router and a laptop.
//
// The test installs the .deb, types the README's first example, and adds a published port under a policy. From the LAN,
// it then checks addresses, leases and ports after each of these events, and tries a closed port every second:
//
//  1. a reboot, after which the host gets SECRET, and grows to five networks and ten containers;
//  2. an upgrade of the package, to the same source with a higher number;
//  3. a power cut, with a clock in the past, and a late router that has lost its leases;
//  4. a reboot at 500 MIPS.
//
// The hosts differ from real ones in these points:
//
//   - qemu loads the kernel, without a boot loader.
//   - AppArmor has only Docker's profile, because compiling Debian's takes minutes.
//   - Debian's packages for arm64 are unpacked without their scripts.
//   - The image nginx is busybox's web server.
//
// The package has the build tag e2e, and `make boot` runs it.
package boot
