//go:build e2e

package harness

import (
	"archive/tar"
	"errors"
	"os"
	"os/exec"
)

// writeImage creates the image for all containers: the probe and busybox.
func writeImage(file string) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // the result of the Close below is checked
	t := tar.NewWriter(f)
	for _, d := range []string{"bin/", "etc/", "proc/", "sys/", "dev/", "tmp/"} {
		if err := t.WriteHeader(&tar.Header{Name: d, Typeflag: tar.TypeDir, Mode: 0o755}); err != nil {
			return err
		}
	}
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		return err
	}
	for name, src := range map[string]string{"probe": Suite.Probe, "bin/busybox": busybox} {
		b, err := os.ReadFile(src)
		if err != nil {
			return err
		}
		if err := t.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(b))}); err != nil {
			return err
		}
		if _, err := t.Write(b); err != nil {
			return err
		}
	}
	for _, n := range []string{"sh", "ip", "ping", "sleep", "wget"} {
		if err := t.WriteHeader(&tar.Header{Name: "bin/" + n, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}); err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), f.Close())
}
