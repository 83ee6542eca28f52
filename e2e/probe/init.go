//go:build e2e

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// runInit is process 1 of a machine. It starts in new namespaces, creates the mounts of a separate
// machine, and prints "ready". Then it only waits until its stdin closes. The pipe's
// other end is the test process, so the machine ends with the test.
func runInit(args []string, out io.Writer) error {
	fs := flag.NewFlagSet("init", flag.ContinueOnError)
	name := fs.String("name", "machine", "host name")
	root := fs.String("root", "", "directory that becomes /")
	keep := fs.String("keep", "", "directories kept visible at the same path inside root, comma separated")
	resolvConf := fs.String("resolv-conf", "", "file that becomes /etc/resolv.conf")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if err := unix.Sethostname([]byte(*name)); err != nil {
		return fmt.Errorf("set host name: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	var err error
	if *root != "" {
		err = newRoot(*root, strings.Split(*keep, ","))
	} else {
		err = sameRoot()
	}
	if err != nil {
		return err
	}
	if err := replaceResolvConf(*resolvConf); err != nil {
		return err
	}
	if err := newBootID(); err != nil {
		return err
	}
	if err := resetSysctls(); err != nil {
		return err
	}
	if err := disableBridgeNetfilter(); err != nil {
		return err
	}
	// The kernel then reaps the orphans that process 1 inherits, usually container shims.
	signal.Ignore(unix.SIGCHLD)
	if _, err := io.WriteString(out, "ready\n"); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// runApart runs a program with the files of the real machine, but without its Docker and weft.
func runApart(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: probe apart PROGRAM [ARGUMENT ...]")
	}
	runtime.LockOSThread() // only this thread gets the new namespace
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("new mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := sameRoot(); err != nil {
		return err
	}
	program, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	return unix.Exec(program, args, os.Environ())
}

// resetSysctls resets the IPv4 settings that a new namespace inherits from the initial one (kernel documentation,
// net.core.devconf_inherit_init_net). In the initial namespace, an engine leaves forwarding on, and systemd sets
// rp_filter. An engine that finds forwarding on does not change the policy of FORWARD.
func resetSysctls() error {
	names := []string{"ip_forward"}
	for _, of := range []string{"all", "default"} {
		for _, name := range []string{"rp_filter", "route_localnet", "arp_ignore", "arp_announce", "arp_filter", "accept_local", "proxy_arp"} {
			names = append(names, "conf/"+of+"/"+name)
		}
	}
	for _, name := range names {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte("0"), 0); err != nil {
			return err
		}
	}
	return nil
}

// disableBridgeNetfilter keeps bridged packets out of the IP firewall, as on a host that has not loaded br_netfilter.
// With that module, a new namespace starts with the opposite. An engine that needs the filter turns it on.
func disableBridgeNetfilter() error {
	for _, firewall := range []string{"iptables", "ip6tables", "arptables"} {
		err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-"+firewall, []byte("0"), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// replaceResolvConf mounts a file on /etc/resolv.conf. That is often a symbolic link into /run, which is empty here.
func replaceResolvConf(file string) error {
	path := "/etc/resolv.conf"
	for range 8 { // A symbolic link may point to another one.
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(path), target)
		}
		path = target
	}
	if strings.HasPrefix(path, "/run/") || strings.HasPrefix(path, "/var/run/") {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			return err
		}
	}
	if err := unix.Mount(file, path, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount %s on %s: %w", file, path, err)
	}
	return nil
}

// sameRoot keeps the machine's files and replaces those that distinguish machines.
func sameRoot() error {
	// The mounted sysfs shows the devices of the old network namespace. A new one hides the
	// cgroup mounts below it, so they are moved to it.
	tmp, err := os.MkdirTemp("", "cg")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(tmp) }() // If this fails, only an empty directory remains in /tmp.
	steps := []struct {
		src, dst, kind string
		flags          uintptr
	}{
		{"proc", "/proc", "proc", 0},
		{"/sys/fs/cgroup", tmp, "", unix.MS_BIND | unix.MS_REC},
		{"sysfs", "/sys", "sysfs", 0},
		{tmp, "/sys/fs/cgroup", "", unix.MS_MOVE},
	}
	for _, s := range steps {
		if err := unix.Mount(s.src, s.dst, s.kind, s.flags, ""); err != nil {
			return fmt.Errorf("mount %s on %s: %w", s.src, s.dst, err)
		}
	}
	return hideServices()
}

// hideServices covers the directories of the real machine's Docker and weft with empty ones.
func hideServices() error {
	// Create /etc/docker so that it is covered too: engine 20 would create it and write its key there.
	if err := os.MkdirAll("/etc/docker", 0o755); err != nil {
		return err
	}
	// /run has the sockets of Docker, containerd and D-Bus, through which an engine would change firewalld. An engine
	// that sees /run/systemd with cgroup v2 has systemd create its control groups, and rejects --cgroup-parent.
	for _, pattern := range []string{"/run", "/etc/docker", "/opt/containerd", "/var/lib/containerd", "/var/lib/docker", "/var/lib/weft*"} {
		dirs, err := filepath.Glob(pattern)
		if err != nil {
			return err
		}
		for _, d := range dirs {
			err := unix.Mount("tmpfs", d, "tmpfs", 0, "mode=755")
			if err != nil && !errors.Is(err, unix.ENOTDIR) {
				return fmt.Errorf("mount tmpfs on %s: %w", d, err)
			}
		}
	}
	return hideNetworkManagers()
}

// hideNetworkManagers covers the real machine's files from which weft uninstall would remove its exclusions.
func hideNetworkManagers() error {
	for _, file := range []string{"/etc/dhcpcd.conf", "/etc/connman/main.conf", "/etc/systemd/network/00-00-weft.network"} {
		if err := unix.Mount(os.DevNull, file, "", unix.MS_BIND, ""); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("cover %s: %w", file, err)
		}
	}
	return nil
}

// newRoot makes root the file system of the machine, like a boot from it.
func newRoot(root string, keep []string) error {
	steps := []struct {
		src, dst, kind string
		flags          uintptr
	}{
		{root, "", "", unix.MS_BIND | unix.MS_REC},
		{"proc", "proc", "proc", 0},
		{"sysfs", "sys", "sysfs", 0},
		{"/sys/fs/cgroup", "sys/fs/cgroup", "", unix.MS_BIND | unix.MS_REC},
		{"/dev", "dev", "", unix.MS_BIND | unix.MS_REC},
		{"tmpfs", "run", "tmpfs", 0},
		{"tmpfs", "tmp", "tmpfs", 0},
		{"tmpfs", "mnt", "tmpfs", 0},
		{"tmpfs", "etc/docker", "tmpfs", 0},
	}
	if err := os.MkdirAll(filepath.Join(root, "etc/docker"), 0o755); err != nil {
		return err
	}
	for _, s := range steps {
		if err := unix.Mount(s.src, filepath.Join(root, s.dst), s.kind, s.flags, ""); err != nil {
			return fmt.Errorf("mount %s on %s/%s: %w", s.src, root, s.dst, err)
		}
	}
	for _, d := range keep {
		dst := filepath.Join(root, d)
		if err := os.MkdirAll(dst, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(d, dst, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("keep %s: %w", d, err)
		}
	}
	old := filepath.Join(root, "mnt/old")
	if err := os.MkdirAll(old, 0o755); err != nil {
		return err
	}
	if err := unix.PivotRoot(root, old); err != nil {
		return fmt.Errorf("pivot_root %s: %w", root, err)
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	return unix.Unmount("/mnt/old", unix.MNT_DETACH)
}
