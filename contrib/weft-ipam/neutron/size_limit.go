package neutron

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/internal/input"
)

// checkCloudsFiles applies checkTextFiles to the clouds.yaml that Gophercloud will find, and to its companions.
//
// Upstream: gophercloud 2.16.0: openstack/config/clouds/clouds.go, readClouds.
func checkCloudsFiles(env func(string) string) error {
	userConfig := cmp.Or(env("XDG_CONFIG_HOME"), filepath.Join(env("HOME"), ".config"))
	dirs := []string{".", filepath.Join(userConfig, "openstack"), "/etc/openstack"}
	errPublic := checkFirstFile("clouds-public.yaml", dirs...)
	if file := env("OS_CLIENT_CONFIG_FILE"); file != "" {
		return cmp.Or(checkTextFiles(file), checkFirstFile("secure.yaml", filepath.Dir(file)), errPublic)
	}
	return cmp.Or(checkFirstFile("clouds.yaml", dirs...), checkFirstFile("secure.yaml", dirs...), errPublic)
}

// checkFirstFile checks the first file of that name that can be opened in one of the directories.
func checkFirstFile(name string, dirs ...string) error {
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if err := checkTextFiles(path); !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

// checkTextFiles refuses files that are too large or have no text, because Gophercloud reads them without a limit.
// It leaves a missing file to Gophercloud, and also a pipe, which can be read only once.
func checkTextFiles(paths ...string) error {
	for _, path := range paths {
		info, _ := os.Stat(path)
		if info == nil || info.Mode()&fs.ModeNamedPipe != 0 {
			continue
		}
		if _, err := input.ReadFile(path); err != nil {
			return err
		}
	}
	return nil
}
