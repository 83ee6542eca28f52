//go:build e2e

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// version is an engine that the tests can run.
type version struct {
	Name   string // the version as the engine reports it, and where the engine comes from
	Major  int
	Root   string         // the engine's root file system; "" for this machine's
	client []string       // the docker command of the same version
	config map[string]any // the contents of daemon.json
}

// OtherVersion returns an engine version other than the one under test, for mixed clusters. Without ENGINE, as in
// `make test`, only this machine's engine is available.
func OtherVersion(t *testing.T) version {
	t.Helper()
	if os.Getenv("ENGINE") == "" {
		Note("left to make test-all: %s: a host with another engine", t.Name())
		return Suite.Version
	}
	which := "29"
	if os.Getenv("ENGINE") == "29" {
		which = "20"
	}
	v, err := ChooseVersion(which)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// ChooseVersion returns the engine named by ENGINE. It queries the engine's version, because a Debian suite will have
// another one some day.
func ChooseVersion(engine string) (version, error) {
	var (
		v    version
		from string
		err  error
	)
	switch engine {
	case "", "20":
		from = "this machine's engine"
		client := "/usr/bin/docker" // Debian's docker.io has a client of the daemon's version.
		if _, err := os.Stat(client); err != nil {
			if client, err = exec.LookPath("docker"); err != nil {
				return version{}, err
			}
		}
		v.client = []string{client}
	case "26", "28", "29":
		from = "a Debian tree"
		if v.Root, v.client, err = Tree(engine); err != nil {
			return version{}, err
		}
	default:
		return version{}, fmt.Errorf("ENGINE=%s: want 20, 26, 28 or 29", engine)
	}
	release, err := releaseOf(v.Root)
	if err != nil {
		return version{}, err
	}
	v.Name = release + " (" + from + ")"
	v.Major = majorOf(release)
	if remark := UnknownRelease(release); remark != "" {
		Note("%s", remark)
	}
	if v.Major < 27 {
		// With experimental and ip6tables, the built-in bridge of engines before 27 behaves as that of newer ones does
		// by default.
		v.config = map[string]any{"experimental": true, "ip6tables": true}
	}
	return v, nil
}

// Tree returns the Debian tree of an engine and its docker command. It creates the tree if
// necessary.
func Tree(engine string) (dir string, client []string, err error) {
	make := exec.Command("../hack/engine.sh", engine)
	make.Stderr = os.Stderr
	out, err := make.Output()
	if err != nil {
		return "", nil, fmt.Errorf("hack/engine.sh %s: %w", engine, err)
	}
	dir = strings.TrimSpace(string(out))
	// The tree's client is linked to the tree's libc.
	ld, err := filepath.Glob(filepath.Join(dir, "lib64/ld-linux-*.so.*"))
	if err != nil || len(ld) != 1 {
		return "", nil, fmt.Errorf("loader of %s: found %v: %w", dir, ld, err)
	}
	libs, err := filepath.Glob(filepath.Join(dir, "usr/lib/*-linux-gnu"))
	if err != nil || len(libs) != 1 {
		return "", nil, fmt.Errorf("libraries of %s: found %v: %w", dir, libs, err)
	}
	return dir, []string{ld[0], "--library-path", libs[0], filepath.Join(dir, "usr/bin/docker")}, nil
}

// releaseOf returns the version of the dockerd below root, such as 28.5.2.
func releaseOf(root string) (string, error) {
	path := "dockerd"
	if root != "" {
		path = "/usr/sbin/dockerd"
	}
	cmd := exec.Command(path, "--version")
	if root != "" {
		cmd.SysProcAttr, cmd.Dir = &syscall.SysProcAttr{Chroot: root}, "/"
	}
	out, err := Output(cmd)
	if err != nil {
		return "", err
	}
	m := regexp.MustCompile(`version (\d+\.\d+\.\d+)`).FindStringSubmatch(out)
	if m == nil {
		return "", fmt.Errorf("dockerd --version says %q, which has no version in it", out)
	}
	return m[1], nil
}

// majorOf returns the major number of a release such as 28.5.2.
func majorOf(release string) int {
	major, _, _ := strings.Cut(release, ".")
	n, _ := strconv.Atoi(major) // releaseOf has checked that these are digits.
	return n
}

// UnknownRelease returns a remark for the summary if the tests have no expectations for a release, otherwise "".
func UnknownRelease(release string) string {
	series := release[:strings.LastIndex(release, ".")]
	if slices.Contains(KnownReleases, series) {
		return ""
	}
	expected := KnownReleases[0]
	if majorOf(release) == 26 {
		expected = "26.1"
	}
	if majorOf(release) >= 27 {
		expected = "28.5"
	}
	if majorOf(release) >= 29 {
		expected = KnownReleases[len(KnownReleases)-1]
	}
	return fmt.Sprintf("Docker %s is not in known (e2e/internal/harness/version.go): the tests expect of it what Docker %s does", release, expected)
}

// KnownReleases has the releases for which the tests have expectations, the oldest first. Differences between engines are
// listed with the expectation, by the major number from which they hold. So a later release takes the expectations of
// the newest known one.
var KnownReleases = []string{"20.10", "26.1", "28.5", "29.8"}
