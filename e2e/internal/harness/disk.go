//go:build e2e

package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// ownMountsVariable is set in a test process that has its own mount namespace.
const ownMountsVariable = "E2E_OWN_MOUNTS"

// enterMountNamespace executes the test program again in a new mount namespace. Its mounts and their loop devices then
// vanish with it, even if it is killed.
func enterMountNamespace() error {
	if os.Getenv(ownMountsVariable) != "" {
		return nil
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread() //nolint:forbidigo // only this thread gets the new namespace
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("new mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("stop the propagation of mounts: %w", err)
	}
	return unix.Exec(program, os.Args, append(os.Environ(), ownMountsVariable+"=1"))
}

// disk is an ext4 file system on a loop device. Its image has only what the kernel has written back.
type disk struct{ dir string }

// OnDisks is a change for NewEngineWith and LAN.Host. It puts Data and Home on a disk each, so that a power cut can lose
// unwritten data, and a flush of one does not save the other.
func OnDisks(e *Engine) { e.disks = []disk{{e.Data()}, {e.Home()}} }

// attachDisks moves the files of a new host to its disks, if it has any.
func (e *Engine) attachDisks(tb testing.TB) {
	tb.Helper()
	if len(e.disks) == 0 {
		return
	}
	for _, d := range e.disks {
		if err := d.format(); err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() {
			if err := errors.Join(e.PowerOff(), d.unmount()); err != nil {
				tb.Error(err)
			}
		})
	}
	if err := e.PowerOff(); err != nil { // A machine sees the mounts from before its boot.
		tb.Fatal(err)
	}
	e.powerOn(tb)
}

// Ext4Dir returns an empty directory that is an ext4 file system of its own.
func Ext4Dir(tb testing.TB) string {
	tb.Helper()
	d := disk{dir: filepath.Join(tb.TempDir(), "disk")}
	if err := d.format(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := d.unmount(); err != nil {
			tb.Error(err)
		}
	})
	return d.dir
}

func (d disk) image() string { return d.dir + ".ext4" }

// format replaces the directory with a file system that has the same files.
func (d disk) format() error {
	if err := os.MkdirAll(d.dir, 0o755); err != nil {
		return err
	}
	mkfs := exec.Command("mkfs.ext4", "-q", "-E", "lazy_itable_init,lazy_journal_init", "-d", d.dir, d.image(), "2G")
	if _, err := Output(mkfs); err != nil {
		return err
	}
	if err := os.RemoveAll(d.dir); err != nil {
		return err
	}
	if err := d.mount(); err != nil {
		return err
	}
	return os.Remove(filepath.Join(d.dir, "lost+found"))
}

// mount mounts the image, without periodic commits of the journal. The kernel frees the loop device with the last mount.
func (d disk) mount() error {
	if err := os.Mkdir(d.dir, 0o755); err != nil {
		return err
	}
	return waittest.Poll(func() error { // Another test may take the free device first.
		if err := ensureFreeLoopNode(); err != nil {
			return err
		}
		_, err := Output(exec.Command("mount", "-n", "-t", "ext4", "-o", "loop,commit=3600,noatime,noinit_itable", d.image(), d.dir))
		return err
	})
}

// ensureFreeLoopNode creates the node of the next free loop device. A container's /dev lacks the devices that the kernel
// has added since the container's start.
func ensureFreeLoopNode() error {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return err
	}
	defer func() { _ = control.Close() }()
	index, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return fmt.Errorf("find a free loop device: %w", err)
	}
	numbers, err := os.ReadFile(fmt.Sprintf("/sys/block/loop%d/dev", index))
	if err != nil {
		return err
	}
	var major, minor uint32
	if _, err := fmt.Sscanf(string(numbers), "%d:%d", &major, &minor); err != nil {
		return err
	}
	err = unix.Mknod(fmt.Sprintf("/dev/loop%d", index), unix.S_IFBLK|0o600, int(unix.Mkdev(major, minor)))
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	return os.NewSyscallError("mknod", err)
}

// unmount discards the file system. Removing the mount point also detaches the copies that other machines have inherited.
func (d disk) unmount() error {
	if err := unix.Unmount(d.dir, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", d.dir, err)
	}
	return errors.Join(os.Remove(d.dir), os.Remove(d.image()))
}

// restore replaces the file system with a snapshot. The kernel replays its journal.
func (d disk) restore(snapshot string) error {
	if err := d.unmount(); err != nil {
		return err
	}
	if _, err := Output(exec.Command("cp", snapshot, d.image())); err != nil {
		return err
	}
	return d.mount()
}

// commitJournal writes all metadata, as ext4 usually does every five seconds. The data of new files stays in memory.
func (d disk) commitJournal() error {
	if err := os.Chtimes(d.dir, time.Time{}, time.Now()); err != nil {
		return err
	}
	root, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	return errors.Join(root.Sync(), root.Close())
}

// snapshot copies the image. It repeats a copy that overlaps a write, and returns the counter of written sectors.
func (d disk) snapshot(path string) (written string, err error) {
	err = waittest.Poll(func() error {
		before, err := d.writtenSectors()
		if err != nil {
			return err
		}
		if _, err := Output(exec.Command("cp", d.image(), path)); err != nil {
			return err
		}
		written, err = d.writtenSectors()
		if err == nil && written != before {
			return fmt.Errorf("%s has changed during the copy", d.image())
		}
		return err
	})
	return written, err
}

// writtenSectors returns that counter of the loop device. It fails while a request is in flight.
func (d disk) writtenSectors() (string, error) {
	const writeSectors, inFlight = 6, 8 // columns of a block device's file stat
	var root unix.Stat_t
	if err := unix.Stat(d.dir, &root); err != nil {
		return "", err
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(root.Dev), unix.Minor(root.Dev)))
	if err != nil {
		return "", err
	}
	columns := strings.Fields(string(text))
	if columns[inFlight] != "0" {
		return "", fmt.Errorf("%s is busy", d.image())
	}
	return columns[writeSectors], nil
}
