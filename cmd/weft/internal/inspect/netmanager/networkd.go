package netmanager

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// networkdPatterns equal linkPattern. Before version 245, systemd ignores a pattern of more than 15 characters, and
	// then applies the file to all links.
	networkdPatterns = "wfb????????* wfc????????* wfd????????* wfn????????* wfq????????* " +
		"wfr????????* wfs????????* wfv????????* wfw????????* wfx????????*"
	networkdExclusion = addedComment + "[Match]\nName=" + networkdPatterns + "\n\n[Link]\nUnmanaged=yes\n"
	// networkdFile sorts before a user's 00-default.network.
	networkdFile = "/etc/systemd/network/00-00-weft.network"
)

// networkdDirs has the directories of .network files. A file hides those with its name in earlier directories.
var networkdDirs = []string{
	"/lib/systemd/network", "/usr/lib/systemd/network", "/usr/local/lib/systemd/network", "/run/systemd/network", "/etc/systemd/network",
}

// networkdConfig has the .network files in the order of their names. The first that matches a link applies.
type networkdConfig []networkFile

func (h Host) networkd() (Manager, error) {
	m := Manager{
		Name: "systemd-networkd", File: h.path(networkdFile),
		Reload: []string{"networkctl", "reload"},
		Renew:  []string{"networkctl", "renew"},
	}
	_, m.Running = h.process(networkdProcess)
	m.ByHand = fmt.Sprintf("write [Match] Name=%s and [Link] Unmanaged=yes into the .network file that sorts first, such as a new %s, "+
		"and type networkctl reload", networkdPatterns, m.File)
	var config networkdConfig
	for _, file := range h.networkdFiles("", ".network") {
		var texts []string
		for _, part := range append([]string{file}, h.networkdFiles(filepath.Base(file)+".d", ".conf")...) {
			text, err := ReadText(part)
			if err != nil {
				return m, err
			}
			texts = append(texts, text)
		}
		if texts[0] != "" { // An empty file, or a link to /dev/null, masks the name.
			config = append(config, parseNetworkFile(texts...))
		}
	}
	m.Config = config
	return m, nil
}

// networkdFiles returns the files with a suffix in a subdirectory of networkdDirs, sorted by name.
func (h Host) networkdFiles(subdirectory, suffix string) (files []string) {
	byName := map[string]string{}
	for _, dir := range networkdDirs {
		dir = h.path(filepath.Join(dir, subdirectory))
		entries, _ := os.ReadDir(dir) // Most of them are missing.
		for _, entry := range entries {
			if name := entry.Name(); strings.HasSuffix(name, suffix) && !strings.HasPrefix(name, ".") && !entry.IsDir() {
				byName[name] = filepath.Join(dir, name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		files = append(files, byName[name])
	}
	return files
}

func (c networkdConfig) Manages(l Link) bool {
	for _, file := range c {
		matches, certain := file.matches(l)
		switch {
		case matches && !file.unmanaged:
			return true
		case matches && certain:
			return false
		}
	}
	return false
}

// Exclude does not replace a file of the user's that has the same name.
func (c networkdConfig) Exclude(text string) string {
	if c.Restore(text) != "" {
		return text
	}
	return networkdExclusion
}

// Restore keeps a file that the user has edited, because it may exclude other links too.
func (networkdConfig) Restore(text string) string {
	if slices.Equal(strings.Fields(text), strings.Fields(networkdExclusion)) {
		return ""
	}
	return text
}
