package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// mostAsking is how long Roots waits for the engine.
const mostAsking = time.Second

// Roots returns the data directories that the engine behind a socket says, that its configuration file names, and that
// running engines have on their command lines: one may not answer, and others have sockets of their own. Any user can start a program that looks like an engine, and a container has paths of its
// own. So the process must have run as root from the start, and share this mount namespace.
func Roots(ctx context.Context, socket, config, proc string) (list []string) {
	e := open(socket, mostItem)
	defer e.client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, mostAsking)
	defer cancel()
	var info struct{ DockerRootDir string }
	if err := e.get(ctx, "/info", &info); err == nil && filepath.IsAbs(info.DockerRootDir) {
		list = append(list, filepath.Clean(info.DockerRootDir))
	}
	var c struct {
		DataRoot string `json:"data-root"`
	}
	if b, err := os.ReadFile(config); err == nil && json.Unmarshal(b, &c) == nil && filepath.IsAbs(c.DataRoot) {
		list = append(list, filepath.Clean(c.DataRoot))
	}
	lines, _ := filepath.Glob(filepath.Join(proc, "[0-9]*", "cmdline")) // the pattern is a constant
	here, _ := os.Readlink(filepath.Join(proc, "self", "ns", "mnt"))    // "" matches none
	for _, path := range lines {
		dir := filepath.Dir(path)
		if there, err := os.Readlink(filepath.Join(dir, "ns", "mnt")); err != nil || there != here || !rootRuns(dir) {
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			continue // the process has ended
		}
		if root := dataRootOf(b); root != "" {
			list = append(list, root)
		}
	}
	return list
}

// dataRootOf returns the data directory in the command line of an engine.
func dataRootOf(cmdline []byte) string {
	args := strings.Split(string(bytes.TrimRight(cmdline, "\x00")), "\x00")
	if filepath.Base(args[0]) != "dockerd" {
		return ""
	}
	for i, a := range args[1:] {
		name, value, ok := strings.Cut(a, "=")
		if !slices.Contains([]string{"--data-root", "-g", "--graph", "-data-root"}, name) {
			continue
		}
		if !ok && i+2 < len(args) {
			value = args[i+2]
		}
		if filepath.IsAbs(value) {
			return filepath.Clean(value)
		}
	}
	return ""
}

// rootRuns reports whether all user IDs of a process, including the real one, are root's.
func rootRuns(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "status"))
	return err == nil && slices.Contains(strings.Split(string(b), "\n"), "Uid:\t0\t0\t0\t0")
}
